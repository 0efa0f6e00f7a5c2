// Leader election for Node.js 18+ on Linux, without dependencies. Copy this file, and import `lead` or
// replace the job at its end.
//
//     GMS_AT=unix:/run/gms/gms.sock node leader.mjs billing
//
// The rules are those of docs/reference/clients.md.

import {
  closeSync, existsSync, lstatSync, openSync, readFileSync, readlinkSync, readSync, realpathSync,
} from "node:fs";
import http from "node:http";
import https from "node:https";
import { connect } from "node:net";
import { endianness, uptime } from "node:os";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";

const read = (path) => (path ? readFileSync(path, "utf8").trim() : undefined);
const socketOf = (at) => (at.startsWith("unix:") ? at.slice(5) : undefined);
const addresses = (process.env.GMS_AT || "127.0.0.1:7780").trim().split(/\s*,\s*/).filter(Boolean);
const usesTcp = !addresses.every(socketOf);
const secret = read(usesTcp && process.env.GMS_HTTP_SECRET);
const ca = read(usesTcp && process.env.GMS_HTTP_CA);
const OPEN_TIMEOUT = 2000;
// The kept connections to each address. A member closes one that is idle for 5 s.
const agents = new Map();
const IDLE_MAX = 4000;

// Rule 2: unlike performance.now(), this clock runs while the machine sleeps.
const clock = () => uptime() * 1000;
const CLOCK_STEP = 10;
// Timers stand still during sleep, so a turn reads the clock this often.
const RECHECK = 50;
// The least time between two starts of the job. Each turn costs the cluster views.
const PACE = 100;

// Messages come from outside, and may differ each time.
const SAID_MAX = 256;
const said = new Set();
function warnOnce(message) {
  if (said.size > SAID_MAX) said.clear();
  if (!said.has(message)) console.error(message);
  said.add(message);
}

// A client keeps to the account that first answered at an address.
//
// While a member is down, any user of its host may listen on its port. That user would get the secret, and
// could hand out false turns. So before a new connection to this host carries anything, the client looks up
// the listener's owner in /proc/net. The first owner is remembered, and only it and root are accepted.
//
// Another host or a NAT rule shows no owner, and is not checked. But a program can hide by closing its listener
// after it has accepted. So a loopback address that had an owner must still have one.
//
// A new client has no first account to go by. So at the default address, which nobody has asked for, root refuses
// the accounts that people log in to. A user's trial would otherwise hand out root's turns.
const accounts = new Map();
const isDefault = !process.env.GMS_AT;
// A system's account, one of systemd's DynamicUser=, an image's nonroot, or nobody.
const isService = (uid) => uid < 1000 || (61184 <= uid && uid <= 65534);
// No listener, although the address has connections. Behind a NAT rule, it would have none.
const HIDDEN = -1;
const NONE = -2;

/** Returns an agent that checks each new connection. */
function newAgent(at, protocol) {
  const agent = new protocol.Agent({ keepAlive: true, timeout: IDLE_MAX });
  const create = agent.createConnection.bind(agent);
  agent.createConnection = (...options) => checked(at, create(...options));
  return agent;
}

function checked(at, socket) {
  // The request and the TLS handshake wait for the same event, so this must come first.
  return socket.prependOnceListener("connect", () => {
    const objection = socketOf(at) ? checkSocket(at) : checkPort(at, socket);
    if (objection) socket.destroy(new Error(objection));
  });
}

/** Returns why nothing may be sent on this new connection, if so. */
function checkPort(at, { localAddress, remoteAddress, remotePort }) {
  if (!remoteAddress) return "the connection was closed";
  const ip = remoteAddress.replace(/^::ffff:(?=.*\.)|%.*/, "");
  const isLoopback = ip.startsWith("127.") || ip === "::1";
  if (!isLoopback && remoteAddress !== localAddress) return;
  let uid = listenerUid(ip, remotePort, false);
  // Linux lists the listeners first, but gVisor does not.
  if (uid < 0) uid = listenerUid(ip, remotePort, true);
  const refusesLogins = isDefault && process.geteuid() === 0;
  if (uid < 0) {
    const hides = (isLoopback && accounts.has(at)) || (refusesLogins && uid === HIDDEN);
    return hides ? "the program that took the connection no longer listens" : undefined;
  }
  if (!refusesLogins || isService(uid)) return admit(at, uid);
  const why = "listens there, and root trusts no login account by default";
  return refuse(at, uid, `${why}: stop that program, or name the address in GMS_AT`);
}

