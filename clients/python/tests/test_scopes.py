"""Decorators, blocks and cancellation never let work run unguarded, or keep a turn for ever."""

import asyncio
import contextlib
import functools
import threading
from collections.abc import AsyncGenerator, Generator

from gms_client import AsyncClient, Client, LockTimeout, Turn, TurnLost, Turns
from support import DEADLINE, Case, T, at_nesting_warning, background, eventually


async def coroutine():
    raise AssertionError("the body ran")


def generator():
    yield


async def async_generator():
    yield


def hidden(function):
    return functools.wraps(function)(lambda: function())


class Scopes(Case):
    def setUp(self):
        super().setUp()
        self.m1 = self.member()
        self.gms, self.tasks = self.client(self.m1), AsyncClient(self.m1.at)
        self.addCleanup(lambda: asyncio.run(self.tasks.close()))


class Decorators(Scopes):
    def test_a_call_holds_the_lock(self):
        def is_held():
            return not self.is_free(self.gms)

        async def is_held_later():
            await asyncio.sleep(0)
            return is_held()

        for function in (is_held, hidden(is_held), functools.wraps(coroutine)(lambda: is_held())):
            self.assertTrue(self.gms.lock(self.job)(function)())
        for function in (is_held_later, hidden(is_held_later), is_held):
            self.assertTrue(asyncio.run(self.tasks.lock(self.job)(function)()))
        self.assertFalse(is_held())

    def test_a_result_may_be_lazy(self):
        self.assertEqual(list(self.gms.lock(self.job)(lambda: (n for n in [1]))()), [1])

    def test_a_body_that_would_run_later_is_refused(self):
        for function in (coroutine, functools.partial(coroutine), generator, async_generator):
            self.assertRaisesRegex(TypeError, "after the lock", Client(self.m1.at).lock(self.job), function)
        for function in (generator, async_generator):
            self.assertRaisesRegex(TypeError, "after the lock", self.tasks.lock(self.job), function)

    def test_another_decorator_does_not_hide_such_a_body(self):
        class Callable:
            def __call__(self):
                yield

        lazy = [hidden(generator), hidden(async_generator), Callable(), contextlib.contextmanager(generator)]
        for function in (lambda: coroutine(), *lazy):
            self.assertRaisesRegex(TypeError, "after the lock", self.gms.lock(self.job)(function))
        for function in lazy:
            with self.assertRaisesRegex(TypeError, "after the lock"):
                asyncio.run(self.tasks.lock(self.job)(function)())
        self.assertTrue(self.is_free(self.gms))


class Threads(Scopes):
    def test_a_cancelled_task_keeps_its_turn_until_the_thread_ends(self):
        async def lock(work):
            async with self.tasks.lock(self.job) as turn:
                await turn.to_thread(work, turn)

        async def role(work):
            async with self.tasks.role(self.job) as turns:
                async for turn in turns:
                    await turn.to_thread(work, turn=turn)

        async def shard(work):
            async with self.tasks.shards(self.job, 1) as turns, await turns.__anext__() as turn:
                await turn.to_thread(work, turn)

        async def test(hold):
            turns, may_end = [], threading.Event()
            task = asyncio.create_task(hold(lambda turn: (turns.append(turn), may_end.wait(DEADLINE))))
            turn = (await asyncio.to_thread(eventually, lambda: turns))[0]
            while task.cancel():
                await asyncio.sleep(0)
            self.assertTrue(await turn.wait())
            await asyncio.sleep(0.2)
            self.assertEqual(self.gms.owner(turn.role).token, turn.token)
            may_end.set()
            eventually(lambda: not self.gms.owner(turn.role))

        for hold in (lock, role, shard):
            asyncio.run(test(hold))

    def test_a_shard_is_renewed_until_its_thread_ends(self):
        member = self.member(timeout=4 * T)

        async def test(group, closes):
            client, began, may_end = AsyncClient(member.at), threading.Event(), threading.Event()
            async with client.shards(group, 2) as turns:
                turn = await turns.__anext__()
                call = asyncio.create_task(turn.to_thread(lambda: (began.set(), may_end.wait(DEADLINE))))
                await asyncio.to_thread(began.wait, DEADLINE)
                if closes:
                    await client.close()
            try:
                await asyncio.sleep(5 * T)
                self.assertTrue(turn.remaining)
                self.assertEqual((await client.owner(turn.role)).token, turn.token)
                with self.assertRaises(TurnLost):
                    await turn.to_thread(self.fail)
            finally:
                may_end.set()
            await call
            await asyncio.to_thread(eventually, lambda: not turn.remaining)

        async def both():
            await asyncio.gather(test(self.job + "a", False), test(self.job + "b", True))

        asyncio.run(both())

    def test_a_thread_returns_its_result_and_needs_a_turn(self):
        async def test():
            async with self.tasks.lock(self.job) as turn:
                self.assertEqual(await turn.to_thread(int, "11", base=2), 3)
                self.assertTrue(turn.active)
            with self.assertRaises(TurnLost):
                await turn.to_thread(self.fail)

        asyncio.run(test())


