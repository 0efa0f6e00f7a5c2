"""Python's own ways to stop: tasks, task groups and threads. Also the turns for unit tests."""

import asyncio
import math
import signal
import sys
import textwrap
import threading
import time
import unittest

from gms_client import AsyncClient, Client, TurnLost
from gms_client.testing import AsyncFakeTurn, FakeTurn
from support import DEADLINE, ROOT, SOON, Case, T, at_nesting_warning, eventually, expect_nested_wait


class Fakes(unittest.TestCase):
    def test_a_fake_turn_is_handed_over_and_then_ended(self):
        turn = FakeTurn("mail/3", 7)
        self.assertEqual((turn.shard, turn.token, turn.active, FakeTurn("mail").shard), (3, 7, True, None))
        turn.hand_over()
        self.assertTrue(turn.wait() and turn.handover_asked and turn.remaining)
        turn.end()
        self.assertEqual(turn.remaining, 0)

    def test_a_bad_grace_period_is_refused(self):
        for grace in (-1, float("nan")):
            self.assertRaisesRegex(ValueError, "grace", Client, "unix:/absent", grace=grace)


class Tasks(unittest.IsolatedAsyncioTestCase):
    async def test_a_task_group_outlasts_a_handover_and_ends_before_run_does(self):
        if sys.version_info < (3, 11):
            print(f"\nskipped {self.id()}: needs Python 3.11", file=sys.stderr)
            self.skipTest("needs Python 3.11")
        turn, seen = AsyncFakeTurn("job"), []

        async def step():
            try:
                turn.hand_over()
                await asyncio.sleep(0.05)
                seen.append("finished")
                turn.end()
                await asyncio.sleep(DEADLINE)
            except asyncio.CancelledError:
                await asyncio.sleep(0.05)
                seen.append("cleaned up")
                raise OSError("aborted") from None

        async def work(_):
            async with asyncio.TaskGroup() as group:
                group.create_task(step())

        with self.assertLogs("gms_client"):
            await turn.run(work)
        self.assertEqual(seen, ["finished", "cleaned up"])

    async def test_a_cancelled_caller_waits_for_the_work(self):
        began, seen = asyncio.Event(), []

        async def work(turn):
            try:
                began.set()
                await turn.wait()
            finally:
                await asyncio.sleep(0.05)
                seen.append("cleaned up")

        caller = asyncio.create_task(AsyncFakeTurn("job").run(work))
        await began.wait()
        while caller.cancel():
            await asyncio.sleep(0.005)
        self.assertEqual((caller.cancelled(), seen), (True, ["cleaned up"]))

    async def test_no_work_starts_in_a_lost_turn(self):
        turn, seen = AsyncFakeTurn("job"), []

        async def work(_):
            seen.append("started")

        turn.end()
        await turn.run(work)
        self.assertEqual(seen, [])
        turn._is_lock = True
        with self.assertRaises(TurnLost):
            await turn.run(work)
        self.assertEqual(seen, [])

    async def test_an_error_in_an_active_turn_is_raised(self):
        with self.assertRaises(ZeroDivisionError):
            await AsyncFakeTurn("job").run(lambda turn: turn.to_thread(divmod, 1, 0))


class Members(Case):
    def test_a_lock_says_that_its_work_was_cut_short(self):
        async def test(client):
            async with client.lock(self.job) as turn:
                await client.close()
                await turn.run(lambda _: asyncio.sleep(DEADLINE))

        self.assertRaisesRegex(TurnLost, "cancelled", asyncio.run, test(AsyncClient(self.member().at)))

    def test_a_decorated_function_that_takes_its_lock_again_warns(self):
        client = self.client(self.member())
        inner = client.lock(self.job)(self.fail)
        with self.assertRaises(SystemExit), at_nesting_warning(sys.exit):
            client.lock(self.job)(lambda: inner())()
        with client.lock(self.job), client.lock(self.job + "b") as other:
            self.assertTrue(other.active)

    def test_work_that_takes_the_lock_around_it_warns(self):
        client = AsyncClient(self.member().at)
        again = client.lock(self.job)(self.fail)

        async def test():
            async with client, client.lock(self.job) as turn, client.lock(self.job + "b") as other:
                for run in (
                    lambda: turn.run(again),
                    lambda: other.run(again),
                    lambda: turn.run(lambda _: asyncio.gather(again())),
                    lambda: asyncio.create_task(turn.run(lambda _: other.run(again))),
                ):
                    await expect_nested_wait(run())

        asyncio.run(asyncio.wait_for(test(), 3 * SOON))

    def test_work_waits_for_a_lock_that_is_not_around_it(self):
        client, tokens = AsyncClient(self.member().at), []

        async def take(_):
            async with client.lock(self.job) as turn:
                tokens.append(turn.token)

        async def test():
            async with client:
                async with client.lock(self.job) as turn:
                    rival = asyncio.create_task(AsyncFakeTurn("other").run(take))
                    await turn.run(lambda _: asyncio.sleep(0.05))
                await rival
            self.assertGreater(tokens[0], turn.token)

        asyncio.run(test())

    def test_a_timeout_waits_for_a_turn_that_another_thread_releases(self):
        client = self.client(self.member())
        with client.lock(self.job) as first:
            threading.Timer(0.05, first.release).start()
            with client.lock(self.job, timeout=math.inf) as second:
                self.assertGreater(second.token, first.token)

    def test_the_guides_asyncio_example_finishes_its_step_after_a_signal(self):
        section = (ROOT / "docs/guide/languages.md").read_text().split("### asyncio")[1]
        example = section.split("```")[1].removeprefix("python")
        member = self.member()
        for number in (signal.SIGTERM, signal.SIGINT):
            steps = f"""
                import asyncio
                from gms_client import AsyncClient

                def migrate(token):
                    pass

                async def bill_next(token):
                    try:
                        os.kill(os.getpid(), {number:d})
                        await asyncio.sleep(0.3)
                    except asyncio.CancelledError:
                        print("cancelled")
                        raise
                """
            program = self.python(member, textwrap.dedent(steps) + example + "print('finished')")
            self.assertEqual(program.line(), "finished")

    def test_shards_are_renewed_for_the_grace_period_and_no_longer(self):
        with self.client(self.member(timeout=4 * T), grace=6 * T).shards(self.job, 1) as turns:
            turn = next(turns)
        time.sleep(turn.remaining)
        self.assertTrue(turn.remaining and not turn.active)
        eventually(lambda: not turn.remaining, 0.1)
