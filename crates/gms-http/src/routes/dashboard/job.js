// The page of one job, at #job=NAME: its facts, its runs with their output, and the actions.

// Asking for runs reaches every host of the job, so without news it happens only this often.
const RUNS_EVERY_MS = 5000;
const FOLLOW_EVERY_MS = 1000;
const SECRET_HINT = "Actions and output need the secret of the member's --http-secret. This page does not store it.";
const DONE = { run: "It runs as soon as it can.", stop: "The run ends, and is not repeated.", pause: "Paused on all hosts.", resume: "Resumed.", ack: "Acknowledged." };

// All that is known of the job that is open.
let page = null;

const jobLink = (name) => `#${new URLSearchParams({ job: name })}`;
const jobPath = (name) => `/v1/roles/${encodeURIComponent(name)}`;
const took = (milliseconds) => (milliseconds < 60000 ? ms(milliseconds) : span(milliseconds));
const fullTime = (at) => new Date(at).toLocaleString([], { hourCycle: "h23" });

function openPage(roles) {
  const name = new URLSearchParams(location.hash.slice(1)).get("job");
  page = name ? { name, runs: [], story: [], unheard: "", askedAt: 0 } : null;
  $("job").hidden = !page;
  $("overview").hidden = !!page;
  $("printed").hidden = true;
  $("done").textContent = SECRET_HINT;
  drawPage(roles);
}

// Redrawing the same content would drop the focus and the selection.
function fill(id, content, make) {
  const key = JSON.stringify([page.name, content]);
  if ($(id).dataset.shown !== key) $(id).replaceChildren(...make(content));
  $(id).dataset.shown = key;
}

function drawPage({ roles, stale }) {
  if (!page) return;
  const role = foldShards(roles).find((one) => one.role === page.name);
  const job = role?.job;
  const state = role ? stateOf(role) : stale ? "unknown" : "no such job";
  fill("job-title", [role?.label ?? page.name, state], ([label]) => [label, " ", pill(state, job)]);
  fill("facts", facts(role).filter(([, value]) => value), (all) => all.flatMap(([key, value]) => [node("dt", {}, key), node("dd", {}, value)]));
  document.querySelectorAll(".scheduled").forEach((section) => (section.hidden = !job?.schedule && !page.runs.length));
  page.open = job?.progress?.running;
  $("stop").disabled = !page.open;
  $("pause").hidden = !!job?.progress?.paused_ms;
  $("resume").hidden = !job?.progress?.paused_ms;
  $("ack").disabled = !job?.problems.some(({ kind }) => ["job_failing", "schedule_gap", "runs_missed"].includes(kind));
  drawRuns(job);
  fill("story", page.story, (lines) => [...lines].reverse().map(({ at, text }) => node("li", {}, node("time", { datetime: at }, moment(at)), text)));
  const news = JSON.stringify([role?.token, job?.progress]);
  // The host tells of a run a moment after the cluster does.
  const period = page.runs.some((run) => run.outcome === "running" && !(run.id && page.open)) ? FOLLOW_EVERY_MS : RUNS_EVERY_MS;
  if (!page.isAsking && (news !== page.news || Date.now() - page.askedAt > period)) askRuns(page, news, job);
}

function facts(role) {
  const job = role?.job;
  const progress = job?.progress ?? {};
  const time = (at) => at && fullTime(at);
  return [
    ["Owner", role && (role.owner ?? (role.stale ? "unknown" : "nobody"))],
    ["Published", role?.published],
    ["Schedule", job?.schedule],
    ["Running for", runningFor(job)],
    ["Paused since", time(progress.paused_ms)],
    ["Run requested", time(progress.requested_ms)],
    ["Next attempt", time(progress.retry?.at_ms)],
    ["Next run", time(job?.next_run)],
    ["Last result", job && lastResult(job)],
    ["Last success", time(progress.succeeded_ms)],
    ["May not have run", progress.gap && `from ${time(progress.gap.from_ms)} to ${time(progress.gap.until_ms)}`],
    ["Runs known since", time(job?.known_since)],
    ["Candidates", role?.candidates.join(", ")],
  ];
}

async function askRuns(asking, news, job) {
  Object.assign(asking, { isAsking: true, news });
  const path = jobPath(asking.name);
  const parts = job?.schedule ? ["/explain", "", "/runs"] : ["/explain"];
  const [story, role, kept] = await Promise.all(parts.map((part) => get(path + part).catch(() => null)));
  if (story) asking.story = story.story;
  if (role) {
    // A run whose host is gone, or keeps no output, has at least its result.
    const runs = [kept?.running ?? [], kept?.runs ?? []].flat();
    const others = (role.job?.results ?? []).filter((result) => !runs.some((run) => run.slot_ms === result.slot_ms));
    asking.runs = runs.map((run) => ({ ...run, duration_ms: Math.max(0, run.ended_ms - run.started_ms) }))
      .concat(others.map((result) => ({ ...result, started_ms: result.started_ms ?? result.slot_ms })))
      .sort((one, other) => other.started_ms - one.started_ms).slice(0, ROWS_MAX);
    const missing = kept ? [...kept.down.map((name) => `${name} is down`), ...kept.silent.map((name) => `${name} does not answer`)] : ["the hosts could not be asked"];
    asking.unheard = missing.length ? `Runs and their output may be missing: ${missing.join(", ")}.` : "";
  }
  Object.assign(asking, { isAsking: false, askedAt: Date.now() });
  drawPage(roles);
}

const hasSucceeded = (run) => run.outcome === "exited" && run.exit_code === 0;

