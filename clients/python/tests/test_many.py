"""Many clients on one member."""

import resource
import signal
from pathlib import Path

from support import DEADLINE, LONG, Case, Member


class Many(Case):
    def test_one_member_serves_1000_clients(self):
        self.need("8192 open files", resource.getrlimit(resource.RLIMIT_NOFILE)[1] >= 8192)
        # The usual alarm would come before the deadline for the grants below.
        signal.alarm(8 * DEADLINE)
        member = Member(self, "m1", timeout=LONG)
        member.wait_for("lease_started")
        code = """
            import time

            loops = []
            for n in range(50):
                # Each address gets its own proof, as a separate process would.
                path = os.environ["GMS_AT"].removeprefix("unix:")
                os.symlink(path, link := f"{path}.{os.getpid()}.{n}")
                loops.append(Client(f"unix:{link}").role(f"{os.getpid()}.{n}"))
            turns = list(map(next, loops))
            print()
            sys.stdin.read()
            # Wait for a renewal of each turn, now that all clients are there.
            for turn, deadline in [(turn, time.monotonic() + turn.remaining) for turn in turns]:
                while time.monotonic() + turn.remaining < deadline + 0.1:
                    time.sleep(0.05)
            print(sum(turn.active for turn in turns))
            signal.pause()
            """
        processes = [self.python(member, code) for _ in range(20)]
        # First, to spare it 1000 releases.
        self.addCleanup(member.process.kill)
        for process in processes:
            # A debug build needs about half a minute of processor time to grant them all.
            process.line(timeout=6 * DEADLINE)
        for process in processes:
            process.popen.stdin.close()
        self.assertEqual(sum(int(process.line()) for process in processes), 1000)
        owners = [role.member for role in self.client(member, timeout=DEADLINE).roles()]
        self.assertEqual(owners.count(member.name), 1000)
        lines = Path(f"/proc/{member.process.popen.pid}/status").read_text().splitlines()
        kib = {line.split(":")[0]: int(line.split()[1]) for line in lines if line.endswith("kB")}
        # A debug build has far more code, so count 15 MiB for that: more than a release build loads.
        self.assertLess((kib["VmHWM"] - kib["RssFile"]) / 1024 + 15, 64)
