"""The Node.js example, against a Python client."""

import shutil
import subprocess
import time

from support import ROOT, Case, Process, T, background


class Node(Case):
    def setUp(self):
        super().setUp()
        version = subprocess.check_output(["node", "--version"]) if shutil.which("node") else b"v0"
        self.need("node", int(version[1:].split(b".")[0]) >= 18)

    def node(self, at, **variables):
        return Process(self, "node", ROOT / "clients/node/leader.mjs", self.job, GMS_AT=at, **variables)

    def test_it_waits_hands_over_and_quits(self):
        secret = self.secret_file()
        m1 = self.member()
        m2 = self.member("--http-secret", secret)
        client = self.client(m1)
        with self.turn(client):
            node = self.node(m2.http, GMS_HTTP_SECRET=str(secret))
            self.wait_for_candidate(m2)
        token = int(node.line().removeprefix("started "))
        self.assertEqual(client.owner(self.job).token, token)
        successor = background(self.turn, client)
        self.wait_for_candidate(m1)
        m1.command("roles", "move", self.job, "--to", m1.name)
        self.assertEqual(node.line(), f"stopped {token}")
        successor.result().release()
        self.assertRegex(node.line(), "^started")
        node.popen.terminate()
        self.assertEqual(node.popen.wait(), 0)
        self.assertTrue(self.is_free(client))

    def test_it_renews_and_leaves_a_frozen_member(self):
        # The role moves on 3/8 of the timeout after the job has stopped, and the test must look before that.
        timeout = 4 * T
        m1, m2 = self.pair(timeout)
        client = self.client(m1)
        node = self.node(f"{m2.at},{m1.at}")
        token = int(node.line().removeprefix("started "))
        time.sleep(1.5 * timeout)
        self.assertEqual(client.owner(self.job).token, token)
        m2.process.freeze()
        self.assertEqual(node.line(), f"stopped {token}")
        self.assertEqual(client.owner(self.job).token, token, "it stopped too late")
        self.assertGreater(int(node.line().removeprefix("started ")), token)