/** The owner of a link chooses where it leads, so that one counts. */
function checkSocket(at) {
  try {
    return admit(at, lstatSync(socketOf(at)).uid);
  } catch (error) {
    return error.message;
  }
}

function admit(at, uid) {
  const first = accounts.get(at) ?? uid;
  accounts.set(at, first);
  if (uid === first || uid === 0) return;
  const why = `listens there now, and not the one with uid ${first} that answered first`;
  return refuse(at, uid, `${why}: stop that program, or restart this one`);
}

function refuse(at, uid, why) {
  const objection = `the user with uid ${uid} ${why}`;
  // Renewals and releases report no errors.
  warnOnce(`${at}: ${objection}`);
  return objection;
}

function listenerUid(ip, port, readsAll) {
  const find = (table, ...ips) =>
    findListener(`/proc/net/${table}`, ips.map((each) => kernelAddress(each, port)), readsAll);
  if (ip.includes(":")) return find("tcp6", ip, "::");
  // Two accounts can't listen on overlapping addresses, so a match in the first table settles it.
  const uid = find("tcp", ip, "0.0.0.0");
  return uid >= 0 ? uid : Math.max(uid, find("tcp6", `::ffff:${ip}`, "::ffff:0.0.0.0", "::"));
}

/** Spells an address as /proc/net does: in words of 32 bits, each in the host's byte order. */
function kernelAddress(ip, port) {
  const groupToHex = (group) =>
    group.includes(".") ? Buffer.from(group.split(".")).toString("hex") : group.padStart(4, "0");
  const [head, tail] = ip.split("::").map((part) => part.split(":").map(groupToHex).join(""));
  const bytes = Buffer.from(tail === undefined ? head : head + tail.padStart(32 - head.length, "0"), "hex");
  if (endianness() === "LE") bytes.swap32();
  return `${bytes.toString("hex")}:${port.toString(16).padStart(4, "0")}`.toUpperCase();
}

/** Returns the owner of the first of these addresses that has a listener. */
function findListener(table, wanted, readsAll) {
  const LISTENING = "0A";
  const owners = [];
  let without = NONE;
  try {
    for (const row of rowsOf(table)) {
      const [number, address, , state, , , , uid] = row.trim().split(/ +/, 8);
      if (number === "sl") continue; // The heading.
      if (state === LISTENING) {
        if (wanted.includes(address)) owners[wanted.indexOf(address)] = Number(uid);
        if (address === wanted[0]) break;
      } else if (!readsAll) {
        break;
      } else if (address === wanted[0]) {
        without = HIDDEN;
      }
    }
  } catch {
    return NONE;
  }
  return owners.find((uid) => uid !== undefined) ?? without;
}

/** Reads less than a row at a time. The kernel finds rows on demand, and all together take milliseconds. */
function* rowsOf(table) {
  const piece = Buffer.allocUnsafe(128);
  const file = openSync(table);
  try {
    let unread = "";
    for (let size; (size = readSync(file, piece)); ) {
      const rows = (unread + piece.toString("latin1", 0, size)).split("\n");
      unread = rows.pop();
      yield* rows;
    }
  } finally {
    closeSync(file);
  }
}

/** Returns the body of a success. Throws any other answer, with its `status` and `code`. */
function parse(status, content) {
  const answer = content.startsWith("{") ? JSON.parse(content) : undefined;
  if (status === 200 && answer) return answer;
  const message = answer?.detail ?? `status ${status}; is this a member?`;
  throw Object.assign(new Error(message), { status, code: answer?.code });
}

