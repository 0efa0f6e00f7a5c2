//! Members and views as tables.

use gms_core::roles::label;
use serde_json::Value;

use super::{Paint, Tone};

const HEADINGS: [&str; 11] = [
    "NAME",
    "STATUS",
    "ROLE",
    "ADDRESS",
    "SEED",
    "JOINED",
    "SILENT",
    "WATCHED BY",
    "RTT",
    "LOSS IN/OUT",
    "TAGS",
];

/// The table of these members' rows. The column of tags is left out where nobody has any.
pub(crate) fn members_table(members: &[&Value], paint: Paint) -> String {
    let has_tags = members.iter().any(|m| m["tags"].as_object().is_some_and(|tags| !tags.is_empty()));
    let mut rows = vec![HEADINGS.map(String::from)];
    rows.extend(members.iter().map(|member| row(member)));
    if !has_tags {
        rows.iter_mut().for_each(|row| row[HEADINGS.len() - 1].clear());
    }
    let lines = aligned(&rows);
    let tones = members.iter().map(|member| match member["status"].as_str() {
        Some("suspect") => Tone::Bad,
        Some("checking") => Tone::Warn,
        _ => Tone::Plain,
    });
    let rows = lines[1..].iter().zip(tones).map(|(line, tone)| paint.tone(tone, line));
    std::iter::once(paint.dim(&lines[0])).chain(rows).collect::<Vec<_>>().join("\n")
}

/// A line for each row, with each column as wide as its widest cell.
pub(crate) fn aligned<const N: usize>(rows: &[[String; N]]) -> Vec<String> {
    let mut widths = [0; N];
    for row in rows {
        for (width, cell) in widths.iter_mut().zip(row) {
            *width = (*width).max(cell.chars().count());
        }
    }
    let line = |row: &[String; N]| {
        let cells = row.iter().zip(widths).map(|(cell, width)| format!("{cell:<width$}"));
        cells.collect::<Vec<_>>().join("  ").trim_end().to_owned()
    };
    rows.iter().map(line).collect()
}

/// The status of a member in a word.
pub(crate) fn member_status(member: &Value) -> &str {
    match member["status"].as_str() {
        Some("alive") if member["drains"] == true => "draining",
        status => status.unwrap_or("-"),
    }
}

fn row(member: &Value) -> [String; 11] {
    let text = |key: &str| member[key].as_str().unwrap_or("-").to_owned();
    let percent =
        |key: &str| member[key].as_f64().map_or_else(|| "-".into(), |loss| format!("{:.1}%", loss * 100.0));
    let rtt = member["rtt_us"].as_u64().map_or_else(|| "-".into(), |us| format!("{us} µs"));
    [
        text("name"),
        member_status(member).to_owned(),
        text("role"),
        text("addr"),
        if member["seed"].is_string() { "yes".into() } else { "-".into() },
        format!("view {}", member["joined_in_view"]),
        format!("{} ms", member["silent_for_ms"]),
        text("watched_by"),
        rtt,
        format!("{} / {}", percent("loss_in"), percent("loss_out")),
        tags(member),
    ]
}

fn tags(member: &Value) -> String {
    let tags = member["tags"].as_object().into_iter().flatten();
    let tags: Vec<String> =
        tags.map(|(key, value)| format!("{key}={}", value.as_str().unwrap_or_default())).collect();
    // Anybody may give a member tags, and some characters change what a terminal does.
    if tags.is_empty() { "-".into() } else { tags.join(" ").replace(char::is_control, "\u{fffd}") }
}

/// The status in a few lines, and the table of `members` beneath.
pub(crate) fn view_text(status: &Value, members: &[&Value], paint: Paint) -> String {
    let text = |key: &str| status[key].as_str().unwrap_or("-").to_owned();
    let state = match text("state").as_str() {
        state @ "member" => paint.good(state),
        state @ ("joining" | "resting" | "leaving") => paint.warn(state),
        state => paint.bad(state),
    };
    let quorum = &status["quorum"];
    let mut out = format!("cluster      {} ({})\n", text("cluster"), text("cluster_id"));
    out.push_str(&format!("view         {} ({})\n", status["view"], text("digest")));
    out.push_str(&format!("token        {}\n", status["token"]));
    out.push_str(&format!("coordinator  {}\n", text("coordinator")));
    out.push_str(&format!("asked        {}: {state}{}\n", text("me"), connected(status)));
    out.push_str(&format!(
        "seeds        {} of {} reachable, {} needed, {} may be lost\n\n",
        quorum["reachable"], quorum["seeds"], quorum["needed"], quorum["may_lose"]
    ));
    out.push_str(&members_table(members, paint));
    out + &stale_note(status, paint)
}

/// A paragraph to go beneath an answer that may be outdated; empty for others.
pub(crate) fn stale_note(answer: &Value, paint: Paint) -> String {
    let note = "Stale: this member is not in contact with the cluster. Ask another one with --at.";
    if answer["stale"] == true { format!("\n\n{}", paint.warn(note)) } else { String::new() }
}

fn connected(status: &Value) -> String {
    if let Some(left) = status["rest_left_ms"].as_u64().filter(|left| *left > 0) {
        return format!(", {left} ms left");
    }
    match &status["connected_for_ms"] {
        // A member that is not connected has 0 there.
        Value::Null => String::from(", a majority by itself"),
        ms => match ms.as_u64() {
            Some(0) | None => String::new(),
            Some(ms) => format!(", may act for at least {ms} ms more"),
        },
    }
}

