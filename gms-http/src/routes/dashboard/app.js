// Follows the member, and draws the verdict, the members and the events.

// How often the member is asked when nothing happens: silences and loss change without an event.
const QUIET_MS = 2000;
// Lines kept of what happened.
const LINES_MAX = 300;
// A program may mount the API below any path.
const BASE = location.origin + location.pathname.replace(/\/$/, "");
// How long a member that has left stays in the ring, as a cross.
const GONE_MS = 15000;
// Up to this many members there is room for arrows and level names in the ring, and for names at all.
const ARROWS_MAX = 40;
const NAMES_MAX = 128;
// Smallest mark of a member that needs attention, however many there are.
const DOUBT_SIZE = 7;
// Jobs with one host that the verdict names.
const LONELY_SHOWN = 10;

let view = null;
let roles = { roles: [], stale: true };
let chosen = null;
let gone = new Map();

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
    const answers = await Promise.all(["/v1/view", "/v1/roles", "/v1/timeline", "/v1/status"].map(get));
    [view, roles] = answers;
    takeTimeline(answers[2]);
    if (view.stale) distrust(view.members.filter((member) => member.name !== view.me));
    draw();
    showHealth(answers[3]);
  } catch (error) {
    const outdated = (role) => ({ ...role, stale: true, job: null, owner: null, last_owner: role.owner ?? role.last_owner });
    roles = { roles: roles.roles.map(outdated), stale: true };
    if (view) {
      distrust(view.members);
      draw();
    }
    judge("gone", "This member does not answer.", `Look at its log, or open this page at another member. (${error.message})`);
  }
  asking = false;
  timer = setTimeout(refresh, again ? 0 : QUIET_MS);
  again = false;
}

// A member that is cut off can't judge others. It knows only how long they have been silent.
// Distant members are silent for 0.6 member timeouts even when all is well.
function distrust(members) {
  for (const member of members) {
    member.status = member.silent_for_ms > view.timing.member_timeout_ms * 0.65 ? "silent" : "unknown";
  }
}

const toneOf = (member) => ({ alive: "alive", unknown: "soft" })[member.status] ?? "doubt";

function judge(tone, verdict, advice, others = []) {
  const lines = others.slice(0, ROWS_MAX).map(({ what, next }) => node("li", {}, node("span", { class: "doubt" }, what), node("span", { class: "soft" }, ` Next: ${next}.`)));
  const text = lines.map((line) => line.textContent).join("");
  if ($("problems").textContent !== text) $("problems").replaceChildren(...lines);
  $("verdict").className = tone;
  // A live region speaks whenever it is set, so it is set only when it says something new.
  if ($("verdict").textContent !== verdict) $("verdict").textContent = verdict;
  $("advice").textContent = advice;
}

function showHealth({ health, problems: [worst, ...others], notes, members, quorum, one_host }) {
  if (worst) {
    const [tone, word] = { starting: ["calm", "Starting"], no_majority: ["gone", "No majority"] }[health] ?? ["doubt", "Degraded"];
    return judge(tone, `${word}: ${worst.what}`, `Next: ${worst.next}.`, others);
  }
  const lonely = quorum.may_lose > 0 ? Object.keys(one_host) : [];
  const named = lonely.slice(0, LONELY_SHOWN).join(", ") + (lonely.length > LONELY_SHOWN ? " and more" : "");
  judge("alive", `Healthy. ${count(members, "member")}.`, [
    quorum.may_lose > 0 ? `${count(quorum.may_lose, "host")} may fail.` : "No seed may fail.",
    ...(lonely.length ? [`With only one host: ${named}.`] : []),
    ...notes.map(({ what, next }) => `${what} To change that, ${next}.`),
  ].join(" "));
}