/** Notes the IP address in `member`, so that a claim stays there whatever becomes of the name. */
async function request(member, path, body, timeout, signal) {
  const socketPath = socketOf(member.at);
  const origin = socketPath ? "localhost" : member.at.replace(/\/$/, "");
  const url = new URL(`${origin.includes("://") ? "" : "http://"}${origin}/v1/${path}`);
  const headers = { Host: url.host, "Content-Type": "application/json" };
  if (secret) headers.Authorization = `Bearer ${secret}`;
  const options = { method: body ? "POST" : "GET", socketPath, headers, ca, signal };
  if (member.ip) options.hostname = member.ip;
  const protocol = url.protocol === "https:" ? https : http;
  if (!agents.has(member.at)) agents.set(member.at, newAgent(member.at, protocol));
  const agent = agents.get(member.at);
  const sent = protocol.request(url, { ...options, agent });
  const timer = setTimeout(() => {
    // A firewall may have dropped the idle connections too, and each would cost a timeout.
    for (const idle of Object.values(agent.freeSockets).flat()) idle.destroy();
    sent.destroy(new Error("the member did not answer in time"));
  }, timeout);
  try {
    const response = await new Promise((resolve, reject) => {
      sent.on("response", resolve).on("error", reject).end(JSON.stringify(body));
    });
    member.ip ??= sent.socket.remoteAddress;
    return parse(response.statusCode, await text(response));
  } catch (error) {
    // The member closes idle connections. Every request is safe to repeat.
    if (sent.reusedSocket && error.code === "ECONNRESET") return request(member, path, body, timeout, signal);
    if (["CERT_HAS_EXPIRED", "CERT_NOT_YET_VALID"].includes(error.code)) {
      error.message += "; renew the member's --http-cert or its CA, or correct this host's clock";
    }
    throw Object.assign(error, { untrusted: Boolean(sent.socket?.authorizationError) });
  } finally {
    clearTimeout(timer);
  }
}

/** Asks a local member to watch this process. The connection must stay open, so it bypasses `http`. */
async function sendProof(path) {
  const socket = checked(`unix:${path}`, connect({ path, allowHalfOpen: true }));
  socket.setEncoding("latin1").on("error", () => {});
  socket.setTimeout(OPEN_TIMEOUT, () => socket.destroy(new Error("the member did not answer in time")));
  try {
    const bootId = "/proc/sys/kernel/random/boot_id";
    const body = JSON.stringify({
      pid: process.pid,
      pid_namespace: existsSync("/proc/self/ns/pid") ? readlinkSync("/proc/self/ns/pid") : "",
      boot_id: read(existsSync(bootId) && bootId),
    });
    const password = secret ? `Authorization: Bearer ${secret}\r\n` : "";
    socket.write(
      `POST /v1/proofs HTTP/1.1\r\nHost: localhost\r\nContent-Type: application/json\r\n${password}` +
        `Content-Length: ${body.length}\r\n\r\n${body}`,
    );
    let answer = "";
    for await (const chunk of socket.iterator({ destroyOnReturn: false })) {
      const [, status, length, content] =
        /^\S+ (\d+).*?\ncontent-length: *(\d+).*?\r\n\r\n(.*)/is.exec((answer += chunk)) ?? [];
      if (content?.length >= length) {
        return { id: parse(+status, content).id, socket: socket.setTimeout(0).unref() };
      }
    }
    throw new Error("the member closed the connection");
  } catch (error) {
    socket.destroy();
    if (!error.status || error.status >= 500) throw error;
    warnOnce(`no proof of death, so this process's turns will outlast it: ${error.message}`);
  }
}

// For each socket, the promise of the proof that all claims there share.
const proofs = new Map();

async function open(member, role, wantsProof) {
  const path = wantsProof && socketOf(member.at);
  if (path && !proofs.has(path)) proofs.set(path, sendProof(path));
  const asked = proofs.get(path);
  const forget = () => proofs.get(path) === asked && proofs.delete(path);
  let proof;
  try {
    proof = await asked;
    return await request(member, "claims", { role, proof: proof?.id, wait_ms: 0 }, OPEN_TIMEOUT);
  } catch (error) {
    if (error.code === "unknown_proof" && forget()) proof.socket.destroy(); // The member has restarted.
    throw error;
  } finally {
    if (!proof) forget();
  }
}

