// Follows the member, and draws the verdict, the services, the members and the events.

// How often the member is asked when nothing happens: silences and loss change without an event.
const QUIET_MS = 2000;
// Lines kept of what happened.
const LINES_MAX = 300;
// A program may mount the API below any path.
const BASE = location.origin + location.pathname.replace(/\/$/, "");
// How long a death stays listed, and its cross stays in the ring.
const RECENT_MS = 3600000;
// How long a place in the ring waits for its member's restart, before a new member may take it.
const RESERVED_MS = 60000;
// Up to this many members there is room for arrows and level names in the ring, and for names at all.
const ARROWS_MAX = 40;
const NAMES_MAX = 128;
// Up to this size, every member sends heartbeats to every other.
const ALL_HEARD_MAX = 32;
// How many quiet members the headline names.
const NAMED_MAX = 5;
// How many lines of a member's story are shown.
const STORY_LINES_MAX = 8;
// Smallest mark of a member that needs attention, however many there are.
const DOUBT_SIZE = 7;
const SERVICE_TONES = { serving: "alive", degraded: "doubt", down: "gone" };
// Steps of the protocol. Another event says what each one means for the cluster.
const UNLISTED = ["joined", "lease_started", "lease_ended", "role_acquired", "role_lost", "final_check_started"];

let view = null;
let roles = { roles: [], stale: true };
let services = [];
// The name of a member or a service.
let chosen = null;
// The places of the ring, each with a member's name and the time when it was last listed.
let slots = [];
const deaths = new Map();
// What `gms why` says of it.
let story = null;

async function get(path) {
  const answer = await fetch(BASE + path, { signal: AbortSignal.timeout(5000) });
  if (!answer.ok) throw new Error(`${path} answered ${answer.status}`);
  return answer.json();
}

// One request at a time; what happens meanwhile causes one more.
let asking = false;
let again = false;
let timer = 0;
async function refresh() {
  if (asking) {
    again = true;
    return;
  }
  asking = true;
  clearTimeout(timer);
  try {
    const answers = await Promise.all(["/v1/view?follows=false&held=true", "/v1/roles", "/v1/timeline", "/v1/status"].map(get));
    takeView(answers[0]);
    roles = answers[1];
    takeTimeline(answers[2]);
    draw();
    showHealth(answers[3]);
    await askWhy();
  } catch (error) {
    const outdated = (role) => ({ ...role, stale: true, job: null, owner: null, last_owner: role.owner ?? role.last_owner });
    roles = { roles: roles.roles.map(outdated), stale: true };
    story = null;
    if (view) {
      view.stale = true;
      for (const member of view.members) member.status = "unknown";
      draw();
    }
    drawServices(services.map((row) => ({ ...row, state: "stale" })));
    judge("gone", "This member does not answer.", `Look at its log, or open this page at another member. (${error.message})`);
  }
  asking = false;
  timer = setTimeout(refresh, again ? 0 : QUIET_MS);
  again = false;
}

async function askWhy() {
  story = chosen === null ? null : await get(`/v1/explain/${encodeURIComponent(chosen)}`).catch(() => null);
  drawChosen();
}

function takeView(next) {
  const before = view?.members ?? [];
  view = next;
  for (const member of view.members.filter(({ status }) => status === "alive")) {
    if (member.quiet) member.status = "quiet";
    else if (member.service !== "serving") member.status = member.service;
    else if (hasService(member, "failing") && !hasService(member, "serving")) member.status = "failing";
  }
  if (view.stale) distrust(view.members.filter((member) => member.name !== view.me));
  // A joining member has no list, and a new cluster has half of one. The others may well be alive.
  if (!view.members.length || view.state === "resting") {
    const listed = new Set(view.members.map((member) => member.name));
    view.members.push(...before.filter(({ name }) => !listed.has(name)).map((member) => ({ ...member, status: "unknown" })));
  }
  assignSlots();
}

// A death or a restart moves no mark. The arrows show the true order.
function assignSlots() {
  const now = Date.now();
  const unplaced = new Set(view.members.map((member) => member.name));
  for (const slot of slots) if (unplaced.delete(slot.name)) slot.listedAt = now;
  // A replica does not return under its name, so crosses would soon fill the ring.
  const [reserved, kept] = view.voters ? [0, RESERVED_MS] : [RESERVED_MS, RECENT_MS];
  for (const name of unplaced) {
    const vacant = slots.findIndex((slot) => now - slot.listedAt > reserved);
    slots[vacant < 0 ? slots.length : vacant] = { name, listedAt: now };
  }
  slots = slots.filter((slot) => now - slot.listedAt < kept);
}

