"""One renewal for many claims. The conformance suite has the general cases."""

import threading
from unittest import mock

from gms_client._system import now
from support import SOON, Case, background, eventually


def threads():
    return [thread.name for thread in threading.enumerate() if thread.name.startswith("gms ")]


class Sessions(Case):
    def test_many_roles_take_one_thread_and_leave_none(self):
        client = self.client(self.member())
        turns = [self.turn(client, f"{self.job}-{n}") for n in range(10)]
        eventually(lambda: threads() == ["gms renewals"])
        self.assertTrue(all(turn.active for turn in turns))
        for turn in turns:
            turn.release()
        eventually(lambda: not threads())

    def test_a_suspend_wakes_the_waiter_of_a_shared_turn(self):
        client = self.client(self.member())
        turn, _ = self.turn(client), self.turn(client, f"{self.job}-other")
        eventually(lambda: threads() == ["gms renewals"])
        waiter = background(turn.wait)
        self.assertFalse(turn.wait(0.1))
        with mock.patch("gms_client._grant.now", lambda: now() + 3600):
            self.assertTrue(waiter.result(SOON))

    def test_a_forked_child_has_its_own_session(self):
        family = self.python(
            self.member(),
            """
            import threading, time

            def share():
                loops = [gms.role(f"{os.getpid()}-{n}") for n in range(2)]
                turns = list(map(next, loops))
                while [it.name for it in threading.enumerate()] != ["MainThread", "gms renewals"]:
                    time.sleep(0.01)
                return loops, turns

            gms = Client(proof=False)
            parents = share()
            if os.fork() == 0:
                own = share()
                print(*(turn.active for turn in parents[1] + own[1]))
            input()
            """,
        )
        self.assertEqual(family.line(), "False False True True")
