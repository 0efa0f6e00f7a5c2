// The table of jobs, and the timeline of their owners.

// Jobs in the timeline, and moves that are spelled out beneath it.
const LANES_MAX = 24;
const MOVES_SHOWN = 4;
// Colours for owners in the style sheet.
const HUES = 6;
const DAY_MS = 86400000;
const JOB_TONES = { running: "alive", scheduled: "calm", starting: "calm", paused: "soft", moving: "doubt" };

let moves = [];
// Times come from the member, whose clock may differ from the browser's.
let clockOffset = 0;
const memberNow = () => Date.now() + clockOffset;
const hues = new Map();

// Each gms cron asks for a role that stands for its file, and runs nothing.
const isCrontab = ({ role, lock, job }) => role.startsWith("crontab:") && !lock && !job?.schedule;

function takeTimeline(timeline) {
  moves = timeline.moves.filter((move) => !isCrontab(move));
  clockOffset = Date.parse(timeline.now) - Date.now();
}

function span(milliseconds) {
  const seconds = Math.max(0, Math.round(milliseconds / 1000));
  const [minutes, hours] = [Math.floor(seconds / 60), Math.floor(seconds / 3600)];
  if (hours >= 48) return `${Math.floor(hours / 24)} days`;
  return hours ? `${hours} h ${minutes % 60} min` : minutes ? `${minutes} min` : `${seconds} s`;
}

function hue(owner) {
  if (!hues.has(owner)) hues.set(owner, hues.size % HUES);
  return `hue${hues.get(owner)}`;
}

// A group of shards is one job, in the state of the shard that most needs attention.
function foldShards(roles) {
  const groups = groupBy(roles.filter((role) => role.shard_of), (role) => role.shard_of);
  return roles.filter((role) => !role.shard_of).concat([...groups].map(([name, shards]) => {
    const worst = shards.find((shard) => !shard.owner) ?? shards.find((shard) => shard.job?.problems.length) ?? shards[0];
    const shares = [...groupBy(shards, (shard) => shard.owner ?? "nobody")].map(([owner, own]) => `${owner}: ${own.length}`);
    const owner = shares.slice(0, 4).join(", ") + (shares.length > 4 ? ", …" : "");
    return { ...worst, role: name, label: `${name} (${count(shards.length, "shard")})`, owner: worst.stale ? null : owner, moves_to: null, published: null };
  }));
}

const stateOf = (role) => role.job?.state ?? (role.stale ? "unknown" : role.lock ? "lock" : role.state);
const pill = (state, job) => node("span", { class: `pill ${JOB_TONES[state] ?? (job ? "gone" : "soft")}` }, state);

function lastResult({ progress, last_result: result }) {
  if (progress?.gap) return "unknown";
  return result && result + (progress?.acknowledged && result !== "ok" ? " (acknowledged)" : "");
}

// For how long the present scheduled run has been going, if there is one.
function runningFor(job) {
  const began = job?.state === "running" && job.progress?.running?.started_ms;
  return began ? span(memberNow() - began) : null;
}

function nextRun({ progress, next_run: next }) {
  if (progress?.requested_ms || progress?.paused_ms) return progress.requested_ms ? "requested" : "paused";
  const left = (progress?.retry?.at_ms ?? Date.parse(next)) - memberNow();
  return Number.isNaN(left) ? null : (progress?.retry ? "retry " : "") + (left > -1000 ? `in ${span(left)}` : `${span(-left)} late`);
}

function drawJobs({ roles: all, stale }) {
  const unfolded = all.filter((role) => !isCrontab(role));
  const roles = foldShards(unfolded);
  // Jobs that need attention come first, and shards and locks last.
  const rank = (role) => (role.job?.problems.length ? 0 : 2) + (role.lock || role.job?.group ? 1 : 0);
  const rows = [...roles].sort((one, other) => rank(one) - rank(other)).slice(0, ROWS_MAX).map(jobRow);
  const note = (text) => node("tr", {}, node("td", { colspan: 9, class: "soft" }, text));
  if (roles.length > ROWS_MAX) rows.push(note(`${roles.length - ROWS_MAX} more: see gms jobs.`));
  if (!roles.length) rows.push(note("Unknown. Ask another member."));
  // A member without a view can't tell whether the jobs have ended.
  if (roles.length || !stale) $("jobs").hidden = !roles.length;
  const focused = document.activeElement?.closest("#roles a")?.hash;
  $("roles").replaceChildren(...rows);
  if (focused) [...$("roles").querySelectorAll("a")].find((link) => link.hash === focused)?.focus();
  drawTimeline(unfolded, stale);
}