// A member without a majority knows only how long each peer has been silent.
// `gms members` and `gms top` have the same rule, in `as_heard`.
function distrust(members) {
  for (const member of members) {
    // Polled members are silent for 0.6 member timeouts even when all is well.
    if (member.quiet || member.silent_for_ms > view.timing.member_timeout_ms * 0.65) member.status = "quiet";
    else if (!member.silent_for_ms && view.members.length > ALL_HEARD_MAX) member.status = "unknown";
  }
}

// Nobody times the silence of a held member, or of one that only the voters hear.
const isTimed = (member) => member.silent_for_ms > 0 || !["quiet", "unknown"].includes(member.status);
function statusText(member) {
  if (member.status === "quiet" && member.bad_link) return "bad link";
  return member.status === "alive" && member.drains ? "draining" : member.status;
}
// Named services travel in reserved tags, and have their own column.
const tagsOf = (member) => Object.entries(member.tags).filter(([key]) => !/^gms\.services(\.|$)/.test(key)).map((tag) => tag.join("="));
const servicesOf = (member) => member.services ?? [];
const hasService = (member, wanted) => servicesOf(member).some(({ state }) => state === wanted);
const serviceText = ({ name, state }) => (state === "serving" ? name : `${name} (${state})`);
const isTroubled = ({ state }) => ["failing", "quiet"].includes(state);
const serviceMark = (service) => node("span", { class: `tag ${isTroubled(service) ? "doubt" : ""}`, title: service.addr }, serviceText(service));
const needsAttention = (member) => member.status !== "alive" || servicesOf(member).some(isTroubled);
function toneOf(member) {
  if (member.status === "alive") return hasService(member, "failing") ? "doubt" : "alive";
  return ["unknown", "unchecked", "draining", "leaving"].includes(member.status) ? "soft" : "doubt";
}

const adviceOf = ({ details, next }) => [...details, `Next: ${next}.`].join(" ");

const causeLine = (cause) => node("li", {}, node("span", { class: "doubt" }, cause.summary), node("span", { class: "soft" }, ` ${adviceOf(cause)}`));

function judge(tone, verdict, advice, lines = []) {
  const text = lines.map((line) => line.textContent).join("");
  if ($("problems").textContent !== text) $("problems").replaceChildren(...lines);
  $("verdict").className = tone;
  // A live region speaks whenever it is set, so it is set only when it says something new.
  if ($("verdict").textContent !== verdict) $("verdict").textContent = verdict;
  $("advice").textContent = advice;
}

// Adds the quiet members, if the headline is about something else.
function withQuiet(headline, quiet) {
  const words = headline.split(/[,.:;]?(?: |$)/);
  const named = quiet.slice(0, NAMED_MAX);
  if (named.every((name) => words.includes(name))) return headline;
  const more = quiet.length > NAMED_MAX ? ` and ${quiet.length - NAMED_MAX} more` : "";
  return `${headline} ${named.join(", ")}${more} ${quiet.length === 1 ? "is" : "are"} quiet.`;
}

function drawServices(rows) {
  services = rows;
  $("serving").hidden = !rows.length;
  const focused = document.activeElement?.dataset?.service;
  $("services").replaceChildren(...rows.map(({ name, state, count, hosts, out }) => node("tr", {},
    node("td", { class: "name" }, node("button", { "data-service": name, "aria-pressed": name === chosen, onclick: () => choose(name) }, name)),
    node("td", {}, node("span", { class: `pill ${SERVICE_TONES[state] ?? "soft"}` }, state)),
    node("td", {}, count),
    node("td", { class: "wrap" }, hosts),
    node("td", { class: "wrap" }, out.join("; ")))));
  if (focused) document.querySelector(`[data-service="${CSS.escape(focused)}"]`)?.focus();
}

function showHealth({ health, diagnosis: { headline, causes: [worst, ...others], notes, one_host, service_rows = [] } }) {
  drawServices(service_rows);
  const quiet = view.members.filter(({ status }) => status === "quiet").map(({ name }) => name).sort();
  if (worst) {
    const [tone, word] = { starting: ["calm", "Starting"], no_majority: ["gone", "No majority"] }[health] ?? ["doubt", "Degraded"];
    return judge(tone, withQuiet(`${word}: ${headline}`, quiet), adviceOf(worst), others.map(causeLine));
  }
  // These don't harm the cluster, so status stays healthy. But a green page would hide them.
  const hasTrouble = quiet.length || services.some(({ state }) => state === "down") || view.members.some((member) => [{ state: member.service }, ...servicesOf(member)].some(isTroubled));
  judge(hasTrouble ? "doubt" : "alive", quiet.length ? withQuiet(`${headline}.`, quiet) : `Healthy: ${headline}.`, "", [
    ...one_host.map((phrase) => `One host: ${phrase}.`),
    // These two pass by themselves.
    ...notes.map(({ kind, what, next }) => ["member_missing", "voters_changing"].includes(kind) ? what : `${what} Next: ${next}.`),
  ].map((text) => node("li", { class: "soft" }, text)));
}