class Turn {
  #deadline;
  #margin;
  #quit;
  #grace;
  #stopping = false;
  #cancel = new AbortController();
  #cancelAt;

  constructor({ role, token, valid_for_ms }, sent, margin, { signal, grace }) {
    Object.assign(this, { role, token });
    this.#deadline = sent + valid_for_ms;
    this.#margin = margin;
    this.#quit = signal;
    this.#grace = grace;
  }

  /** Milliseconds until the work must have stopped. */
  get remaining() {
    return Math.max(0, this.#deadline - clock() - CLOCK_STEP);
  }

  /** Whether to start another step. Once false, it stays false. */
  get active() {
    this.#check();
    return !this.#stopping;
  }

  /** Pass it to each call. It aborts at once if the turn is lost, and after the grace period at a planned stop. */
  get signal() {
    this.#check();
    return this.#cancel.signal;
  }

  #check() {
    const isLost = this.remaining <= this.#margin;
    this.#stopping ||= this.#quit?.aborted || isLost;
    if (this.#stopping) this.#cancelAt ??= clock() + this.#grace;
    if (isLost || clock() >= this.#cancelAt) this.#cancel.abort();
  }

  update(turns, sent) {
    const news = turns.find(({ token }) => token === this.token);
    // Rules 3 and 4: an expired or missing turn is over.
    this.#deadline = news && this.remaining ? Math.max(this.#deadline, sent + (news.valid_for_ms ?? 0)) : 0;
    this.#stopping ||= news?.handover_asked;
    this.#check();
  }
}

/** Returns a turn for unit tests. `handOver()` asks the job to stop, and `end()` aborts it as a loss does. */
export function fakeTurn(role, token = 1) {
  const turn = new Turn({ role, token, valid_for_ms: Infinity }, 0, 0, { grace: Infinity });
  return Object.assign(turn, {
    handOver: () => turn.update([{ token, handover_asked: true }], 0),
    end: () => turn.update([]),
  });
}

/** Tells any member of a stopped turn that its own member could not take back. Retries don't delay an exit. */
async function releaseAnywhere(turn, expires) {
  const tell = (at) => request({ at }, "releases", { turns: [turn] }, OPEN_TIMEOUT);
  while (clock() < expires && !(await Promise.any(addresses.map(tell)).catch(() => {}))) {
    await sleep(50, undefined, { ref: false });
  }
}

/** Waits at one member. Returns a turn, which is renewed until it ends, and a function that releases it. */
async function waitForTurn(at, role, { signal, proof, grace, search }) {
  const member = { at };
  let claim = await open(member, role, proof);
  let turn;
  let offer; // It has the turn's secret.
  const interval = claim.renew_within_ms;
  const margin = interval / 2;

  async function ask(path, body, wait = 0) {
    const sent = clock();
    claim = await request(member, `claims/${claim.id}${path}`, body, wait + interval, turn ? undefined : signal);
    if (!turn) offer = claim.turns[0];
    // Rule 1: an offer becomes a turn only when a renewal gives it time.
    if (claim.turns[0]?.valid_for_ms != null) turn ??= new Turn(claim.turns[0], sent, margin, { signal, grace });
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
        else await sleep(Math.max(10, interval / 10)); // Rule 6: retry until the deadline.
      }
    }
  }

  async function close() {
    const answer = await request(member, `claims/${claim.id}/close`, {}, 2 * interval).catch(() => {});
    if (offer?.secret && (!answer || answer.unknown_claim)) releaseAnywhere(offer, clock() + 5 * interval);
  }

  try {
    while (!turn) {
      if (claim.turns.length === 0) {
        // Rule 7: another member would say the same, or would keep the work on a host that drains.
        const stays = ["undecided", "schedule_conflict", socketOf(at) && "draining"].includes(claim.obstacle);
        if (!claim.obstacle) search.startsSeen = 0;
        const allStart = claim.obstacle === "starting" && ++search.startsSeen > addresses.length;
        if (claim.obstacle && addresses.length > 1 && !stays && !allStart) throw new Error(claim.obstacle);
        await poll(interval);
      }
      await ask("/renew", { turns: claim.turns });
    }
  } catch (error) {
    await close();
    throw error;
  }
  keepRenewing();
  return { turn, close };
}

