"""The recipes of the guide to services, with Debian's nginx on three hosts under a real systemd."""

import ipaddress
import os
import re
import select
import shutil
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from itertools import combinations
from pathlib import Path

from engine import BASE, GMS, MEMBER_TIMEOUT, ROOT, docker, run
from test_systemd import Host, Systemd

# Without default dependencies it starts first and ends last, so it also sees a reboot.
ADDRESS_LOG = """[Unit]
DefaultDependencies=no
Before=gms.service
[Service]
Environment=TZ=UTC
ExecStart=/bin/ip -oneline -tshort -4 monitor address
StandardOutput=append:/seen/addresses
[Install]
WantedBy=multi-user.target"""


def commands_under(heading: str) -> str:
    guide = (ROOT / "docs/guide/services.md").read_text()
    return guide.split(f"\n## {heading}\n")[1].split("```sh\n")[1].split("```")[0]


def packages() -> Path:
    """A folder with nginx, arping and all that the image lacks for them. The containers can't download."""
    image = docker("image", "inspect", "--format={{.Id}}", BASE)[-12:]
    cache = Path(os.environ.get("XDG_CACHE_HOME") or Path.home() / ".cache", "gms-ci", f"nginx-{image}")
    if not cache.exists():
        cache.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=cache.parent) as folder:
            lists, debs, status = (Path(folder, it) for it in ("lists", "debs", "status"))
            for it in lists, debs:
                (it / "partial").mkdir(parents=True)
            installed = docker("run", "--rm", "--network=none", BASE, "cat", "/var/lib/dpkg/status")
            status.write_text(f"{installed}\n")
            apt = ["apt-get", f"-oDir::State::lists={lists}", f"-oDir::State::status={status}"]
            apt += [f"-oDir::Cache={folder}", f"-oDir::Cache::archives={debs}", "-oDebug::NoLocking=true"]
            run(*apt, "update")
            run(
                *apt, "install", "-y", "--download-only", "--no-install-recommends", "nginx", "iputils-arping"
            )
            debs.rename(cache)
    return cache


class Copies(threading.Thread):
    """Sees each copy of nginx begin and end, without asking GMS or systemd.

    Each host's nginx logs to a named pipe. The kernel reports the end of that pipe exactly when the last
    process of the copy has ended. So a slow reader can miss a short overlap, but can't invent one.
    """

    def __init__(self, pipes: dict[Host, Path]) -> None:
        super().__init__(daemon=True)
        self.pipes = {host: os.open(path, os.O_RDONLY | os.O_NONBLOCK) for host, path in pipes.items()}
        self.running: frozenset[Host] = frozenset()
        self.starts: list[Host] = []
        self.reloads = 0
        self.overlaps: list[list[str]] = []

    def run(self) -> None:
        with select.epoll() as events:
            for pipe in self.pipes.values():
                events.register(pipe, select.EPOLLIN | select.EPOLLET)
            while events.poll():
                for host in self.pipes:
                    self.read(host)
                    if len(self.running) > 1:
                        self.confirm_overlap()

    def confirm_overlap(self) -> None:
        # The old copy may have ended since its pipe was read.
        for host in self.running:
            self.read(host)
        if len(self.running) > 1:
            self.overlaps.append([it.id for it in self.running])

    def read(self, host: Host) -> None:
        try:
            while lines := os.read(self.pipes[host], 1 << 16):
                self.reloads += lines.count(b": reconfiguring")
                # `nginx -t` opens the log too, but starts no workers.
                if b"start worker processes" in lines and host not in self.running:
                    self.running |= {host}
                    self.starts.append(host)
        except BlockingIOError:
            return
        self.running -= {host}