function draw() {
  $("cluster").textContent = `${view.cluster} · as ${view.me} sees it`;
  document.title = `GMS ${view.cluster}`;
  drawJobs(roles);
  drawPage(roles);
  $("number").textContent = view.view || "?";
  $("count").textContent = view.stale ? "members unknown" : count(view.members.length, "member");
  drawVoters();
  drawRing();
  drawMembers();
  drawDeaths();
  drawChosen();
}

function drawVoters() {
  $("voters").hidden = !view.voters?.members.length;
  if (!view.voters) return;
  const { members, wanted, vacant, spares } = view.voters;
  const counts = [`${wanted} wanted`, vacant && `${vacant} vacant`, count(spares, "spare")].filter(Boolean);
  $("voters").textContent = `${view.stale ? "Last known voters" : "Voters"}: ${members.join(", ")} (${counts.join(", ")}).`;
}

function place(index, of, radius) {
  const angle = (2 * Math.PI * index) / of - Math.PI / 2;
  return { x: 320 + radius * Math.cos(angle), y: 280 + radius * Math.sin(angle), angle };
}

// Marks differ in shape, not only in colour.
function mark(member, x, y, r) {
  if (member.isGone) {
    return node("svg:path", { class: "cross", d: `M${x - r} ${y - r}L${x + r} ${y + r}M${x - r} ${y + r}L${x + r} ${y - r}` });
  }
  if (member.status === "suspect") {
    return node("svg:path", { class: "mark", d: `M${x} ${y - r * 1.3}L${x + r * 1.3} ${y + r}L${x - r * 1.3} ${y + r}z` });
  }
  if (member.seed) return node("svg:rect", { class: "mark", x: x - r, y: y - r, width: 2 * r, height: 2 * r, rx: r / 4 });
  return node("svg:circle", { class: "mark", cx: x, cy: y, r });
}

function drawRing() {
  const listed = new Map(view.members.map((member) => [member.name, member]));
  const ring = slots.map(({ name }) => listed.get(name) ?? { name, status: "gone", isGone: true });
  const radius = 180;
  const usual = Math.max(1.5, Math.min(11, (2 * Math.PI * radius) / ring.length / 3));
  const places = new Map(ring.map((member, index) => [member.name, place(index, ring.length, radius)]));
  const marks = ring.map((member, index) => {
    const { x, y, angle } = places.get(member.name);
    const tone = member.isGone ? "gone" : toneOf(member);
    const standsOut = tone === "doubt" || tone === "gone";
    const r = standsOut ? Math.max(usual, DOUBT_SIZE) : usual;
    const title = `${member.name}: ${[statusText(member), ...servicesOf(member).filter(isTroubled).map(serviceText)].join(", ")}`;
    const group = node("svg:g", { class: `member ${tone} ${member.status} ${member.name === chosen ? "chosen" : ""}`, onclick: () => choose(member.name) },
      node("svg:title", {}, title), mark(member, x, y, r));
    if (member.role === "coordinator") group.append(node("svg:circle", { class: "office", cx: x, cy: y, r: r * 1.4 + 4 }));
    if (ring.length <= NAMES_MAX || standsOut) group.append(label(member.name, index, ring.length, radius + r * 1.4 + 12, angle));
    return group;
  });
  const arrows = ring.length > ARROWS_MAX ? [] : view.members.filter((member) => places.has(member.watched_by));
  // Whoever needs attention is drawn last, above the others.
  marks.sort((one, other) => other.classList.contains("alive") - one.classList.contains("alive"));
  $("marks").replaceChildren(...marks);
  $("watches").replaceChildren(...arrows.map((member) => arrow(places.get(member.watched_by), places.get(member.name), member, usual)));
}

