"""What the conformance suite can't ask of the Node example."""

import shutil

from support import ROOT, Case, Process, T, gms


class Lead(Case):
    def node(self, at, code, **variables):
        self.need("node", shutil.which("node"))
        code = f"import {{ fakeTurn, lead }} from '{(ROOT / 'clients/node/leader.mjs').as_uri()}';{code}"
        return Process(self, "node", "--input-type=module", "--eval", code, GMS_AT=at, **variables)

    def test_a_job_whose_end_is_unknown_is_refused(self):
        code = """
            for (const [n, job] of [() => {}, async function* () {}].entries()) {
              await lead(`job${n}`, job).catch((error) => console.log(error.name));
            }
            """
        node = self.node(self.member(timeout=4 * T).http, code)
        self.assertEqual([node.line(), node.line()], ["TypeError"] * 2)

    def test_a_fake_turn_is_handed_over_and_then_ended(self):
        code = """
            const turn = fakeTurn("job", 7);
            for (const act of [() => {}, turn.handOver, turn.end]) {
              act();
              console.log(turn.token, turn.active, turn.signal.aborted);
            }
            """
        node = self.node("unix:/absent", code)
        self.assertEqual([node.line() for _ in range(3)], ["7 true false", "7 false false", "7 false true"])

    def test_an_aborted_job_sends_its_secret_only_if_it_returns(self):
        code = """
            import http from "node:http";
            import { json } from "node:stream/consumers";
            import { setTimeout as sleep } from "node:timers/promises";

            // This member forgets each claim as soon as its job has begun.
            let token = 0;
            let begun = 0;
            http.createServer(async (request, response) => {
              if (request.url === "/v1/releases") console.log((await json(request)).turns[0].secret);
              if (request.url === "/v1/claims") token += 1;
              const turns = [{ role: "job", token, secret: `secret${token}`, valid_for_ms: 60000 }];
              response.statusCode = begun === token ? 410 : 200;
              response.end(JSON.stringify({ id: "c", version: 1, renew_within_ms: 10000, turns }));
            }).listen(process.env.GMS_AT.slice(5));

            await lead("job", async (turn) => {
              begun = turn.token;
              const call = sleep(60000, undefined, { signal: turn.signal });
              await (turn.token === 1 ? call : call.catch(() => {}));
            }, { proof: false });
            """
        self.assertEqual(self.node(f"unix:{self.folder}/member", code).line(), "secret2")

    def test_a_claim_needs_no_new_lookup(self):
        folder = self.folder
        gms("certs", "ca", "--out", folder)
        gms("certs", "member", "m", "--host", "localhost", "--ca", folder, "--out", folder)
        member = self.member("--http-cert", folder / "m.pem", "--http-key", folder / "m.key", timeout=4 * T)
        code = """
            import dns from "node:dns";
            import https from "node:https";
            import { setTimeout as sleep } from "node:timers/promises";

            dns.setDefaultResultOrder("ipv4first");
            https.globalAgent = new https.Agent({ keepAlive: false });
            await lead("named", async (turn) => {
              dns.lookup = (name, options, done) => done(new Error("no such name"));
              await sleep(turn.remaining);
              console.log(turn.active);
              process.exit();
            });
            """
        at = "https://" + member.http.replace("127.0.0.1", "localhost")
        self.assertEqual(self.node(at, code, GMS_HTTP_CA=str(folder / "ca.pem")).line(), "true")
