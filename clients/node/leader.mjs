// Leader election for Node.js 18+ on Linux, without dependencies. Copy this file and replace `job`.
//
//     GMS_AT=unix:/run/gms/gms.sock node leader.mjs billing
//
// The rules are those of docs/reference/clients.md. Node can't send a pidfd, so the role of a killed
// process passes on when its time has run out.

import { readFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import { uptime } from "node:os";
import { json } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

// Renewals share the event loop with this job, so it must not block.
async function job(turn) {
  console.log(`started ${turn.token}`);
  while (turn.active) await sleep(10); // Do one short step here, and send turn.token with each write.
  console.log(`stopped ${turn.token}`);
}

const read = (path) => (path ? readFileSync(path, "utf8").trim() : undefined);
const addresses = (process.env.GMS_AT || "127.0.0.1:7780").split(",");
const usesTcp = addresses.some((at) => !at.startsWith("unix:"));
const secret = read(usesTcp && process.env.GMS_HTTP_SECRET);
const ca = read(usesTcp && process.env.GMS_HTTP_CA);
let quitting = false;

// Rule 2: unlike performance.now(), this clock runs while the machine sleeps. Its steps are 10 ms.
const clock = () => uptime() * 1000;

async function request(at, path, body, timeout) {
  const socketPath = at.startsWith("unix:") ? at.slice(5) : undefined;
  const origin = socketPath ? "http://localhost" : at.includes("://") ? at : `http://${at}`;
  const headers = { "Content-Type": "application/json" };
  if (secret) headers.Authorization = `Bearer ${secret}`;
  const signal = AbortSignal.timeout(Math.ceil(timeout));
  const options = { method: body ? "POST" : "GET", socketPath, headers, ca, signal };
  const response = await new Promise((resolve, reject) => {
    const { request } = origin.startsWith("https:") ? https : http;
    request(`${origin}/v1/claims${path}`, options, resolve).on("error", reject).end(JSON.stringify(body));
  });
  const answer = await json(response);
  if (response.statusCode !== 200) throw Object.assign(new Error(answer.detail), answer);
  return answer;
}

class Turn {
  #deadline;
  #margin;
  #stopping = false;

  constructor({ role, token, valid_for_ms }, sent, margin) {
    Object.assign(this, { role, token });
    this.#deadline = sent + valid_for_ms;
    this.#margin = margin;
  }

  /** Milliseconds until the work must have stopped. */
  get remaining() {
    return Math.max(0, this.#deadline - clock());
  }

  /** Whether to start another step. */
  get active() {
    this.#stopping ||= quitting || this.remaining <= this.#margin;
    return !this.#stopping;
  }

  update(turns, sent) {
    const news = turns.find(({ token }) => token === this.token);
    // Rules 3 and 4: an expired or missing turn is over.
    this.#deadline = news && this.remaining ? Math.max(this.#deadline, sent + (news.valid_for_ms ?? 0)) : 0;
    this.#stopping ||= news?.handover_asked;
  }
}

/** Waits for a turn at one member, and runs the job in it. */
async function runOneTurn(at, role) {
  let claim = await request(at, "", { role, wait_ms: 0 }, 2000);
  let turn;
  const interval = claim.renew_within_ms;
  const margin = interval / 2;

  async function ask(path, body, wait = 0) {
    const sent = clock();
    claim = await request(at, `/${claim.id}${path}`, body, wait + interval);
    // Rule 1: an offer becomes a turn only when a renewal gives it time.
    if (claim.turns[0]?.valid_for_ms) turn ??= new Turn(claim.turns[0], sent, margin);
    turn?.update(claim.turns, sent);
  }
  const poll = (wait) => ask(`?after=${claim.version}&wait_ms=${Math.floor(wait)}`, undefined, wait);

  async function keepRenewing() {
    while (turn.remaining) {
      try {
        await ask("/renew", { turns: [turn] });
        await poll(Math.max(10, Math.min(interval, (turn.remaining - margin) / 2)));
      } catch (error) {
        if (error.status === 410) turn.update([]);
        else await sleep(interval / 10); // Rule 6: retry until the deadline.
      }
    }
  }

  try {
    while (!turn) {
      if (quitting) return;
      const hostDrains = claim.obstacle === "draining" && at.startsWith("unix:");
      if (claim.obstacle && addresses.length > 1 && !hostDrains) throw new Error(claim.obstacle);
      if (claim.turns.length === 0) await poll(interval);
      await ask("/renew", { turns: claim.turns });
    }
    keepRenewing();
    await job(turn).catch((error) => {
      console.error(error);
      process.exit(1); // Parts of a failed job may still run, so don't close the claim.
    });
  } finally {
    // Rule 5: close only after the job has returned. If this fails, the claim expires.
    turn?.update([]);
    await request(at, `/${claim.id}/close`, {}, 2 * interval);
  }
}

for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => (quitting = true));

for (let failures = 0; !quitting; ) {
  const at = addresses[failures % addresses.length];
  try {
    await runOneTurn(at, process.argv[2] ?? "example");
    failures = 0;
  } catch (error) {
    console.error(`${at}: ${error.message}`);
    const mayPass = [408, 410].includes(error.status) || error.code === "too_many_requests";
    if (error.status < 500 && !mayPass) process.exit(1);
    failures += 1; // Rule 7: fail over.
    await sleep(250);
  }
}
