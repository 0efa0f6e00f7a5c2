"""The example of the client's README, as a deployment treats it. GMS_TEST_MOVES is the number of moves."""

import os
import select
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from members import DEADLINE, Process, background, eventually, free_address
from world import needs

MOVES = int(os.environ.get("GMS_TEST_MOVES", 3))


class Call(BaseHTTPRequestHandler):
    """Takes a second, and notes what went wrong meanwhile."""

    def do_GET(self):
        server, token = self.server, int(self.path.removeprefix("/?token="))
        with server.lock:
            if server.running or token < max(server.tokens, default=0):
                server.faults.append(
                    f"the call of {token} began beside or after a later one: {server.running}"
                )
            server.running.append(token)
            server.tokens.append(token)
        time.sleep(1)
        # A caller that waits sends nothing more.
        caller = select.poll()
        caller.register(self.connection, select.POLLIN)
        is_abandoned = caller.poll(0)
        with server.lock:
            server.running.remove(token)
        if is_abandoned:
            server.faults.append(f"the call of {token} was abandoned")
        else:
            self.send_response(204)
            self.end_headers()

    def log_message(self, *_):
        pass


def serve(w):
    server = ThreadingHTTPServer(("127.0.0.1", 0), Call)
    server.lock, server.running, server.tokens, server.faults = threading.Lock(), [], [], []
    background(server.serve_forever)
    w.addCleanup(server.server_close)
    w.addCleanup(server.shutdown)
    return server


def terminate(process):
    process.popen.terminate()
    # A JVM exits with 128 plus the signal.
    assert process.popen.wait(DEADLINE) in (0, 143), f"{process.popen.args} did not end cleanly"


@needs("example")
def test_moves_and_a_rolling_restart_disturb_no_call(w):
    server, seeds = serve(w), [free_address() for _ in range(3)]
    *hosts, third = [w.start_member("--join", ",".join(seeds), bind=seed) for seed in seeds]

    def start(host):
        example = Process(
            w, *w.example, GMS_AT=host.at, BILLING_URL=f"http://127.0.0.1:{server.server_port}/"
        )
        assert "locks" not in w.features or example.line().startswith("migrating with token ")
        return example

    def in_a_call(after):
        """If both are candidates and a later turn's call runs, returns its token, owner and rival."""
        assert not server.faults, server.faults
        for role in third.call("roles")["roles"]:
            is_wanted = role["role"] == "billing" and len(role["candidates"]) == 2
            if is_wanted and role.get("token") in server.running and role["token"] > after:
                return role["token"], *sorted(hosts, key=lambda host: host.name != role["owner"])

    def wait(after):
        return eventually(lambda: in_a_call(after), 0.1)

    def restart(member):
        terminate(member.process)
        member.start()
        member.wait_for("lease_started")

    examples = {host: start(host) for host in hosts}
    token, owner, rival = wait(0)
    assert examples[owner].line() == f"billing with token {token}"
    for _ in range(MOVES):
        owner.call("roles/billing/move", {"to": rival.name})
        token, owner, rival = wait(token)
    for _ in hosts:
        restart(owner)
        token, owner, rival = wait(token)
    restart(third)
    token, owner, rival = wait(token - 1)
    assert [it.popen.poll() for it in examples.values()] == [None, None], "an example has exited"
    for _ in hosts:
        terminate(examples[owner])
        examples[owner] = start(owner)
        token, owner, rival = wait(token)
    assert not server.faults, server.faults
    print(f"{len(server.tokens)} calls in {len(set(server.tokens))} turns: no overlap, none abandoned")
