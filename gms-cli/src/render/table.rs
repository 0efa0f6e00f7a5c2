//! Formats a member's answers as tables: members, seeds, keys, certificates and versions.
//!
//! *Voters* count towards a majority. They are either fixed addresses (*seeds*), or chosen automatically
//! among *replicas*, whose non-voters are *spares*.

use std::io::IsTerminal as _;

use gms_api::internal::is_personal_seat;
use gms_api::{Certificates, Keys, Member, MemberStatus, Seeds, Service, State, Tags, View, Voters};
use gms_core::member::{RESULT_TAGS, is_services_tag};
use unicode_width::UnicodeWidthStr as _;

use super::{Paint, Tone};

/// Up to this size, every member sends heartbeats to every other.
const ALL_HEARD_MAX: usize = 32;

const HEADINGS: [&str; 12] = [
    "NAME",
    "STATUS",
    "DUTY",
    "ADDRESS",
    "VOTER",
    "JOINED",
    "SILENT",
    "WATCHED BY",
    "RTT",
    "LOSS IN/OUT",
    "SERVICES",
    "TAGS",
];

/// How wide the table of members may be on a terminal.
const TERMINAL_COLUMNS: usize = 100;
/// The columns that a terminal can do without, the least useful first.
const SPARE_HEADINGS: [&str; 6] = ["JOINED", "WATCHED BY", "RTT", "LOSS IN/OUT", "SILENT", "DUTY"];
/// Tags push other columns out until they have this much room.
const TAGS_COLUMNS: usize = 40;
/// Tags keep this much room, however long the names are.
const TAGS_COLUMNS_MIN: usize = 12;
/// How wide the services of a member may be on a terminal.
const SERVICES_COLUMNS_MAX: usize = 36;
/// The space between two columns.
const GAP: &str = "  ";

/// Who reads a table.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub(crate) enum Layout {
    /// A script may count the columns, so it gets all of them.
    Pipe,
    /// A person can't read lines that wrap.
    Terminal,
}

impl Layout {
    pub(crate) fn of_stdout() -> Self {
        if std::io::stdout().is_terminal() { Self::Terminal } else { Self::Pipe }
    }
}

/// The table of these members' rows. The columns of services and tags are left out where nobody has any.
pub(crate) fn members_table(members: &[Member], layout: Layout, paint: Paint) -> String {
    let tags = |member: &Member| match layout {
        Layout::Pipe => tags_text(&member.tags, "-"),
        Layout::Terminal => tags_cell(member),
    };
    let mut rows = vec![HEADINGS.map(String::from)];
    rows.extend(members.iter().map(|member| row(member, services_cell(member, layout), tags(member))));
    drop_unused(&mut rows, members);
    let lines = match layout {
        Layout::Pipe => aligned(&rows),
        Layout::Terminal => fitted(&rows, TERMINAL_COLUMNS, &SPARE_HEADINGS),
    };
    let tones = members.iter().map(member_tone);
    let rows = lines[1..].iter().zip(tones).map(|(line, tone)| paint.tone(tone, line));
    std::iter::once(paint.dim(&lines[0])).chain(rows).collect::<Vec<_>>().join("\n")
}

/// Empties the last two columns, with the services and the tags of `members`, where they would say nothing.
pub(crate) fn drop_unused<const N: usize>(rows: &mut [[String; N]], members: &[Member]) {
    // The tags and the status tell all about a service in the short form, and scripts count the columns.
    if !members.iter().flat_map(|it| it.tags.keys()).any(|key| is_services_tag(key)) {
        rows.iter_mut().for_each(|row| row[N - 2].clear());
    }
    if rows[1..].iter().all(|row| row[N - 1] == "-") {
        rows.iter_mut().for_each(|row| row[N - 1].clear());
    }
}

/// A line for each row, with each column as wide as its widest cell. An empty column takes no room.
pub(crate) fn aligned<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let widths = widths(rows);
    let line = |row: &[String; N]| padded(row.iter().cloned().zip(widths).filter(|(_, width)| *width > 0));
    rows.iter().map(line).collect()
}

