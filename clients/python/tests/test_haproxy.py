"""The recipe in deploy/haproxy, unchanged, with three hosts in network namespaces."""

import os
import re
import shutil
import socket
import subprocess
import sys
import unittest
from contextlib import suppress
from select import select

from gms_client import Client, Unavailable
from support import DEADLINE, ROOT, Case, Member, Process, T, eventually, gms

sys.path.append(str(ROOT / "testing/labs"))
import lab

HOSTS = (1, 2, 3)
UNSHARE = [*lab.UNSHARE, "--map-root-user"]

# It answers with or without a turn, so only HAProxy decides where connections go.
SERVICE = """
import socket, sys, threading
from gms_client import Client

def lead():
    for turn in Client().role("web"):
        turn.wait()

listener = socket.create_server(("", 8080))
threading.Thread(target=lead).start()
connections = []
while True:
    connections.append(listener.accept()[0])
    connections[-1].send(sys.argv[1].encode())
"""


class HAProxy(Case):
    def test_traffic_follows_a_kill_and_a_cut(self):
        if os.getpid() == 1 and __name__ == "__main__":
            return self.run_in_namespace()
        self.need("haproxy", shutil.which("haproxy") and shutil.which("nft"))
        probe = [*UNSHARE, "ip", "link", "add", "type", "veth"]
        works = shutil.which("unshare") and subprocess.run(probe, capture_output=True).returncode == 0
        self.need("namespaces", works)
        done = subprocess.run([*UNSHARE, sys.executable, __file__], capture_output=True, text=True)
        self.assertEqual(done.returncode, 0, done.stderr)

    def run_in_namespace(self):
        lab.sh("mount -t tmpfs tmpfs /run")
        lab.make_hub()
        gms("keygen", "--out", self.folder / "key")
        flags = ("--key", self.folder / "key", "--join", "10.0.0.1,10.0.0.2,10.0.0.3")
        members, services = {}, {}
        for n in HOSTS:
            lab.add_host(n)
            on_host = ("ip", "netns", "exec", f"h{n}")
            addresses = {"bind": f"10.0.0.{n}:7790", "http": f"10.0.0.{n}:7780"}
            members[n] = Member(self, str(n), *flags, timeout=T, prefix=on_host, **addresses)
            services[n] = Process(self, *on_host, sys.executable, "-c", SERVICE, n, GMS_AT=members[n].at)
        Process(self, "haproxy", "-n", 100, "-db", "-f", ROOT / "deploy/haproxy/haproxy.cfg")

        def served_by_owner(*gone):
            hosts = [n for n in HOSTS if n not in gone]
            with suppress(Unavailable), Client(members[n].at for n in hosts) as client:
                role = client.owner("web")
                owner = role and int(role.member)
                return owner in hosts and all(who_answers() == owner for _ in range(6)) and owner

        first = eventually(served_by_owner)
        services[first].kill()
        second = eventually(lambda: served_by_owner(first))
        with connect() as session:
            self.assertEqual(int(session.recv(1)), second)
            lose_one_check(second)
            self.assertEqual(select([session], [], [], 0)[0], [], "HAProxy closed the connection")
            cut_off(second)
            third = eventually(lambda: served_by_owner(first, second))
            with suppress(ConnectionResetError):
                self.assertEqual(session.recv(1), b"")
        self.assertEqual(who_answers((f"10.0.0.{second}", 8080)), second, "HAProxy could still reach it")
        members[third].process.kill()
        eventually(lambda: who_answers() is None)


def connect(address=("127.0.0.1", 8000)):
    return socket.create_connection(address, DEADLINE)


def who_answers(*address):
    with suppress(OSError, ValueError), connect(*address) as connection:
        return int(connection.recv(1))


def lose_one_check(host):
    """Drops the next SYN to this host's member, and waits until two more have come."""
    nft = ["ip", "netns", "exec", f"h{host}", "nft"]
    rule = "ip saddr 10.0.0.254 tcp dport 7780 tcp flags syn counter limit rate 1/day burst 1 packets drop"
    chain = f"chain checks {{ type filter hook input priority 0; {rule}; }}"
    subprocess.run([*nft, f"table ip loss {{ {chain}; }}"], check=True)

    def checks():
        return int(re.search(rb"counter packets (\d+)", subprocess.check_output([*nft, "list ruleset"]))[1])

    eventually(lambda: checks() >= 3)


def cut_off(host):
    """Silently drops packets between this host and the other two, by sending them to an unused MAC."""
    for other in set(HOSTS) - {host}:
        for source, target in ((host, other), (other, host)):
            lab.sh(f"ip -n h{source} neighbour replace 10.0.0.{target} lladdr 02:00:00:00:00:99 dev eth0")


if __name__ == "__main__":
    unittest.main()