function resultOf(run) {
  const result = hasSucceeded(run) ? "ok" : run.outcome === "exited" ? `exit ${run.exit_code}` : run.outcome.replaceAll("_", " ");
  const notes = [run.success_code && `exit ${run.success_code}`, run.outcome === "killed" && "work in the background", run.manual && "manual", run.attempt > 1 && `attempt ${run.attempt}`].filter(Boolean);
  return result + (notes.length ? ` (${notes.join(", ")})` : "");
}

const runTone = (run) => (hasSucceeded(run) ? "alive" : ["stopped", "running"].includes(run.outcome) ? "soft" : "gone");

function drawRuns(job) {
  const { runs } = page;
  $("unheard").textContent = page.unheard;
  fill("runs", runs, () => !runs.length ? [node("tr", {}, node("td", { colspan: 5, class: "soft" }, "No run has ended yet."))] : runs.map((run) =>
    node("tr", {},
      node("td", { title: fullTime(run.started_ms) }, moment(run.started_ms)),
      node("td", { class: `wrap ${runTone(run)}` }, resultOf(run)),
      node("td", {}, run.duration_ms === null ? "–" : took(run.duration_ms)),
      node("td", {}, run.id ? node("button", { onclick: () => showOutput(run) }, run.outcome === "running" ? "Follow" : "Show") : "–"),
      node("td", {}, run.member ?? "–"))));
  $("chart").hidden = !runs.length;
  if (runs.length) drawChart(runs, job);
}

// Each run stands where it started, and is as high as it took long.
function drawChart(runs, job) {
  const now = Math.max(memberNow(), runs[0].started_ms);
  const length = Math.max(10000, (now - runs.at(-1).started_ms) * 1.02);
  const place = (time) => Math.min(100, Math.max(0, 100 - (100 * (now - time)) / length));
  const longest = Math.max(1, ...runs.map((run) => run.duration_ms));
  const { gap, paused_ms: paused } = job?.progress ?? {};
  const idle = [gap && ["unknown", gap.from_ms, gap.until_ms], paused && ["paused", paused, now]];
  const spans = idle.filter(Boolean).map(([text, from, to]) =>
    node("div", { class: "turn unsure", style: `left:${place(from)}%;right:${100 - place(to)}%` }, node("span", {}, text)));
  const bars = runs.map((run) => node("div", {
    class: `run ${runTone(run)}`,
    style: `left:min(${place(run.started_ms)}%,100% - 6px);width:${(100 * run.duration_ms) / length}%;height:${(80 * run.duration_ms) / longest}%`,
    title: `${fullTime(run.started_ms)}: ${resultOf(run)}`,
    onclick: () => run.id && showOutput(run),
  }));
  const ticks = [1, 0.75, 0.5, 0.25].map((share) => node("span", {}, moment(now - share * length)));
  $("chart").replaceChildren(
    node("div", { class: "plot" }, ...spans, ...bars, node("span", { class: "soft" }, `longest: ${took(longest)}`)),
    node("div", { class: "axis soft" }, ...ticks));
}

// The secret goes in a header that no other site can make the browser send.
async function post(path, body) {
  const secret = $("secret").value.trim();
  if (!secret) {
    $("secret").focus();
    throw new Error("Enter the member's secret first. Without --http-secret, a member refuses commands from a browser.");
  }
  const headers = { "Content-Type": "application/json", Authorization: `Bearer ${secret}` };
  const answer = await fetch(BASE + path, { method: "POST", headers, body: JSON.stringify(body), signal: AbortSignal.timeout(30000) });
  const content = await answer.json();
  if (!answer.ok) throw new Error(`Refused: ${content.detail}.`);
  return content;
}

async function act(action) {
  const asking = page;
  $("done").textContent = "Asking the cluster…";
  // The page may lag, and a stop must not hit a run that it has not shown.
  const body = action === "stop" ? { slot_ms: page.open.slot_ms } : {};
  const said = await post(`${jobPath(page.name)}/${action}`, body).then(() => DONE[action], (error) => error.message);
  if (page === asking) $("done").textContent = said;
}

// Shows a run's output, and follows it until the run ends or the reader chooses another.
async function showOutput(run) {
  const [asking, choice, box] = [page, {}, $("output")];
  const isChosen = () => page === asking && page.choice === choice;
  page.choice = choice;
  for (let isFirst = true, text = ""; isChosen(); isFirst = false) {
    const kept = await post(`${jobPath(page.name)}/output`, { member: run.member, id: run.id }).catch((error) => ({ error }));
    if (!isChosen()) return;
    const isGoing = kept.run?.outcome === "running";
    const nothing = isGoing ? "[It has printed nothing yet.]" : "[It printed nothing.]";
    text = kept.error ? `${text}[${kept.error.message}]` : (kept.truncated ? "[The beginning is left out.]\n" : "") + (kept.output || nothing);
    // A reader who has scrolled up stays there.
    const isAtEnd = isFirst || box.scrollHeight - box.scrollTop - box.clientHeight < 4;
    $("output-title").textContent = `Output of ${fullTime(run.started_ms)} on ${run.member}${isGoing ? ", still running" : ""}`;
    if (box.textContent !== text) box.textContent = text;
    $("printed").hidden = false;
    if (isAtEnd) box.scrollTop = box.scrollHeight;
    if (isFirst) $("printed").scrollIntoView({ block: "nearest" });
    if (!isGoing) return;
    await new Promise((resolve) => setTimeout(resolve, FOLLOW_EVERY_MS));
  }
}

for (const action of Object.keys(DONE)) $(action).addEventListener("click", () => act(action));
