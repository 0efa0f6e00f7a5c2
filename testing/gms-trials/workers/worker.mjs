// Writes the lines of `gms-bench write-lines` while it owns GMS_ROLE through GMS_AT.
//
// Usage: node worker.mjs role PLACE

import { openSync, writeSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";

import { lead } from "../../../clients/node/leader.mjs";

const WRITE_MS = 10;
const place = process.argv[3];
const lines = openSync("lines", "a");
const slept = BigInt(process.env.SLEPT_NS);
const now = () => process.hrtime.bigint() + slept;

async function work(turn) {
  // The clock comes first, so a write dated after a thaw was also allowed after it.
  for (let at = now(); turn.active; at = now()) {
    await sleep(WRITE_MS);
    writeSync(lines, `${at} ${turn.token} ${place} ${process.pid}\n`);
  }
  writeSync(lines, `end ${turn.token}\n`);
}

const quit = new AbortController();
process.once("SIGTERM", () => quit.abort());
await lead(process.env.GMS_ROLE, work, { signal: quit.signal });
