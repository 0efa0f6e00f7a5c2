"""A bad address among good ones, other builds of Python, SIGPIPE and busy threads."""

import errno
import socket
import threading
from unittest import mock

from gms_client import Refused, Unavailable
from gms_client._http import Connection
from support import SOON, Case, T, background, eventually, gms

SO_PEERPIDFD = 77


class Surroundings(Case):
    def certify(self, name):
        """Makes a CA and a certificate for loopback, and returns their folder."""
        folder = self.folder / name
        gms("certs", "ca", "--out", folder)
        gms("certs", "member", "m", "--host", "127.0.0.1", "--ca", folder, "--out", folder)
        return folder


class BadAddresses(Surroundings):
    def untrusted(self):
        folder = self.certify("other")
        return "https://" + self.member("--http-cert", folder / "m.pem", "--http-key", folder / "m.key").http

    def test_a_bad_certificate_or_secret_is_passed_over(self):
        good = self.member()
        for bad in (self.untrusted(), self.member("--http-secret", self.secret_file()).http):
            with self.assertLogs("gms_client") as log:
                self.turn(self.client(bad, good)).release()
            self.assertIn(bad, log.output[0])
            self.assertTrue(self.client(bad, good).members())
            self.assertRaises(Refused, self.turn, self.client(bad, bad))

    def test_a_loop_waits_for_the_member_with_the_good_certificate(self):
        link = self.folder / "link"
        client = self.client(self.untrusted(), f"unix:{link}")
        self.assertRaisesRegex(Unavailable, "GMS_HTTP_CA.*link", client.members)
        waiter = background(self.turn, client)
        link.symlink_to(self.member().socket)
        self.assertTrue(waiter.result().active)


class Names(Case):
    def test_a_claim_needs_no_new_lookup(self):
        member = self.member(timeout=2 * T)
        client = self.client(member.http.replace("127.0.0.1", "localhost"))
        names, resolve = {"localhost": "127.0.0.1"}, socket.getaddrinfo

        def look_up(host, *rest):
            return resolve(names.get(host, host), *rest, flags=socket.AI_NUMERICHOST)

        # No connection is kept.
        with (
            mock.patch("socket.getaddrinfo", look_up),
            mock.patch("gms_client._endpoint._IDLE_SECONDS_MAX", 0),
        ):
            with client.lock(self.job) as turn:
                names.clear()
                self.assertFalse(turn.wait(turn.remaining))
            self.assertTrue(self.is_free(self.client(member)))


class Proofs(Case):
    def assert_proof_after(self, prelude):
        self.need_pidfd()
        member = self.member()
        holder = self.python(member, f"{prelude}\nwith Client().lock(JOB): print(); input()")
        holder.line()
        holder.kill()
        with self.client(member).lock(self.job, timeout=SOON) as turn:
            self.assertTrue(turn.active)

    def test_python_needs_no_pidfd_open(self):
        self.assert_proof_after("vars(os).pop('pidfd_open', None)")

    def test_a_pid_does_in_place_of_a_descriptor(self):
        try:
            with socket.socket(socket.AF_UNIX) as unconnected:
                unconnected.getsockopt(socket.SOL_SOCKET, SO_PEERPIDFD)
        except OSError as error:
            self.need("Linux 6.5", error.errno != errno.ENOPROTOOPT)
        self.assert_proof_after("vars(os).pop('pidfd_open', None); sys.modules['ctypes'] = None")

    def test_a_refusal_is_said_once_and_stops_nothing(self):
        code = """
            vars(os).pop("pidfd_open", None)
            sys.modules["ctypes"] = None
            os.readlink = lambda _: "pid:[1]"  # What a client behind a proxy might say.
            sys.stderr = sys.stdout
            for _ in range(3):
                with Client().lock(JOB):
                    print("held")
            """
        holder = self.python(self.member(), code)
        self.assertIn("no proof of death", holder.line())
        self.assertEqual([holder.line() for _ in range(3)], ["held"] * 3)


class Sigpipe(Surroundings):
    def test_a_program_outlives_its_member(self):
        folder = self.certify("ca")
        member = self.member("--http-cert", folder / "m.pem", "--http-key", folder / "m.key")
        code = f"""
            from gms_client import Unavailable
            signal.signal(signal.SIGPIPE, signal.SIG_DFL)
            clients = [Client(), Client("https://{member.http}", tls="{folder}/ca.pem")]
            print(all([client.members() for client in clients]))
            sys.stdin.read()
            for client in clients:
                try:
                    # A long request takes several writes, and the first brings the reset.
                    client.owner("x" * 1_000_000)
                except Unavailable:
                    print(signal.pthread_sigmask(signal.SIG_BLOCK, []))
            """
        program = self.python(member, code)
        self.assertEqual(program.line(), "True")
        member.process.kill()
        program.popen.stdin.close()
        self.assertEqual([program.line(), program.line()], ["set()"] * 2)


class BusyThreads(Case):
    def test_work_offers_the_gil_until_the_next_long_poll_is_sent(self):
        # A poll that leaves late still waits for its full time, and so delays the renewal after it.
        def offers_the_gil():
            with mock.patch("time.sleep") as sleep:
                self.assertTrue(turn.active)
            return mock.call(0) in sleep.mock_calls

        def send(connection, request, real_send=Connection.send):
            if request.startswith(b"GET /v1/claims/") and self.job in threading.current_thread().name:
                before_polls.append(offers_the_gil())
            real_send(connection, request)

        turn, before_polls = self.turn(self.client(self.member())), []
        eventually(lambda: not offers_the_gil())
        with mock.patch.object(Connection, "send", send):
            eventually(lambda: before_polls)
        self.assertTrue(before_polls[0])

    def test_256_computing_shards_are_renewed(self):
        code = """
            import threading, time

            def serve(turn):
                go.wait()
                while turn.active and time.monotonic() < until:
                    sum(range(5000))

            go = threading.Event()
            with Client().shards(JOB, 256) as turns:
                shards = [next(turns) for _ in range(256)]
                threads = [threading.Thread(target=serve, args=(turn,)) for turn in shards]
                for thread in threads:
                    thread.start()
                until = time.monotonic() + 6
                go.set()
                for thread in threads:
                    thread.join()
                print(sum(turn.active for turn in shards))
                os._exit(0)
            """
        self.assertEqual(self.python(self.member(timeout=5), code).line(), "256")