function jobRow(role) {
  const { job } = role;
  const cell = (text, attributes = {}) => node("td", attributes, text ?? node("span", { class: "soft" }, "–"));
  const owner = role.owner
    ? node("span", role.shard_of ? {} : { class: `owner ${hue(role.owner)}`, title: role.published ?? `token ${role.token}` }, role.owner + (role.moves_to ? ` → ${role.moves_to}` : ""))
    : node("span", { class: "soft" }, role.stale ? `unknown, was ${role.last_owner ?? "nobody"}` : "nobody");
  const duration = job?.results?.at(-1).duration_ms ?? null;
  const candidates = job?.candidates.length ? job.candidates.map(candidate) : role.candidates;
  return node("tr", {},
    cell(node("a", { href: jobLink(role.role) }, role.label), { class: "name" }),
    cell(pill(stateOf(role), job)),
    cell(owner),
    cell(job?.since && `${span(memberNow() - Date.parse(job.since))} ago`, { title: job?.since }),
    cell(job && String(job.restarts)),
    cell(job && lastResult(job)),
    cell(runningFor(job) ? `${runningFor(job)} so far` : duration === null ? null : took(duration)),
    cell(job && nextRun(job), { title: job?.next_run && `${job.next_run} (${job.schedule})` }),
    node("td", { class: "wrap" }, ...candidates.flatMap((one) => [", ", one]).slice(1)));
}

function candidate({ name, priority, obstacle, detail }) {
  const notes = [priority && `priority ${priority}`, obstacle?.replaceAll("_", " ")].filter(Boolean);
  return node("span", { class: obstacle && "doubt", title: detail }, name + (notes.length ? ` (${notes.join(", ")})` : ""));
}

function drawTimeline(roles, stale) {
  const lanes = new Map(roles.map((role) => [role.role, { role, turns: [] }]));
  for (const move of moves) if (move.change !== "shards") lanes.get(move.role)?.turns.push(move);
  const all = [...lanes.values()].filter((lane) => lane.turns.length);
  const movedAt = (lane) => Date.parse(lane.turns.at(-1).at);
  const latest = [...all].sort((one, other) => movedAt(other) - movedAt(one)).slice(0, LANES_MAX);
  const shown = all.filter((lane) => latest.includes(lane));
  const now = memberNow();
  const length = Number($("window").value) || Math.max(30000, ...shown.map((lane) => now - Date.parse(lane.turns[0].at)));
  const place = (time) => Math.min(100, Math.max(0, 100 - (100 * (now - time)) / length));
  const rows = shown.flatMap(({ role, turns }) => [
    node("span", { class: "name", title: role.label }, role.label),
    node("div", { class: "lane" }, ...turns.map((turn, index) => {
      const next = turns[index + 1];
      // A member that was away or is cut off can't know how long the turn lasted.
      const isSure = next ? next.change === "owner" && next.from === turn.owner : !stale && role.owner === (turn.owner ?? null);
      return bar(turn, isSure, place(Date.parse(turn.at)), next ? place(Date.parse(next.at)) : 100);
    }))]);
  const ticks = [1, 0.75, 0.5, 0.25].map((share) => node("span", {}, moment(now - share * length)));
  $("owners").hidden = !moves.length || $("jobs").hidden;
  $("timeline").replaceChildren(...rows, ...(rows.length ? [node("div", { class: "axis soft" }, ...ticks)] : []));
  $("fewer").textContent = all.length > LANES_MAX ? `These are the ${LANES_MAX} jobs that moved last.` : "";
  $("moves").replaceChildren(...moves.slice(-MOVES_SHOWN).reverse().map((move) =>
    node("li", {}, node("time", { datetime: move.at }, moment(move.at)), move.text)));
}

const moment = (at) => (memberNow() - new Date(at) > DAY_MS / 2 ? new Date(at).toLocaleString() : clock(at));

function bar(turn, isSure, from, to) {
  if (to === 0) return null;
  const look = !isSure ? "unsure" : turn.owner ? hue(turn.owner) : "nobody";
  const text = (turn.owner ?? "nobody") + (isSure ? "" : ", then unknown");
  return node("div", { class: `turn ${look}`, style: `left:${from}%;right:${100 - to}%`, title: `${moment(turn.at)}: ${turn.text}` }, node("span", {}, text));
}
