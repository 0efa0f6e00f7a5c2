"""Locks, from threads and from tasks."""

import asyncio
import os
import threading
import time
from unittest import mock

from gms_client import AsyncClient, GmsError, LockTimeout, TurnLost
from support import SOON, Case, T, background, eventually


class Locks(Case):
    def test_a_waiter_that_gives_up_leaves_nothing(self):
        client = self.client(self.member())
        with client.lock(self.job):
            for timeout in (0, 0.001, 0.1):
                with self.assertRaisesRegex(LockTimeout, self.job), client.lock(self.job, timeout):
                    self.fail("two holders")
        with client.lock(self.job, timeout=SOON) as turn:
            self.assertTrue(turn.active)

    def test_a_waiter_may_exit_right_after_its_timeout(self):
        member = self.member()
        client = self.client(member)
        code = """
            try:
                Client(proof=False).lock(JOB, timeout=0.02).__enter__()
            except TimeoutError:
                os.kill(os.getpid(), signal.SIGSTOP)  # As in a slow exit, no thread runs any more.
            """
        with client.lock(self.job):
            _, status = os.waitpid(self.python(member, code).popen.pid, os.WUNTRACED)
            self.assertTrue(os.WIFSTOPPED(status))
        self.assertTrue(self.is_free(client))

    def test_a_drain_lets_the_holder_finish(self):
        member = self.member()
        with self.client(member).lock(self.job) as turn:
            background(member.command, "drain")
            eventually(lambda: turn.handover_asked)
            self.assertFalse(turn.wait(0.05))

    def test_an_early_release_is_no_loss(self):
        client = self.client(self.member())
        with client.lock(self.job) as turn:
            turn.release()
            self.assertTrue(self.is_free(client))

    def test_a_closed_client_keeps_its_running_lock(self):
        member = self.member(timeout=T)
        client, other = self.client(member), self.client(member)
        with client.lock(self.job) as turn:
            client.close()
            self.assertFalse(turn.active)
            time.sleep(turn.remaining)
            self.assertFalse(self.is_free(other))
        self.assertTrue(self.is_free(other))
        with self.assertRaisesRegex(GmsError, "closed"):
            self.is_free(client)

    def test_locks_leave_no_threads_or_descriptors(self):
        client = self.client(self.member())
        threads, descriptors = set(threading.enumerate()), len(os.listdir("/dev/fd"))
        for n in range(100):
            self.assertTrue(self.is_free(client, f"{self.job}-{n}"))
        eventually(lambda: set(threading.enumerate()) <= threads)
        self.assertLess(len(os.listdir("/dev/fd")), descriptors + 10)


class Tasks(Case):
    def run_with(self, member, test):
        async def main():
            async with AsyncClient(member.at) as client:
                await test(client)

        asyncio.run(main())

    def test_tasks_take_turns(self):
        tokens = []

        async def work(client):
            async with client.lock(self.job) as turn:
                tokens.append(turn.token)
                self.assertFalse(await turn.wait(0.002))
                tokens.append(turn.token)

        # More tasks than the default executor has threads.
        self.run_with(self.member(), lambda client: asyncio.gather(*(work(client) for _ in range(40))))
        self.assertEqual(tokens, sorted(tokens))
        self.assertEqual(len(set(tokens)), 40)

    def test_cancelling_at_any_moment_frees_the_lock(self):
        async def hold(client):
            async with client.lock(self.job) as turn:
                await turn.wait()

        async def test(client):
            for n in range(20):
                task = asyncio.create_task(hold(client))
                await asyncio.sleep(n / 2000)
                while task.cancel():
                    await asyncio.sleep(0)
                async with client.lock(self.job, timeout=SOON) as turn:
                    self.assertTrue(turn.active)

        self.run_with(self.member(), test)

    def test_a_release_needs_no_spare_thread(self):
        member = self.member()

        async def test(client):
            async with client.lock(self.job) as turn:
                with mock.patch("threading.Thread.start", side_effect=RuntimeError):
                    await turn.release()
                self.assertTrue(self.is_free(self.client(member)))

        self.run_with(member, test)

    def test_a_lost_lock_raises(self):
        member = self.member()

        async def test(client):
            async with client.lock(self.job) as turn:
                member.process.kill()
                member.start()
                await turn.wait(SOON)

        with self.assertRaises(TurnLost):
            self.run_with(member, test)

    def test_roles_shards_and_events_work(self):
        member = self.member()

        async def test(client):
            self.assertIn(member.name, [m.name for m in await client.members()])
            async with client.events() as events:
                async for turn in client.role(self.job):
                    self.assertEqual((await client.owner(self.job)).token, turn.token)
                    break
                async for event in events:
                    if event.kind == "role_lost":
                        self.assertEqual(event.fields["token"], turn.token)
                        break
            async for turn in client.shards(self.job, 1):
                async with turn:
                    self.assertEqual((await client.owner_of(self.job, "key")).token, turn.token)
                    await client.close()
            self.assertEqual([role for role in await client.roles() if role.member == member.name], [])

        self.run_with(member, test)

    def test_the_member_list_follows_a_tag(self):
        member = self.member()

        async def test(client):
            zones = []
            async for members in client.watch_members():
                zones += [it.tags.get("zone") for it in members if it.name == member.name]
                if zones[-1]:
                    await client.close()
                else:
                    member.command("tag", "set", "zone=eu")
            self.assertEqual((zones[0], zones[-1]), (None, "eu"))

        self.run_with(member, test)
