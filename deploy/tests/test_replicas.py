"""The Compose file of identical replicas, with Docker's own DNS and the default timing."""

import json
import subprocess
import sys
from typing import Any

from engine import IMAGE, ROOT, Case, Container, compose_program, docker, run, unique

# Seconds between Docker's SIGTERM and its SIGKILL.
GRACE = 10
# All containers share a kernel, so its lock shows even the briefest overlap. Compose reads $$ as $.
JOB = """exec 9>>/turns
flock --nonblock 9 && lock=alone || lock=overlap
echo $$GMS_TOKEN $$HOSTNAME $$lock >&9
exec sleep 1h"""


class Replicas(Case):
    def test_scaling_never_makes_two_owners(self) -> None:
        turns = self.folder / "turns"
        turns.touch()
        turns.chmod(0o666)
        self.prepare(command=["lead", "job", "--", "bash", "-c", JOB], volumes=[f"{turns}:/turns"])
        self.record_events()

        def history() -> list[list[str]]:
            return [line.split() for line in turns.read_text().splitlines()]

        def has_owner(turns: list[list[str]]) -> bool:
            return any(it.id.startswith(host) for _, host, _ in turns[-1:] for it in self.containers)

        for sizes in [3, 10, 3, 1, 5], [3]:
            self.scale(sizes[0])
            self.until(self.all_ask_for_a_bootstrap)
            self.assertTrue(self.bootstrap())
            for size in sizes:
                before = history()
                self.scale(size)
                self.settle()
                self.until(lambda: has_owner(history()))
                if has_owner(before):
                    self.assertEqual(history(), before, "an owner that stayed lost its turn")
            self.assertFalse(self.bootstrap())
            self.scale(0)

        tokens = [int(token) for token, _, _ in history()]
        self.assertEqual(tokens, sorted(set(tokens)))
        self.assertEqual({lock for _, _, lock in history()}, {"alone"})
        self.expect_clean_stops(7 + 2 + 5 + 3)

    def test_trusted_dns_needs_no_operator(self) -> None:
        self.prepare(environment={"GMS_TRUST_DNS": "2s"})
        token = 0
        for _ in range(2):
            self.scale(3)
            self.settle()
            token, _owner = self.next_owner(self.containers, token)
            self.expect_no_overlap(self.containers)
            self.scale(0)

    def test_recreated_containers_need_no_bootstrap(self) -> None:
        self.prepare()
        self.scale(3)
        self.until(self.all_ask_for_a_bootstrap)
        self.assertTrue(self.bootstrap())
        self.settle()
        token, _ = self.next_owner(self.containers)
        self.scale(3, "--force-recreate")
        self.settle()
        self.next_owner(self.containers, token)
        self.expect_no_overlap(self.containers)

    def test_dns_lists_what_the_guide_says(self) -> None:
        self.prepare(healthcheck={"interval": "1s", "retries": 1, "start_period": "1s"})
        self.scale(4)
        asker, paused, killed, disconnected = self.containers

        def listed() -> set[str]:
            return {line.split()[0] for line in asker.sh("getent ahostsv4 web").splitlines()}

        self.until(lambda: all(it.inspect("State.Health.Status") == "unhealthy" for it in self.containers))
        self.assertEqual(listed(), {it.address() for it in self.containers})
        docker("pause", paused.id)
        self.addCleanup(docker, "unpause", paused.id)
        docker("kill", killed.id)
        killed.exit_code()
        docker("network", "disconnect", f"{self.project}_default", disconnected.id)
        self.assertEqual(listed(), {asker.address(), paused.address()})

    def prepare(self, **settings: object) -> None:
        """Makes a project and its key. The settings override those of the service."""
        self.project = unique()
        override = self.folder / "override.yaml"
        # Docker would ask the host's DNS server for a name without containers.
        override.write_text(json.dumps({"services": {"web": {"dns": ["127.0.0.1"], **settings}}}))
        self.compose = ["env", f"GMS_IMAGE={IMAGE}", *compose_program(), "-p", self.project]
        self.compose += ["-f", f"{ROOT}/deploy/replicas/compose.yaml", "-f", str(override)]
        # Compose forgets the volumes of the containers that scaling removes.
        self.volumes: set[str] = set()
        self.addCleanup(lambda: self.volumes and docker("volume", "rm", "--force", *self.volumes))
        self.addCleanup(run, *self.compose, "down", "--volumes", "--timeout=0")
        run(*self.compose, "run", "--rm", "web", "keygen", "--out", "/run/gms/key")

    def scale(self, size: int, *flags: str) -> None:
        run(*self.compose, "up", "--detach", "--scale", f"web={size}", *flags)
        self.containers = [Container(it) for it in run(*self.compose, "ps", "--quiet").split()]
        self.volumes |= {
            it["Name"] for one in self.containers for it in one.inspect("Mounts") if "Name" in it
        }
        self.assertEqual(len(self.containers), size)

    def all_ask_for_a_bootstrap(self) -> bool:
        return all("gms bootstrap" in it.log() for it in self.containers)

    def bootstrap(self) -> bool:
        """Returns whether the command started a cluster."""
        printed = run(*self.compose, "exec", "-T", "web", "gms", "bootstrap", "--json")
        return bool(json.loads(printed)["founded"])

    def settle(self) -> None:
        """Waits until every replica knows of the right voters and spares."""
        for replica in self.containers:
            self.until(replica.has_replicas, len(self.containers))

    def record_events(self) -> None:
        """Records how containers end, because Compose removes them at once."""
        filters = [f"label=com.docker.compose.project={self.project}", "event=kill", "event=die"]
        command = ["docker", "events", "--format={{json .}}", *(f"--filter={it}" for it in filters)]
        with (self.folder / "events").open("w") as file:
            recorder = subprocess.Popen(command, stdout=file)
        self.addCleanup(recorder.wait)
        self.addCleanup(recorder.kill)

    def events(self, action: str) -> list[Any]:
        lines = (self.folder / "events").read_text().split("\n")[:-1]
        return [event for event in map(json.loads, lines) if event["Action"] == action]

    def expect_clean_stops(self, count: int) -> None:
        self.until(lambda: len(self.events("die")) >= count)
        signals, ends = self.events("kill"), self.events("die")
        self.assertEqual([it["Actor"]["Attributes"]["signal"] for it in signals], ["15"] * count)
        self.assertEqual([it["Actor"]["Attributes"]["exitCode"] for it in ends], ["0"] * count)
        asked = {it["Actor"]["ID"]: it["timeNano"] for it in signals}
        slowest = max(it["timeNano"] - asked[it["Actor"]["ID"]] for it in ends) / 1e9
        print(f"the slowest of {count} replicas stopped in {slowest:.1f} s", file=sys.stderr)
        self.assertLess(slowest, GRACE)
