"""The Compose file, under the faults that Docker can cause."""

import json

from engine import IMAGE, MEMBER_TIMEOUT, ROOT, Case, Container, compose_program, docker, run, unique


class Compose(Case):
    def test_the_job_survives_each_fault(self) -> None:
        project = unique()
        members, network = self.up(project), f"{project}_default"

        token, owner = self.settled()
        docker("kill", owner.id)
        self.expect_takeover(token, owner)
        docker("start", owner.id)

        token, owner = self.settled()
        docker("restart", owner.id)
        self.expect_takeover(token, owner)

        token, owner = self.settled()
        docker("network", "disconnect", network, owner.id)
        self.expect_takeover(token, owner)
        docker("network", "connect", "--alias", owner.inspect("Config.Hostname"), network, owner.id)

        token, owner = self.settled()
        docker("pause", owner.id)
        try:
            self.expect_takeover(token, owner)
            # A job that thaws may write once more, so this comes first.
            self.expect_no_overlap(members)
        finally:
            docker("unpause", owner.id)
        self.settled()
        self.until(lambda: sum("sleep 1\n" in docker("top", it.id) + "\n" for it in members) == 1)

        docker("stop", owner.id)
        self.assertEqual(owner.exit_code(), 0)

    def up(self, project: str) -> list[Container]:
        # Docker would ask the host's DNS server for the name of a stopped container.
        member = {"environment": {"GMS_MEMBER_TIMEOUT": MEMBER_TIMEOUT}, "dns": ["127.0.0.1"]}
        override = self.folder / "override.yaml"
        override.write_text(json.dumps({"services": dict.fromkeys("abc", member)}))
        compose = ["env", f"GMS_IMAGE={IMAGE}", *compose_program()]
        compose += ["-p", project, "-f", f"{ROOT}/deploy/container/compose.yaml", "-f", str(override)]
        self.addCleanup(run, *compose, "down", "--volumes", "--timeout=0")
        run(*compose, "up", "--detach")
        self.containers = [Container(it) for it in run(*compose, "ps", "--quiet", *"abc").split()]
        self.assertEqual(len(self.containers), 3)
        return self.containers

    def settled(self) -> tuple[int, Container]:
        for member in self.containers:
            self.until(member.has_cluster_of, 3)
            self.until(member.can, "gms status")
        return self.next_owner(self.containers)

    def expect_takeover(self, token: int, owner: Container) -> None:
        self.next_owner([it for it in self.containers if it != owner], token)