/// Like [`aligned`], but for a screen of `width` columns. The first row has the headings, and the last
/// column has the tags.
///
/// It leaves out as many of the `spare` columns as it must, in that order, and then shortens the tags.
/// Names and addresses stay whole, because people copy them.
pub(crate) fn fitted<const N: usize>(rows: &[[String; N]], width: usize, spare: &[&str]) -> Vec<String> {
    let widths = widths(rows);
    let mut shown: Vec<usize> = (0..N - 1).filter(|n| widths[*n] > 0).collect();
    let start_of_tags = |shown: &[usize]| shown.iter().map(|n| widths[*n] + GAP.len()).sum::<usize>();
    for heading in spare {
        let needed = match widths[N - 1] {
            0 => start_of_tags(&shown) - GAP.len(),
            tags => start_of_tags(&shown) + tags.min(TAGS_COLUMNS),
        };
        if needed > width {
            shown.retain(|n| rows[0][*n] != *heading);
        }
    }
    let room = width.saturating_sub(start_of_tags(&shown)).max(TAGS_COLUMNS_MIN);
    let line = |row: &[String; N]| {
        let cells = shown.iter().map(|n| (row[*n].clone(), widths[*n]));
        padded(cells.chain([(shortened(&row[N - 1], room), 0)]))
    };
    rows.iter().map(line).collect()
}

fn widths<const N: usize>(rows: &[[String; N]]) -> [usize; N] {
    std::array::from_fn(|n| rows.iter().map(|row| row[n].width()).max().unwrap_or(0))
}

/// Joins cells, each of which comes with the width of its column.
fn padded(cells: impl Iterator<Item = (String, usize)>) -> String {
    let cells = cells.map(|(cell, width)| {
        let padding = " ".repeat(width.saturating_sub(cell.width()));
        cell + &padding
    });
    cells.collect::<Vec<_>>().join(GAP).trim_end().to_owned()
}

/// Cuts a text that is wider than `width`, and marks the cut.
fn shortened(text: &str, width: usize) -> String {
    if text.width() <= width {
        return text.into();
    }
    let starts = text.char_indices().map(|(end, _)| &text[..end]);
    format!("{}…", starts.take_while(|start| start.width() < width).last().unwrap_or_default())
}

/// Prepares members of `view` for a table. The dashboard's `distrust` has the same rule.
///
/// A member without a majority can't finish a check, and gives no early warning if it hears nobody.
/// It knows only how long each peer has been silent.
pub(crate) fn as_heard(view: &View, members: &[Member]) -> Vec<Member> {
    // Polled members are silent for 0.6 member timeouts even when all is well.
    let usual_ms = view.timing.member_timeout_ms.to_duration().as_millis() * 65 / 100;
    let mut members = members.to_vec();
    for peer in members.iter_mut().filter(|it| view.stale == Some(true) && it.name != view.me) {
        if peer.quiet == Some(true) || u128::from(peer.silent_for_ms) > usual_ms {
            (peer.status, peer.quiet) = (MemberStatus::Alive, Some(true));
        } else if peer.silent_for_ms == 0 && view.members.len() > ALL_HEARD_MAX {
            peer.status = MemberStatus::Unknown("unknown".into());
        }
    }
    members
}

/// The cell `STATUS`.
pub(crate) fn status_cell(member: &Member) -> String {
    if member.bad_link == Some(true) && member_status(member) == "quiet" {
        return "bad-link".into();
    }
    let is_heard = member.status == MemberStatus::Alive && member.quiet != Some(true);
    let is_leaving = is_heard && member.service == Some(Service::Leaving);
    String::from(if is_leaving { "leaving" } else { member_status(member) })
}

/// The cell `SILENT`. Nobody times the silence of a held member, or of one that only the voters hear.
pub(crate) fn silence_cell(member: &Member) -> String {
    let is_timed = member.silent_for_ms > 0 || !matches!(member_status(member), "quiet" | "unknown");
    cell(is_timed.then(|| gms_text::millis(member.silent_for_ms)))
}

pub(crate) fn member_tone(member: &Member) -> Tone {
    match member_status(member) {
        "suspect" => Tone::Bad,
        "quiet" | "failing" | "checking" => Tone::Warn,
        _ if has_failing_service(member) => Tone::Warn,
        _ => Tone::Plain,
    }
}

/// The word that `--status` selects a member by.
pub(crate) fn member_status(member: &Member) -> &str {
    match member.status {
        MemberStatus::Alive if member.quiet == Some(true) => "quiet",
        MemberStatus::Alive if member.drains => "draining",
        MemberStatus::Alive if member.service == Some(Service::Failing) => "failing",
        MemberStatus::Alive if has_failing_service(member) && !has_serving_service(member) => "failing",
        MemberStatus::Alive if member.service == Some(Service::Unchecked) => "unchecked",
        _ => member.status.as_str(),
    }
}

fn has_failing_service(member: &Member) -> bool {
    member.services.iter().any(|it| it.state == Service::Failing)
}

fn has_serving_service(member: &Member) -> bool {
    member.services.iter().any(|it| it.state == Service::Serving)
}