/// The seeds as a table, and the members that have another list.
pub(crate) fn seeds_table(seeds: &Value, paint: Paint) -> String {
    let rows = seeds["seeds"].as_array().map_or(&[][..], Vec::as_slice);
    let text = |row: &Value, key: &str| row[key].as_str().unwrap_or("-").to_owned();
    let width = rows.iter().map(|row| text(row, "name").len()).chain([4]).max().unwrap_or(4);
    let mut out = paint.dim(&format!("{:width$}  {:16}  STATUS", "SEED", "MEMBER"));
    for row in rows {
        let is_reachable = row["reachable"].as_bool() == Some(true);
        let status = if is_reachable { paint.good("in contact") } else { paint.bad(&text(row, "answer")) };
        out.push_str(&format!("\n{:width$}  {:16}  {status}", text(row, "name"), text(row, "member")));
    }
    let outdated = seeds["outdated"].as_array().map_or(&[][..], Vec::as_slice);
    let outdated: Vec<&str> = outdated.iter().filter_map(Value::as_str).collect();
    if !outdated.is_empty() {
        let names = outdated.join(", ");
        out.push_str(&format!("\n\nStarted with another --join: {names}. Restart them with the list above, unless you are about \
             to add them with `gms seeds add`."));
    }
    out
}

/// The role's name, in quotes if it could be taken for another.
pub(crate) fn role_name(role: &Value) -> String {
    label(role["role"].as_str().unwrap_or("-")).into_owned()
}

/// Who has the role, and who gets it next.
pub(crate) fn role_owner(role: &Value) -> String {
    match role["state"].as_str() {
        Some("owned") => {
            let next = role["moves_to"].as_str().map(|next| format!(" (moves to {next})"));
            role["owner"].as_str().unwrap_or("-").to_owned() + &next.unwrap_or_default()
        }
        Some("unknown") => format!("(unknown, was {})", role["last_owner"].as_str().unwrap_or("nobody")),
        Some("blocked") => String::from("(waits until the last one has stopped)"),
        _ => String::from("(nobody)"),
    }
}

/// The roles with their owners.
pub(crate) fn roles_table(roles: &Value, paint: Paint) -> String {
    let rows = roles["roles"].as_array().map_or(&[][..], Vec::as_slice);
    if rows.is_empty() && roles["stale"] != true {
        return String::from("no member wants a role");
    }
    let width = |cells: &mut dyn Iterator<Item = usize>| cells.max().unwrap_or_default();
    let name = width(&mut rows.iter().map(|row| role_name(row).len()).chain([4]));
    let owners = width(&mut rows.iter().map(|row| role_owner(row).len()).chain([5]));
    let mut out = paint.dim(&format!("{:name$}  {:owners$}  {:19}  CANDIDATES", "ROLE", "OWNER", "TOKEN"));
    for row in rows {
        let role = role_name(row);
        let token = row["token"].as_u64().map_or_else(|| String::from("-"), |token| token.to_string());
        let candidates = row["candidates"].as_array().into_iter().flatten().filter_map(Value::as_str);
        let candidates = candidates.collect::<Vec<_>>().join(", ");
        out.push_str(&format!("\n{role:name$}  {:owners$}  {token:19}  {candidates}", role_owner(row)));
    }
    out + &stale_note(roles, paint)
}

/// The members with their keys.
pub(crate) fn keys_table(keys: &Value, paint: Paint) -> String {
    let own: Vec<&str> = keys["keys"].as_array().into_iter().flatten().filter_map(Value::as_str).collect();
    let text = |row: &Value, key: &str| row[key].as_str().unwrap_or("-").to_owned();
    let row = |row: &Value| [text(row, "name"), text(row, "addr"), text(row, "key")];
    let table = members_as(["NAME", "ADDRESS", "KEY"], keys, row, paint);
    let (me, first) = (text(keys, "me"), own.first().unwrap_or(&"-"));
    let is_unknown = keys["members"].as_array().into_iter().flatten().any(|row| row["key"].is_null());
    let note = if is_unknown {
        format!("\n-: {me} has heard nothing since its keys changed, or nothing under a key that it accepts")
    } else {
        String::new()
    };
    format!("{table}\n\n{me} sends with {first}, and accepts {}{note}", own.join(", "))
}

/// The members with their builds.
pub(crate) fn versions_table(versions: &Value, paint: Paint) -> String {
    let text = |row: &Value, key: &str| row[key].as_str().unwrap_or("-").to_owned();
    let spoken = |row: &Value| match (&row["wire_versions"]["oldest"], &row["wire_versions"]["newest"]) {
        (oldest, newest) if oldest == newest => newest.to_string(),
        (oldest, newest) => format!("{oldest} to {newest}"),
    };
    let row = |row: &Value| [text(row, "name"), text(row, "build"), spoken(row)];
    let table = members_as(["NAME", "BUILD", "WIRE VERSIONS"], versions, row, paint);
    format!("{table}\n\nThe cluster uses wire version {}.", versions["wire_version"])
}

/// A table with a row for each of an answer's members.
fn members_as(
    headings: [&str; 3],
    answer: &Value,
    row: impl Fn(&Value) -> [String; 3],
    paint: Paint,
) -> String {
    let members = answer["members"].as_array().into_iter().flatten();
    let rows: Vec<_> = std::iter::once(headings.map(String::from)).chain(members.map(row)).collect();
    let mut lines = aligned(&rows);
    lines[0] = paint.dim(&lines[0]);
    lines.join("\n")
}