/** Rule 7: asks each member once. Returns nothing if it is worth asking again. */
async function waitAtAnyMember(role, options) {
  const errors = [];
  for (const at of addresses) {
    try {
      return await waitForTurn(at, role, options);
    } catch (error) {
      if (options.signal?.aborted || error.status === 410) return;
      error.message = `${at}: ${error.message}`;
      if ([409, 422].includes(error.status)) throw error; // Every member would refuse.
      warnOnce(error.message);
      if (error.code === "draining" && socketOf(at)) return;
      errors.push(error);
    }
  }
  const isRefusal = ({ status, code }) =>
    code === "EACCES" || (status < 500 && status !== 408 && code !== "too_many_requests");
  // One expired certificate is no reason to give up on a member that is restarting.
  const refusal = errors.every(({ untrusted }) => untrusted) ? errors[0] : errors.find(isRefusal);
  if (refusal) throw refusal;
}

/**
 * Awaits `job(turn)` in one turn of `role` after another, until `signal` aborts. Waits out any outage.
 * Rejects if the job does, or if the request or the setup is wrong. After a handover or a loss, the job's error
 * is only logged.
 *
 * After a handover or `signal`, the job has `grace` milliseconds to finish its step before `turn.signal` aborts.
 *
 * All of the job's work must be over when its promise resolves. Renewals share the event loop with it, so
 * it must not block for longer than an eighth of the member timeout.
 *
 * With `proof`, the role passes on as soon as this process dies. Turn it off if child processes do the work.
 */
export async function lead(role, job, { signal, proof = true, grace = 10_000 } = {}) {
  if (!(typeof grace === "number" && grace >= 0)) throw new RangeError(`grace must be at least 0 ms, not ${grace}`);
  // Node ignores SIGPIPE only until a program removes a listener for it. Then a member's death would kill us.
  if (!process.listenerCount("SIGPIPE")) process.on("SIGPIPE", () => {});
  const search = { startsSeen: 0 };
  while (!signal?.aborted) {
    const { turn, close } = (await waitAtAnyMember(role, { signal, proof, grace, search })) ?? {};
    if (!turn) {
      await sleep(100 + 150 * Math.random());
      continue;
    }
    search.startsSeen = 0;
    const began = performance.now();
    // Rule 5. After an error, the claim expires instead: `Promise.all` rejects while other parts still run.
    if (await resolves(job, turn, signal)) await close();
    if (!signal?.aborted) await sleep(Math.max(0, began + PACE - performance.now()));
  }
}

/** Runs the job, and ends its turn. Returns false if the job was told to stop and then rejected. */
async function resolves(job, turn, signal) {
  const watcher = setInterval(() => turn.active, RECHECK);
  try {
    const work = turn.active ? job(turn) : Promise.resolve();
    if (!work?.then) throw new TypeError("the job must be an async function, so that its end is known");
    await work;
    return true;
  } catch (error) {
    if (turn.signal.aborted && [error, error?.cause].includes(turn.signal.reason)) return false;
    // If the loop ends anyway, the caller can have the error.
    if (turn.active || signal?.aborted) throw error;
    console.error(`the job of ${turn.role} stopped with an error:`, error);
    return false;
  } finally {
    clearInterval(watcher);
    turn.update([]);
  }
}

if (existsSync(process.argv[1] ?? "") && realpathSync(process.argv[1]) === fileURLToPath(import.meta.url)) {
  const quit = new AbortController();
  for (const name of ["SIGINT", "SIGTERM"]) process.once(name, () => quit.abort());

  async function job(turn) {
    console.log(`started ${turn.token}`);
    while (turn.active) await sleep(10); // Do one step here. Pass on turn.signal and turn.token.
    console.log(`stopped ${turn.token}`);
  }
  await lead(process.argv[2] ?? "example", job, { signal: quit.signal });
}
