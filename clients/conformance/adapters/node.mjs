// Runs the Node example for the conformance suite. ../README.md has the commands.

import { writeSync } from "node:fs";
import { createInterface } from "node:readline";
import { setImmediate as nextTick, setTimeout as sleep } from "node:timers/promises";

import { lead } from "../../node/leader.mjs";

const say = (...words) => writeSync(1, `${words.join(" ")}\n`);
const proof = !process.argv.includes("--no-proof");
const failure = new Error("the work failed");
const jobs = new Map();

async function run(id, { name, slow, busy, quick, grace_ms }) {
  const job = { cancel: new AbortController() };
  jobs.set(id, job);

  async function work(turn) {
    Object.assign(job, { turn, order: undefined });
    const { signal } = turn;
    say(id, "started", name, turn.token);
    if (quick) job.order = "finish";
    while (turn.active && !job.order) {
      for (const until = performance.now() + 1; busy && performance.now() < until; );
      await (busy ? nextTick() : sleep(5));
    }
    if (!job.order) say(id, "told", name, turn.token);
    while (slow && !job.order && !signal.aborted) await sleep(5);
    if (slow && !job.order) say(id, "cancelled", name, turn.token);
    while (slow && !job.order) await sleep(5);
    say(id, "stopped", name, turn.token);
    if (job.order === "fail") throw failure;
  }

  const outcome = await lead(name, work, { signal: job.cancel.signal, proof, grace: grace_ms && +grace_ms }).then(
    () => "ok",
    (error) => (error === failure ? "failed" : `refused ${(error.status && error.code) || "-"}`),
  );
  say(id, "ended", outcome);
}

// Removing the last listener restores the default action.
process.once("SIGPIPE", say).off("SIGPIPE", say);
say("ready proof grace secrets");
for await (const line of createInterface({ input: process.stdin })) {
  const [verb, id, ...words] = line.split(" ");
  if (verb === "role") run(id, Object.fromEntries(words.map((word) => word.split(/=(.*)/))));
  else if (verb === "cancel") jobs.get(id).cancel.abort();
  else if (verb === "check") say(id, "active", jobs.get(id).turn?.active ?? false);
  else jobs.get(id).order = verb;
}
process.exit();