// Names stand level while there is room, and along the radius beyond that.
function label(name, index, of, radius, angle) {
  const { x, y } = place(index, of, radius);
  const isLeft = Math.cos(angle) < -0.001;
  // Names of one cluster tend to differ at their ends.
  const short = name.length > 12 ? `${name.slice(0, 5)}…${name.slice(-6)}` : name;
  const attributes = { x, y: y + 4, "text-anchor": Math.abs(Math.cos(angle)) < 0.1 ? "middle" : isLeft ? "end" : "start" };
  if (of > ARROWS_MAX) {
    const turn = (angle * 180) / Math.PI + (isLeft ? 180 : 0);
    Object.assign(attributes, { y, "text-anchor": isLeft ? "end" : "start", "dominant-baseline": "middle",
      transform: `rotate(${turn} ${x} ${y})`, style: `font-size:${Math.min(15, Math.max(11, 1300 / of))}px` });
  }
  return node("svg:text", attributes, short);
}

function arrow(from, to, member, r) {
  // Shortened, so that the point touches the mark and not its centre.
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [((to.x - from.x) / length) * (r + 6), ((to.y - from.y) / length) * (r + 6)];
  return node("svg:path", { class: `watch ${toneOf(member) === "doubt" ? "doubt" : ""}`,
    d: `M${from.x + dx} ${from.y + dy}L${to.x - dx} ${to.y - dy}` });
}

function drawMembers() {
  const wanted = $("filter").value.trim().toLowerCase();
  const text = (member) => [member.name, member.addr, member.seed && "voter", view.voters ? "" : member.seed, member.status, statusText(member), ...servicesOf(member).map(serviceText), ...tagsOf(member)].join(" ").toLowerCase();
  const rows = view.members.filter((member) => text(member).includes(wanted));
  // Whoever needs attention comes first.
  rows.sort((one, other) => needsAttention(other) - needsAttention(one));
  const hasServices = view.members.some((member) => servicesOf(member).length);
  $("services-heading").hidden = !hasServices;
  const focused = document.activeElement?.dataset?.member;
  $("members").replaceChildren(...rows.slice(0, ROWS_MAX).map((member) =>
    node("tr", {},
      node("td", {}, node("button", { "data-member": member.name, "aria-pressed": member.name === chosen, onclick: () => choose(member.name) }, member.name)),
      node("td", { class: toneOf(member) }, statusText(member)),
      hasServices ? node("td", { class: "wrap" }, ...servicesOf(member).map(serviceMark)) : null,
      node("td", { class: "wrap" }, ...tagsOf(member).map((tag) => node("span", { class: "tag", title: tag }, tag))),
      node("td", {}, member.addr),
      ...[isTimed(member) ? ms(member.silent_for_ms) : "", member.rtt_us === null ? "" : `${(member.rtt_us / 1000).toFixed(1)} ms`, `${percent(member.loss_in)} / ${percent(member.loss_out)}`]
        .map((value) => node("td", { class: "number" }, value)))));
  if (focused) document.querySelector(`[data-member="${CSS.escape(focused)}"]`)?.focus();
  const doubt = view.members.length ? "This is the last known list." : "The members are unknown until this member has joined.";
  $("more").textContent = [view.stale && doubt, rows.length > ROWS_MAX && `${rows.length - ROWS_MAX} more: use the filter.`].filter(Boolean).join(" ");
}

function causeOf({ verdict, checker, silent_for_ms: silence }) {
  return `${verdict === "gone" ? "Its process ended" : `No answer for ${ms(silence)}`}. Checked by ${checker}.`;
}

// Takes a view from the history or the events, which overlap.
function noteDeaths({ token, at, crashed, joined, removals = [], expulsions = [], gone = [] }) {
  const note = (name, cause, detail) => deaths.set(`${token} ${name}`, { name, at, cause, detail });
  for (const name of gone) if (!joined.includes(name)) note(name, "Unknown. It failed or left while this member was out of contact.");
  for (const name of crashed) note(name, "It crashed or stopped answering.");
  for (const { member, evidence } of removals) note(member, causeOf(evidence), evidence.sentence);
  for (const { member, reason } of expulsions) note(member, `An operator removed it: ${reason}`);
}

function drawDeaths() {
  for (const [key, { at }] of deaths) if (memberNow() - Date.parse(at) > RECENT_MS) deaths.delete(key);
  // A member that is only held for followers is not back.
  const listed = new Set(view.members.filter(isTimed).map((member) => member.name));
  const rows = [...deaths.values()].sort((one, other) => other.at.localeCompare(one.at)).slice(0, ROWS_MAX);
  $("dead").hidden = !rows.length;
  $("deaths").replaceChildren(...rows.map(({ name, at, cause, detail }) => node("tr", {},
    node("td", {}, node("button", { class: listed.has(name) ? "soft" : "gone", onclick: () => choose(name) }, name)),
    node("td", {}, node("time", { datetime: at }, clock(at))),
    node("td", { class: "wrap", title: detail }, cause + (listed.has(name) && !view.stale ? " It is back." : "")))));
}