function draw() {
  const now = Date.now();
  gone = new Map([...gone].filter(([, left]) => now - left.at < GONE_MS));
  $("cluster").textContent = `${view.cluster} · as ${view.me} sees it`;
  document.title = `GMS ${view.cluster}`;
  drawJobs(roles);
  drawPage(roles);
  $("number").textContent = view.view;
  $("count").textContent = count(view.members.length, "member");
  drawRing();
  drawMembers();
  drawChosen();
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
  const ring = view.members.concat([...gone.values()].map((left) => ({ ...left, isGone: true })));
  const radius = ring.length > ARROWS_MAX ? 190 : 205;
  const usual = Math.max(1.5, Math.min(11, (2 * Math.PI * radius) / ring.length / 3));
  const places = new Map(ring.map((member, index) => [member.name, place(index, ring.length, radius)]));
  const marks = ring.map((member, index) => {
    const { x, y, angle } = places.get(member.name);
    const tone = member.isGone ? "gone" : toneOf(member);
    const standsOut = tone === "doubt" || tone === "gone";
    const r = standsOut ? Math.max(usual, DOUBT_SIZE) : usual;
    const title = `${member.name}: ${member.isGone ? member.how : member.status}`;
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
  const short = name.length > 18 ? `${name.slice(0, 17)}…` : name;
  const attributes = { x, y: y + 4, "text-anchor": Math.abs(Math.cos(angle)) < 0.1 ? "middle" : isLeft ? "end" : "start" };
  if (of > ARROWS_MAX) {
    const turn = (angle * 180) / Math.PI + (isLeft ? 180 : 0);
    Object.assign(attributes, { y, "text-anchor": isLeft ? "end" : "start", "dominant-baseline": "middle",
      transform: `rotate(${turn} ${x} ${y})`, style: `font-size:${Math.max(9, Math.min(12, 1150 / of))}px` });
  }
  return node("svg:text", attributes, short);
}

function arrow(from, to, member, r) {
  // Shortened, so that the point touches the mark and not its centre.
  const length = Math.hypot(to.x - from.x, to.y - from.y) || 1;
  const [dx, dy] = [((to.x - from.x) / length) * (r + 6), ((to.y - from.y) / length) * (r + 6)];
  return node("svg:path", { class: `watch ${member.status === "alive" ? "" : "doubt"}`,
    d: `M${from.x + dx} ${from.y + dy}L${to.x - dx} ${to.y - dy}` });
}

function drawMembers() {
  const wanted = $("filter").value.trim().toLowerCase();
  const text = (member) => [member.name, member.addr, member.seed, member.status, ...Object.entries(member.tags).map((tag) => tag.join("="))].join(" ").toLowerCase();
  const rows = view.members.filter((member) => text(member).includes(wanted));
  // Whoever needs attention comes first.
  rows.sort((one, other) => (one.status === "alive") - (other.status === "alive"));
  const focused = document.activeElement?.dataset?.member;
  $("members").replaceChildren(...rows.slice(0, ROWS_MAX).map((member) =>
    node("tr", {},
      node("td", {}, node("button", { "data-member": member.name, "aria-pressed": member.name === chosen, onclick: () => choose(member.name) }, member.name)),
      node("td", { class: toneOf(member) }, member.status === "alive" && member.drains ? "draining" : member.status),
      ...[member.role, member.addr, member.seed ?? "", member.watched_by ?? ""].map((value) => node("td", {}, value)),
      ...[ms(member.silent_for_ms), member.rtt_us === null ? "" : `${member.rtt_us} µs`, `${percent(member.loss_in)} / ${percent(member.loss_out)}`]
        .map((value) => node("td", { class: "number" }, value)))));
  if (focused) document.querySelector(`[data-member="${CSS.escape(focused)}"]`)?.focus();
  $("more").textContent = rows.length > ROWS_MAX ? `${rows.length - ROWS_MAX} more: use the filter.` : "";
}

function choose(name) {
  chosen = chosen === name ? null : name;
  draw();
}

function drawChosen() {
  const member = view.members.find((one) => one.name === chosen);
  const facts = member ? { Name: member.name, Id: member.id, "Joined in view": member.joined_in_view,
    Tags: Object.entries(member.tags).map((tag) => tag.join("=")).join(", ") || "none" } : {};
  const text = JSON.stringify(facts);
  if ($("chosen").dataset.shown === text) return;
  $("chosen").dataset.shown = text;
  $("chosen").replaceChildren(node("dl", {}, ...Object.entries(facts).flatMap(([key, value]) => [node("dt", {}, key), node("dd", {}, String(value))])));
}

function happened(event) {
  const parts = ["joined", "left", "crashed", "expelled", "gone"].filter((how) => event[how]?.length).map((how) => `${how}: ${event[how].join(", ")}`);
  const jobs = (event.jobs ?? []).filter((job) => !["run_started", "run_succeeded"].includes(job.change) && !isCrontab(job));
  // Each run and each lock takes two views or more, which would push out all other events.
  if (event.event === "view_installed" && !jobs.length && !parts.length) return;
  const line = node("li", {}, node("time", { datetime: event.at }, clock(event.at)), event.text ?? event.event.replaceAll("_", " "));
  $("events").prepend(line);
  if ($("events").childElementCount > LINES_MAX) $("events").lastElementChild.remove();
  if (event.event !== "view_installed") return;
  parts.push(...jobs.slice(0, MOVES_SHOWN).map((job) => job.text));
  if (jobs.length > MOVES_SHOWN) parts.push(`${jobs.length - MOVES_SHOWN} more about jobs`);
  $("views").prepend(node("tr", {}, node("td", { class: "number" }, String(event.view)), node("td", {}, clock(event.at)),
    node("td", { class: "wrap" }, parts.join("; "))));
  if ($("views").childElementCount > LINES_MAX) $("views").lastElementChild.remove();
  for (const how of ["left", "crashed", "expelled"]) {
    for (const name of event[how]) gone.set(name, { name, how, at: Date.parse(event.at) });
  }
  event.joined.forEach((name) => gone.delete(name));
}

// The browser's EventSource can't ask for past events, so the stream is read by hand.
async function follow() {
  let last = "0";
  for (;;) {
    try {
      const answer = await fetch(BASE + "/v1/events", { headers: { "Last-Event-ID": last } });
      if (!answer.ok) throw new Error(`/v1/events answered ${answer.status}`);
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
    await new Promise((wake) => setTimeout(wake, QUIET_MS));
  }
}

$("filter").addEventListener("input", () => view && drawMembers());
$("window").addEventListener("change", () => drawJobs(roles));
addEventListener("hashchange", () => openPage(roles));
openPage(roles);
refresh();
follow();
