"""Roles and shards while nothing fails."""

from itertools import islice
from queue import Queue
from threading import Event
from unittest import mock

from gms_client import Role, shard_of
from gms_client._claim import Claim
from gms_client._endpoint import Endpoint
from support import DEADLINE, Case, background, eventually


class Roles(Case):
    def test_each_pass_gets_a_larger_token(self):
        turns = []
        for turn in self.client(self.member()).role(self.job):
            self.assertEqual([t for t in [*turns, turn] if t.active], [turn])
            turns.append(turn)
            if len(turns) == 3:
                break
        self.assertTrue(turns[0].token < turns[1].token < turns[2].token)

    def test_leaving_the_loop_frees_the_role(self):
        client = self.client(self.member())
        for _ in client.role(self.job):
            self.assertIsNotNone(client.owner(self.job))
            break
        self.assertIsNone(client.owner(self.job))

    def test_only_a_bad_exit_is_reported(self):
        client = self.client(self.member())
        for error, has_failed in (SystemExit(1), True), (SystemExit(0), False), (KeyboardInterrupt(), False):
            with mock.patch.object(Claim, "_request", autospec=True, side_effect=Claim._request) as request:
                with self.assertRaises(type(error)), client.role(self.job) as turns:
                    next(turns)
                    raise error
                self.assertEqual(any(call.args[1] == "/report" for call in request.mock_calls), has_failed)

    def test_a_higher_priority_preempts(self):
        m1, m2 = self.pair()
        turn = self.turn(self.client(m1))
        better = background(lambda: self.turn(self.client(m2), priority=1, preempt_after=0))
        self.assertTrue(turn.wait() and turn.handover_asked)
        turn.release()
        self.assertGreater(better.result().token, turn.token)
        self.assertRaises(ValueError, self.turn, self.client(m1), preempt_after=-1)

    def test_others_find_the_published_address(self):
        m1, m2 = self.pair()
        turn = self.turn(self.client(m2), "a/b ü?", address="h2:80")
        other = self.client(m1)
        eventually(lambda: other.owner("a/b ü?") == Role("a/b ü?", m2.name, turn.token, "h2:80"))
        self.assertIn((m2.name, m2.addr), [(m.name, m.addr) for m in other.members()])

    def test_a_signal_handler_can_end_the_loop(self):
        member = self.member()
        code = """
            gms = Client(proof=False)
            signal.signal(signal.SIGTERM, lambda *_: gms.close())
            print("ready")
            for turn in gms.role(JOB):
                print("started")
                turn.wait()
            """
        owner = self.python(member, code)
        self.assertEqual([owner.line(), owner.line()], ["ready", "started"])
        waiter = self.python(member, code)
        waiter.line()
        for process in (waiter, owner):
            process.popen.terminate()
            self.assertEqual(process.popen.wait(), 0)
        self.assertTrue(self.is_free(self.client(member)))


class Shards(Case):
    def test_keys_find_their_shards(self):
        m1, m2 = self.pair()
        shards = self.client(m2).shards(self.job, 12, address="h2:80")
        self.addCleanup(shards.close)
        tokens = {turn.shard: turn.token for turn in islice(shards, 12)}
        reader = self.client(m1)

        def is_routed(key, count):
            shard = shard_of(key, 12)
            expected = Role(f"{self.job}/{shard}", m2.name, tokens[shard], "h2:80")
            return reader.owner_of(self.job, key, count) == expected

        eventually(lambda: all(is_routed(key, count) for key in "abcdefgh" for count in (None, 12)))
        self.assertIsNone(reader.owner_of("post", "a"))
        with mock.patch("gms_client._view.roles", side_effect=AssertionError("it has read all roles")):
            self.assertTrue(is_routed("a", None))

    def test_shards_that_stop_together_share_a_release(self):
        member = self.member()
        shards = self.client(member).shards(self.job, 20)
        self.addCleanup(shards.close)
        turns = list(islice(shards, 20))
        sizes, real = [], Endpoint.request

        def request(endpoint, path, body=None, *rest):
            if path.endswith("/release"):
                sizes.append(len(body["turns"]))
                # The first answer is slow.
                eventually(lambda: not any(turn.remaining for turn in turns))
            return real(endpoint, path, body, *rest)

        with mock.patch.object(Endpoint, "request", request):
            for release in [background(turn.release) for turn in turns]:
                release.result(DEADLINE)
        self.assertEqual(sum(sizes), 20)
        self.assertLess(len(sizes), 10)

    def test_a_release_ends_while_a_handler_holds_the_claim(self):
        shards = self.client(self.member()).shards(self.job, 2)
        self.addCleanup(shards.close)
        turn = next(shards)
        claims, is_held, real = Queue(), Event(), Claim._give_back

        def give_back(claim, grants):
            claims.put(claim)
            is_held.wait(DEADLINE)
            real(claim, grants)

        with mock.patch.object(Claim, "_give_back", give_back):
            release = background(turn.release)
            # A signal handler that interrupts `take` has this lock, and its own release waits for ours.
            with claims.get(timeout=DEADLINE)._lock:
                is_held.set()
                release.result(DEADLINE)

    def test_leaving_the_loop_keeps_shards_in_work(self):
        client = self.client(self.member())
        turn = next(client.shards(self.job, 2))
        self.assertFalse(turn.active)
        self.assertEqual(client.owner(turn.role).token, turn.token)
        turn.release()
        self.assertIsNone(client.owner(turn.role))

    def test_the_hash_is_the_documented_one(self):
        self.assertEqual(shard_of("acme", 64), 62)
        self.assertEqual(shard_of(b"123456789", 2**32), 0xCBF43926)
        self.assertEqual(shard_of("ü", 4096), shard_of(b"\xc3\xbc", 4096))