function choose(name) {
  chosen = chosen === name ? null : name;
  draw();
  refresh();
}

// The last lines of a story, with the absences among them.
function storyNodes({ summary, story: lines, absences = [], advice }) {
  const news = lines.filter(({ routine }) => !routine);
  const timeline = [...news, ...absences].sort((one, other) => Date.parse(one.at) - Date.parse(other.at));
  const items = timeline.slice(-STORY_LINES_MAX).map(({ at, text }) => node("li", {}, node("time", { datetime: at }, clock(at)), text));
  return [node("p", { class: "name" }, summary), node("ol", {}, ...items), ...advice.map((text) => node("p", { class: "soft" }, text))];
}

function drawChosen() {
  const member = view.members.find((one) => one.name === chosen);
  const facts = member ? { Name: member.name, Id: member.id, "Joined in view": member.joined_in_view,
    Coordinator: member.role === "coordinator" ? "yes" : "no", Voter: member.seed ? "yes" : "no",
    ...(member.seed && !view.voters && { "Votes as": member.seed }),
    "Watched by": member.watched_by ?? "nobody",
    ...(member.services && { Services: member.services.map(serviceText).join(", ") }),
    Tags: tagsOf(member).join(", ") || "none" } : {};
  const told = story?.member === chosen ? story : null;
  const text = JSON.stringify([facts, told]);
  if ($("chosen").dataset.shown === text) return;
  $("chosen").dataset.shown = text;
  const nodes = [...(told ? storyNodes(told) : []), node("dl", {}, ...Object.entries(facts).flatMap(([key, value]) => [node("dt", {}, key), node("dd", {}, String(value))]))];
  const isService = !member && services.some(({ name }) => name === chosen);
  $("chosen").replaceChildren(...(isService ? [] : nodes));
  $("chosen-service").replaceChildren(...(isService ? nodes : []));
}

function happened(event) {
  if (UNLISTED.includes(event.event) || event.routine) return;
  if (event.event === "view_installed") {
    noteDeaths(event);
    // `rejoined` has told this member's own return, whose view lists everybody as joined.
    const isReturn = event.gone?.length === 1 && event.gone[0] === view?.me;
    const hows = isReturn ? ["left", "crashed", "expelled"] : ["joined", "left", "crashed", "expelled", "gone"];
    const hasMembers = hows.some((how) => event[how]?.length);
    const hasJobs = event.jobs?.some((job) => !["run_started", "run_succeeded"].includes(job.change) && !isCrontab(job));
    const hasChecks = event.retagged?.some((change) => "check_passes" in change || "services" in change);
    const hasDrains = event.drained?.length || event.undrained?.length;
    // Each run and each lock takes two views or more, which would push out all other events.
    if (!hasMembers && !hasJobs && !hasChecks && !hasDrains) return;
  }
  $("events").prepend(node("li", { title: event.evidence?.sentence }, node("time", { datetime: event.at }, clock(event.at)), event.text ?? event.event.replaceAll("_", " ")));
  if ($("events").childElementCount > LINES_MAX) $("events").lastElementChild.remove();
}

// The browser's EventSource can't ask for past events, so the stream is read by hand.
async function follow() {
  let last = "0";
  for (;;) {
    try {
      const answer = await fetch(BASE + "/v1/events?quiet=true&follows=false", { headers: { "Last-Event-ID": last } });
      if (!answer.ok) throw new Error(`/v1/events answered ${answer.status}`);
      // The history reaches further back than the events, and may outlive a restart.
      get("/v1/history").then(({ views }) => views.forEach(noteDeaths)).then(refresh, console.warn);
      const reader = answer.body.pipeThrough(new TextDecoderStream()).getReader();
      let rest = "";
      for (;;) {
        const { value, done } = await reader.read();
        if (done) break;
        const parts = (rest + value).split("\n\n");
        rest = parts.pop();
        for (const part of parts) {
          last = /^id: ?(.*)$/m.exec(part)?.[1] ?? last;
          const data = /^data: ?(.*)$/m.exec(part)?.[1];
          if (data) happened(JSON.parse(data));
        }
        refresh();
      }
    } catch (error) {
      console.warn(error);
    }
    refresh();
    await new Promise((wake) => setTimeout(wake, QUIET_MS));
  }
}

$("filter").addEventListener("input", () => view && drawMembers());
$("window").addEventListener("change", () => drawJobs(roles));
addEventListener("hashchange", () => openPage(roles));
openPage(roles);
refresh();
follow();