fn row(member: &Member, services: String, tags: String) -> [String; 12] {
    [
        member.name.clone(),
        status_cell(member),
        member.role.to_string(),
        member.addr.clone(),
        cell(member.seed.as_ref().map(|_| "yes")),
        format!("view {}", member.joined_in_view),
        silence_cell(member),
        cell(member.watched_by.as_ref()),
        cell(member.rtt_us.map(gms_text::micros)),
        format!("{:.1}% / {:.1}%", member.loss_in * 100.0, member.loss_out * 100.0),
        services,
        tags,
    ]
}

/// The cell `SERVICES`. Those that don't serve come first, so that a terminal cuts off the others.
pub(crate) fn services_cell(member: &Member, layout: Layout) -> String {
    let mut services = Vec::from_iter(&member.services);
    services.sort_by_key(|it| it.state == Service::Serving);
    let words = services.iter().map(|it| match &it.state {
        Service::Serving => it.name.clone(),
        state => format!("{}({state})", it.name),
    });
    let text = gms_text::escape(&Vec::from_iter(words).join(",")).into_owned();
    match layout {
        _ if text.is_empty() => "-".into(),
        Layout::Pipe => text,
        Layout::Terminal => shortened(&text, SERVICES_COLUMNS_MAX),
    }
}

/// The cell `TAGS` on a terminal. It omits the result of the health check, which `STATUS` shows.
pub(crate) fn tags_cell(member: &Member) -> String {
    let mut tags = member.tags.clone();
    tags.retain(|key, _| !RESULT_TAGS.contains(&key.as_str()));
    tags_text(&tags, "-")
}

/// The tags on one line, or `none`. It omits those in which named services travel.
pub(crate) fn tags_text(tags: &Tags, none: &str) -> String {
    let own = tags.iter().filter(|(key, _)| !is_services_tag(key));
    let tags: Vec<String> = own.map(|(key, value)| format!("{key}={value}")).collect();
    // Anybody may give a member tags, and some characters change what a terminal does.
    if tags.is_empty() { none.into() } else { gms_text::escape(&tags.join(" ")).into_owned() }
}

pub(super) const MEMBERS_ONLY_LINE: &str = "mode         members only\n";

/// The status in a few lines, and the table of members beneath.
pub(crate) fn view_text(view: &View, layout: Layout, paint: Paint) -> String {
    let tone = match view.state {
        State::Member => Tone::Good,
        State::Joining | State::Resting | State::Leaving => Tone::Warn,
        _ => Tone::Bad,
    };
    let (state, quorum) = (paint.tone(tone, view.state.as_str()), &view.quorum);
    let mut out = format!("cluster      {} ({})\n", view.cluster, cell(view.cluster_id.as_ref()));
    if view.members_only {
        out.push_str(MEMBERS_ONLY_LINE);
    }
    out.push_str(&format!("view         {} ({})\n", view.view, cell(view.digest.as_ref())));
    out.push_str(&format!("token        {}\n", cell(view.token)));
    out.push_str(&format!("coordinator  {}\n", cell(view.coordinator.as_ref())));
    if let Some(name) = &view.transport {
        out.push_str(&format!("transport    {name}\n"));
    }
    // A joiner has yet to learn the cluster's timeout.
    let has_joined = view.view > 0;
    if has_joined {
        out.push_str(&format!("timeout      {:?}\n", view.timing.member_timeout_ms.to_duration()));
    }
    out.push_str(&format!("asked        {}: {state}{}\n", view.me, connected(view)));
    let contact = format!(
        "{} of {} reachable, {} needed, {} may be lost",
        quorum.reachable, quorum.seeds, quorum.needed, quorum.may_lose
    );
    out.push_str(&vote_lines(view.voters.as_ref(), &contact));
    out + "\n"
        + &members_table(&as_heard(view, &view.members), layout, paint)
        + &stale_note(view.stale, paint)
}

/// The lines on the voters, and on the spares of replicas. `contact` says how many are reachable.
pub(super) fn vote_lines(voters: Option<&Voters>, contact: &str) -> String {
    let Some(Voters { wanted, members, vacant, spares, .. }) = voters else {
        return format!("voters       {contact}\n");
    };
    if members.is_empty() {
        return "voters       -\n".into();
    }
    let remark = match vacant {
        0 if members.len() == *wanted => String::new(),
        0 => format!(" ({wanted} wanted)"),
        _ => format!(" ({wanted} wanted, {vacant} vacant)"),
    };
    format!("voters       {}{remark}\nvotes        {contact}\nspares       {spares}\n", members.join(", "))
}