class Blocks(Scopes):
    def test_an_exception_frees_kept_turns_which_work_again(self):
        turns = self.gms.role(self.job)
        self.assertIsInstance(turns, Generator)
        self.assertEqual(Turns[Turn].__origin__, type(turns))
        for _ in range(2):
            with self.assertRaises(KeyError), turns:
                for _ in turns:
                    raise KeyError
            self.assertIsNone(self.gms.owner(self.job))

    def test_cancelling_frees_kept_turns_which_work_again(self):
        turns = self.tasks.role(self.job)
        self.assertIsInstance(turns, AsyncGenerator)

        async def lead():
            async with turns:
                async for turn in turns:
                    asyncio.current_task().cancel()
                    await turn.wait()

        async def test():
            for _ in range(2):
                with self.assertRaises(asyncio.CancelledError):
                    await asyncio.create_task(lead())
                self.assertIsNone(self.gms.owner(self.job))

        asyncio.run(test())

    def test_leaving_the_block_ends_shards(self):
        with self.gms.shards(self.job, 2) as turns:
            turn = next(turns)
        with turn:
            self.assertFalse(turn.active)

    def test_two_blocks_never_share_turns(self):
        with self.gms.role(self.job) as turns:
            turn = next(turns)
            self.assertRaisesRegex(RuntimeError, "in use", turns.__enter__)
            self.assertTrue(turn.active)

    def test_a_block_without_a_loop_gets_a_warning(self):
        with self.assertWarnsRegex(RuntimeWarning, "without a turn"), self.gms.role(self.job):
            pass

    def test_a_dropped_shard_gets_a_warning(self):
        with self.gms.shards(self.job, 1) as turns, self.assertLogs("gms_client") as log:
            next(turns)
        self.assertIn("without a release", log.output[-1])


class SharedLocks(Scopes):
    def test_threads_share_one_lock_object(self):
        lock, tokens = self.gms.lock(self.job), []

        def work():
            for _ in range(3):
                with lock as turn:
                    tokens.append(turn.token)
                    self.assertFalse(turn.wait(0.002))
                    tokens.append(turn.token)

        for thread in [background(work) for _ in range(3)]:
            thread.result()
        self.assertEqual((tokens, len(set(tokens))), (sorted(tokens), 9))

    def test_tasks_share_one_lock_object(self):
        lock = self.tasks.lock(self.job)

        async def work():
            async with lock as turn:
                self.assertFalse(await turn.wait(0.002))
                with self.assertRaisesRegex(RuntimeError, "not reentrant"):
                    await lock.__aenter__()
                return turn.token

        async def test():
            return await asyncio.gather(work(), work(), work())

        self.assertEqual(len(set(asyncio.run(test()))), 3)

    def test_a_late_block_leaves_the_next_one_alone(self):
        lock = self.gms.lock(self.job)
        with lock as first:
            first.release()
            second = background(lock.__enter__).result()
        self.assertTrue(second.active)
        lock.__exit__(None, None, None)
        self.assertTrue(self.is_free(self.gms))

    def pooled(self, lock):
        """Returns ways to make blocks that any thread may enter and leave."""

        @contextlib.contextmanager
        def dependency():
            with lock as turn:
                yield turn

        return dependency, lambda: lock

    def test_a_pooled_thread_waits_for_the_block_that_it_entered(self):
        for block in self.pooled(self.gms.lock(self.job)):
            first, second = block(), block()
            leave = threading.Timer(0.3, first.__exit__, (None, None, None))
            for each in (first, second):
                turn = each.__enter__()
                if not leave.ident:
                    leave.start()
            self.assertTrue(turn.active)
            second.__exit__(None, None, None)

    def test_a_pooled_thread_leaves_the_late_block_and_not_its_own(self):
        for block in self.pooled(self.gms.lock(self.job)):
            first, second = block(), block()
            background(first.__enter__).result().release()
            # Like a pool's loop, this makes both calls from one place.
            calls = (second.__enter__, functools.partial(first.__exit__, None, None, None))
            turn, _ = [call() for call in calls]
            self.assertTrue(turn.active)
            second.__exit__(None, None, None)
            self.assertTrue(self.is_free(self.gms))

    def test_blocks_that_cannot_be_told_apart_both_report_a_loss(self):
        lock, late, later = self.gms.lock(self.job), contextlib.ExitStack(), contextlib.ExitStack()
        lost = late.enter_context(lock)
        lost._grant.end()
        later.enter_context(lock)
        self.assertRaises(TurnLost, later.close)
        self.assertRaises(TurnLost, late.close)
        self.assertTrue(self.is_free(self.gms))

    def test_nested_blocks_fail_instead_of_hanging(self):
        for timeout, error in ((None, RuntimeError), (0, LockTimeout)):
            lock = self.gms.lock(self.job, timeout)
            with lock as turn:
                self.assertRaises(error, lock.__enter__)
                self.assertTrue(turn.active)

    def test_another_lock_object_warns_once_and_waits(self):
        outer, inner = self.gms.lock(self.job), self.gms.lock(self.job)
        with outer as first, at_nesting_warning(lambda: background(first.release)), inner as second:
            self.assertFalse(first.active)
            threading.Timer(0.3, second.release).start()
            with self.gms.lock(self.job) as third:
                self.assertTrue(first.token < second.token < third.token)