class Recipes(Systemd):
    copies: Copies

    def test_one_copy_through_every_failure(self) -> None:
        self.start_hosts()
        self.follow(commands_under("Run a systemd service on one host"))
        self.copies.start()
        self.check_failures()

        commands = commands_under("Move an address with the service")
        self.address = str(self.subnet[100])
        self.follow(commands.replace("10.0.0.100/24", f"{self.address}/{self.subnet.prefixlen}"))
        self.check_failures()
        self.check_the_address_was_never_on_two_hosts()

    def start_hosts(self) -> None:
        self.offer("gms.deb")
        run(GMS, "keygen", "--out", self.folder / "gms.key")
        for package in packages().glob("*.deb"):
            shutil.copy(package, self.folder)
        network = self.network("--internal")
        subnet = docker("network", "inspect", "--format={{(index .IPAM.Config 0).Subnet}}", network)
        self.subnet, self.address = ipaddress.ip_network(subnet), ""
        self.client = self.start(f"--network={network}", BASE, "sleep", "infinity")
        self.seen: dict[Host, Path] = {}
        for name in "web1", "web2", "web3":
            seen = self.folder / name
            seen.mkdir()
            os.mkfifo(seen / "nginx")
            flags = "--cap-add=NET_ADMIN", f"--hostname={name}", f"--volume={seen}:/seen"
            self.seen[self.boot(network, *flags)] = seen
        self.hosts = {it: it.address() for it in self.seen}
        self.copies = Copies({host: seen / "nginx" for host, seen in self.seen.items()})
        self.install()

    def install(self) -> None:
        settings = f'join = {list(self.hosts.values())}\nkey = "/etc/gms/key"\n'
        settings += f'member_timeout = "{MEMBER_TIMEOUT}"'
        self.follow(
            "DEBIAN_FRONTEND=noninteractive dpkg --install *.deb\n"
            "install -o gms -m 600 gms.key /etc/gms/key\n"
            f"cat >/etc/gms/gms.toml <<'EOF'\n{settings}\nEOF\n"
            f"cat >/etc/systemd/system/address-log.service <<'EOF'\n{ADDRESS_LOG}\nEOF\n"
            "systemctl enable --now address-log gms nginx\n"
            "echo $HOSTNAME >/var/www/html/index.html\n"
            "sed -i 's/^worker_processes .*/worker_processes 1;/' /etc/nginx/nginx.conf\n"
            "echo 'error_log /seen/nginx notice;' >>/etc/nginx/nginx.conf"
        )

    def follow(self, commands: str) -> None:
        with ThreadPoolExecutor() as pool:
            list(pool.map(lambda host: host.sh(commands), self.hosts))

    def check_failures(self) -> None:
        for failure in (
            self.drain,
            self.cut,
            self.kill_the_service,
            self.kill_gms_lead,
            self.kill_the_member,
            self.freeze,
            self.reboot,
        ):
            owner = self.until(self.serving_host)
            self.turns = len(self.copies.starts)
            failure(owner)
            self.until(self.has_started_again)
            self.assertEqual(self.copies.overlaps, [], f"two copies ran in {failure.__name__}")
            self.until(owner.has_cluster_of, 3)
        self.until(self.serving_host)
        self.check_reload()
        self.assertEqual(self.copies.overlaps, [])

    def has_started_again(self) -> bool:
        return len(self.copies.starts) > self.turns

    def serving_host(self) -> "Host | None":
        """The host that runs nginx, if the client gets that host's page."""
        self.assertEqual(self.copies.overlaps, [], "two copies ran")
        for host in self.copies.running:
            ask = f"exec 3<>/dev/tcp/{self.address or self.hosts[host]}/80; echo GET / >&3; cat <&3"
            if self.client.can(f"timeout 2 bash -c '{ask}' | grep -x {self.seen[host].name}"):
                return host
        return None

    def expect_a_takeover_from(self, owner: Host) -> None:
        self.until(lambda: self.serving_host() not in (None, owner))

    def drain(self, owner: Host) -> None:
        owner.sh("gms drain")
        self.expect_a_takeover_from(owner)
        owner.sh("gms undrain")

    def cut(self, owner: Host) -> None:
        # Packets between the members vanish without an error, and the client still reaches both sides.
        others = [it for it in self.hosts if it != owner]
        lost = {owner: others} | {it: [owner] for it in others}

        def change_neighbours(how: str) -> None:
            for host, peers in lost.items():
                host.sh("\n".join(f"ip neighbour {how} dev eth0 to {self.hosts[it]}" for it in peers))

        change_neighbours("replace lladdr 02:00:00:00:00:01")
        self.expect_a_takeover_from(owner)
        change_neighbours("delete")

    def kill_the_service(self, owner: Host) -> None:
        # This leaves nginx's worker behind. On a loaded machine, the turn may have lapsed already.
        self.assertTrue(owner.can("kill -KILL $(cat /run/nginx.pid)") or self.until(self.has_started_again))

    def kill_gms_lead(self, owner: Host) -> None:
        owner.sh("systemctl kill --signal=KILL --kill-who=main nginx")

    def kill_the_member(self, owner: Host) -> None:
        owner.sh("systemctl kill --signal=KILL --kill-who=main gms")

    def freeze(self, owner: Host) -> None:
        owner.sh("systemctl kill --signal=STOP nginx")
        self.expect_a_takeover_from(owner)
        owner.sh("systemctl kill --signal=CONT nginx")

    def reboot(self, owner: Host) -> None:
        docker("restart", owner.id)
        self.until(owner.has_booted)
        # The host must be a candidate again by itself.
        self.until(self.has_moved_to, owner)

    def has_moved_to(self, host: Host) -> bool:
        if host not in self.copies.running:
            host.can("gms roles move nginx --to $HOSTNAME")
        return self.serving_host() == host

    def check_reload(self) -> None:
        def reloads_in_place() -> bool:
            turns, reloads = len(self.copies.starts), self.copies.reloads
            self.follow("systemctl reload nginx")
            self.until(lambda: self.copies.reloads > reloads or len(self.copies.starts) > turns)
            self.until(self.serving_host)
            return len(self.copies.starts) == turns

        # On a loaded machine, a turn may lapse during one try.
        self.assertTrue(any(reloads_in_place() for _ in range(3)), "each reload ended the turn")

    def spans_of_the_address(self, host: Host) -> list[tuple[str, str]]:
        """From when until when the host's kernel had the address. The times sort as text."""
        log = (self.seen[host] / "addresses").read_text()
        spans, since = [], ""
        for time, deleted in re.findall(rf"^\[(\S+)\] (Deleted)?.* inet {self.address}/", log, re.MULTILINE):
            if deleted:
                spans.append((since, time))
            since = "" if deleted else since or time
        return [*spans, (since, "now")] if since else spans

    def check_the_address_was_never_on_two_hosts(self) -> None:
        spans = {it: self.spans_of_the_address(it) for it in self.hosts}
        self.assertTrue(all(spans[it] for it in self.copies.running), "the log has missed the address")
        every = sorted((*span, host.id) for host in spans for span in spans[host])
        self.assertGreater(len(every), 7, "each failure gives a new span")
        self.assertEqual([(old, new) for old, new in combinations(every, 2) if new[0] < old[1]], [])