/// A paragraph to go beneath an answer that may be outdated; empty for others.
pub(crate) fn stale_note(stale: Option<bool>, paint: Paint) -> String {
    let note = "Stale: this member is not in contact with the cluster. Ask on another host.";
    if stale == Some(true) { format!("\n\n{}", paint.warn(note)) } else { String::new() }
}

/// What follows the member's state: the rest of its grace period, or for how long it may act.
fn connected(view: &View) -> String {
    match view.connected_for_ms {
        _ if view.rest_left_ms > 0 => format!(", {} ms left", view.rest_left_ms),
        None => String::from(", a majority by itself"),
        Some(0) => String::new(),
        Some(ms) => format!(", ready for at least {ms} ms more"),
    }
}

/// The seeds as a table, and the members that have another list.
pub(crate) fn seeds_table(seeds: &Seeds, paint: Paint) -> String {
    let rows = seeds.seeds.iter().map(|seed| {
        // A personal seat is a vote that belongs to one process, not to a fixed address.
        let is_personal = is_personal_seat(&seed.name);
        let status = match seed.member {
            _ if seed.reachable => paint.good("in contact"),
            None if is_personal => paint.warn("vacant"),
            Some(_) if is_personal => paint.bad("not in contact"),
            _ => paint.bad(&cell(seed.answer.as_ref())),
        };
        [if is_personal { "auto".into() } else { seed.name.clone() }, cell(seed.member.as_ref()), status]
    });
    let mut out = table(["SEED", &format!("{:16}", "VOTER"), "STATUS"], rows, paint);
    if !seeds.outdated.is_empty() {
        let names = seeds.outdated.join(", ");
        out.push_str(&format!("\n\nStarted with another --join: {names}. Restart them with the list above, unless you are about \
             to add them with `gms seeds add`."));
    }
    out
}

pub(crate) fn keys_table(Keys { me, keys, members, .. }: &Keys, paint: Paint) -> String {
    let rows = members.iter().map(|it| [it.name.clone(), it.addr.clone(), cell(it.key.as_ref())]);
    let table = table(["NAME", "ADDRESS", "KEY"], rows, paint);
    let note = if members.iter().any(|it| it.key.is_none()) {
        format!("\n-: {me} has heard nothing since its keys changed, or nothing under a key that it accepts")
    } else {
        String::new()
    };
    format!("{table}\n\n{me} sends with {}, and accepts {}{note}", cell(keys.first()), keys.join(", "))
}

/// The members with their certificates, and the CAs of the one that was asked.
pub(crate) fn certificates_table(
    Certificates { me, authorities, members, refusal, .. }: &Certificates,
    paint: Paint,
) -> String {
    let rows = members.iter().map(|member| {
        let shown = member.certificate.as_ref();
        [
            member.name.clone(),
            member.addr.clone(),
            cell(shown.map(|it| &it.fingerprint)),
            cell(shown.and_then(|it| it.authority.as_ref())),
            cell(shown.map(|it| &it.expires_at)),
        ]
    });
    let mut lines =
        vec![table(["NAME", "ADDRESS", "CERTIFICATE", "CA", "EXPIRES"], rows, paint), String::new()];
    for ca in authorities {
        lines.push(format!(
            "{me} trusts the CA {} ({}), which expires {}",
            ca.fingerprint, ca.subject, ca.expires_at
        ));
    }
    if let Some(why) = refusal {
        lines.push(format!("{me} refuses its changed files, and uses the previous ones: {why}"));
    }
    if members.iter().any(|it| it.certificate.is_none()) {
        lines.push(format!("-: {me} has no connection to that member; ask a voter, or the member itself"));
    }
    lines.join("\n")
}

/// The members with their builds.
pub(crate) fn versions_table(view: &View, paint: Paint) -> String {
    let rows = view.members.iter().map(|member| {
        let (oldest, newest) = (member.wire_versions.oldest, member.wire_versions.newest);
        let spoken = if oldest == newest { newest.to_string() } else { format!("{oldest} to {newest}") };
        [member.name.clone(), member.build.clone(), spoken]
    });
    let table = table(["NAME", "BUILD", "WIRE VERSIONS"], rows, paint);
    format!("{table}\n\nThe cluster uses wire version {}.", cell(view.wire_version))
}

fn table<const N: usize>(
    headings: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
    paint: Paint,
) -> String {
    let rows: Vec<_> = std::iter::once(headings.map(String::from)).chain(rows).collect();
    let mut lines = aligned(&rows);
    lines[0] = paint.dim(&lines[0]);
    lines.join("\n")
}

fn cell(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".into(), |value| value.to_string())
}
