//! Draws the screen of `gms top`: text first, so that it says the same without colours.

use gms_api::{Cause, Event, Grade, ServiceGrade, ServiceRow, View};
use ratatui::Frame;
use ratatui::style::{Color, Modifier, Style};
use ratatui::text::Line;
use unicode_width::UnicodeWidthStr as _;

use super::screen::{LISTS, Screen};
use crate::render::{
    Layout, Tone, aligned, as_heard, drop_unused, event_tone, fitted, grade_word, member_tone, services_cell,
    silence_cell, status_cell, tags_cell, top_rows,
};

/// Lines of each list that are shown before the chosen one gets the rest: its title, two rows and a gap.
const LIST_LINES_MIN: usize = 4;
/// Longest name that is shown whole.
const NAME_COLUMNS_MAX: usize = 20;
/// The columns of the members that make room for tags, the least useful first.
const SPARE_HEADINGS: [&str; 3] = ["WATCHES", "DUTY", "RTT"];

const HELP: &str = "\
gms top shows the cluster as one member sees it.

  up, down        Scroll the list marked with >
  PgUp, PgDn      Scroll by ten rows
  Home, End       Go to the first or the last row
  left, right     Choose another list: services, jobs, members or events
  q, Ctrl-C       Quit
  ?               Show this help; any key closes it

Each member watches the next, and the last one the first. SILENT is the time
since the member was last heard. LOSS shows packets lost from it and to it.

Events are in UTC, the newest first. `gms events` prints them with their dates.
`gms why NAME` tells what happened to a job, a member or a service.";

/// A line and how it sounds.
type Row = (String, Tone);

pub(super) fn draw(screen: &mut Screen, frame: &mut Frame<'_>) {
    let area = frame.area();
    let (width, height) = (usize::from(area.width), usize::from(area.height));
    let rows = if screen.shows_help {
        HELP.lines().map(|line| (line.to_owned(), Tone::Plain)).collect()
    } else {
        rows(screen, width, height)
    };
    for (row, (text, tone)) in area.rows().zip(rows) {
        frame.render_widget(Line::styled(text, style(tone, screen.has_colour)), row);
    }
}

fn style(tone: Tone, has_colour: bool) -> Style {
    let colour = match tone {
        Tone::Good => Color::Green,
        Tone::Warn => Color::Yellow,
        Tone::Bad => Color::Red,
        Tone::Plain => return Style::new(),
    };
    if has_colour { Style::new().fg(colour) } else { Style::new().add_modifier(Modifier::BOLD) }
}

/// The whole screen, line by line.
fn rows(screen: &mut Screen, width: usize, height: usize) -> Vec<Row> {
    let mut rows = head(screen, width, height);
    let lists = [
        services(screen.services()),
        jobs(screen),
        members(&screen.state.view, width),
        events(screen, width),
    ];
    // One line is for the footer, and each list wants a blank one after it.
    let room = height.saturating_sub(rows.len() + 1);
    let wanted = lists.each_ref().map(|list| if list.is_empty() { 0 } else { list.len() + 1 });
    let lines = share(room, wanted, screen.chosen);
    let mut foot = String::from("q quit   arrows scroll, choose a list   ? help");
    for (n, mut list) in lists.into_iter().enumerate() {
        // The title and the blank line take two of a list's lines.
        let Some(shown) = lines[n].checked_sub(2) else { continue };
        let (title, _) = list.remove(0);
        let first = &mut screen.first[n];
        *first = (*first).min(list.len().saturating_sub(shown));
        if n == screen.chosen && shown < list.len() {
            let last = *first + shown;
            foot.push_str(&format!("   {} {}-{last} of {}", LISTS[n], *first + 1, list.len()));
        }
        let mark = if n == screen.chosen { ">" } else { " " };
        rows.push((format!("{mark} {title}"), Tone::Plain));
        rows.extend(list.drain(..).skip(*first).take(shown).map(|(text, tone)| (format!("  {text}"), tone)));
        rows.push((String::new(), Tone::Plain));
    }
    rows.resize(height.saturating_sub(1), (String::new(), Tone::Plain));
    rows.push((foot, Tone::Plain));
    rows
}

/// How many of `room` lines each list gets: a few each, then the chosen one what it wants, then the others.
fn share(room: usize, wanted: [usize; LISTS.len()], chosen: usize) -> [usize; LISTS.len()] {
    let mut left = room;
    let mut lines = [0; LISTS.len()];
    let order = || std::iter::once(chosen).chain((0..LISTS.len()).filter(move |n| *n != chosen));
    for most in [LIST_LINES_MIN, usize::MAX] {
        for n in order() {
            let more = (wanted[n].min(most) - lines[n].min(wanted[n])).min(left);
            lines[n] += more;
            left -= more;
        }
    }
    lines
}

/// How the cluster is, and what to do.
fn head(screen: &Screen, width: usize, height: usize) -> Vec<Row> {
    let health = &screen.state.health;
    let ((word, tone), diagnosis) = (grade_word(&health.health), health.to_diagnosis());
    let (coordinator, quorum) = (health.coordinator.as_deref().unwrap_or("-"), &health.quorum);
    let plural = if health.members == 1 { "" } else { "s" };
    let cluster = format!(
        "cluster {}, view {}, {} member{plural}, coordinator {coordinator}",
        health.cluster, health.view, health.members
    );
    let contact =
        format!("{} of {} voters in contact, {} needed", diagnosis.voters_up, quorum.seeds, quorum.needed);
    let contact = match &health.voters {
        None => contact,
        Some(voters) if voters.members.is_empty() => "no voters known".into(),
        Some(voters) => format!("{contact}, {} spare", voters.spares),
    };
    let mut rows = Vec::new();
    if let Some(why) = &screen.silent {
        rows.push((format!("NO ANSWER from {}. What follows is old.", screen.at), Tone::Bad));
        rows.extend(wrapped(&format!("Trying again: {why}"), width, "", Tone::Bad));
    } else {
        rows.extend(wrapped(&format!("{word}: {}", diagnosis.headline), width, "", tone));
        rows.extend(causes(&diagnosis.causes, width, height / 4));
    }
    let asked = format!("asked {} at {}", health.asked, screen.at);
    // The headline has counted the voters, and a second count by another measure would seem to contradict it.
    let voters = if health.health == Grade::NoMajority { asked } else { format!("{contact}; {asked}") };
    rows.extend([cluster, voters, String::new()].map(|line| (line, Tone::Plain)));
    rows
}

/// The first causes, with what to do about them. Others are counted if there are more than `most` lines.
fn causes(causes: &[Cause], width: usize, most: usize) -> Vec<Row> {
    let mut rows = Vec::new();
    for (n, cause) in causes.iter().enumerate() {
        // The first summary is the headline.
        let mut more = if n == 0 { Vec::new() } else { wrapped(&cause.summary, width, "", Tone::Warn) };
        more.extend(cause.details.iter().flat_map(|line| wrapped(line, width, "", Tone::Plain)));
        more.extend(wrapped(&format!("→ {}", cause.next), width, "  ", Tone::Plain));
        if n > 0 && rows.len() + more.len() > most {
            rows.push((format!("{} more: see gms status", causes.len() - n), Tone::Warn));
            break;
        }
        rows.extend(more);
    }
    rows
}

/// The services, the worst first, under a title. Without services, there is no title either.
fn services(services: &[ServiceRow]) -> Vec<Row> {
    if services.is_empty() {
        return Vec::new();
    }
    let mut cells = vec![["SERVICE", "STATE", "SERVING", "HOSTS"].map(String::from)];
    cells.extend(services.iter().map(|it| {
        // A narrow screen cuts the end off, so the reasons come first.
        let serving = (!it.hosts.is_empty()).then(|| format!("serving on {}", it.hosts));
        let hosts = Vec::from_iter(it.out.iter().cloned().chain(serving)).join("; ");
        [short(&it.name), it.state.to_string(), it.count.clone(), hosts]
            .map(|cell| gms_text::escape(&cell).into_owned())
    }));
    let tones = services.iter().map(|it| match it.state {
        ServiceGrade::Down => Tone::Bad,
        ServiceGrade::Degraded => Tone::Warn,
        _ => Tone::Plain,
    });
    aligned(&cells).into_iter().zip(std::iter::once(Tone::Plain).chain(tones)).collect()
}

/// The members in ring order, under a title.
fn members(view: &View, width: usize) -> Vec<Row> {
    let members = as_heard(view, &view.members);
    let percent = |loss: f64| format!("{:.0}%", loss * 100.0);
    let mut cells = vec![
        ["MEMBER", "STATUS", "DUTY", "VOTER", "SILENT", "RTT", "LOSS IN/OUT", "WATCHES", "SERVICES", "TAGS"]
            .map(String::from),
    ];
    cells.extend(members.iter().map(|member| {
        let watched = members.iter().find(|other| other.watched_by.as_ref() == Some(&member.name));
        [
            short(&member.name),
            status_cell(member),
            member.role.to_string(),
            if member.seed.is_some() { "yes" } else { "-" }.into(),
            silence_cell(member),
            member.rtt_us.map_or_else(|| "-".into(), gms_text::micros),
            format!("{} / {}", percent(member.loss_in), percent(member.loss_out)),
            watched.map_or_else(|| "-".into(), |it| short(&it.name)),
            services_cell(member, Layout::Terminal),
            tags_cell(member),
        ]
    }));
    let tones = members.iter().map(member_tone);
    drop_unused(&mut cells, &members);
    // The two columns are those before each row.
    fitted(&cells, width.saturating_sub(2), &SPARE_HEADINGS)
        .into_iter()
        .zip(std::iter::once(Tone::Plain).chain(tones))
        .collect()
}

/// A name that leaves room for the other columns.
fn short(name: &str) -> String {
    match name.char_indices().nth(NAME_COLUMNS_MAX) {
        Some(_) => name.chars().take(NAME_COLUMNS_MAX - 1).chain(['…']).collect(),
        None => name.to_owned(),
    }
}

/// The jobs with their owners, under a title. Without jobs, there is no title either.
fn jobs(screen: &Screen) -> Vec<Row> {
    if screen.has_jobs() { top_rows(&screen.state.roles.roles, jiff::Timestamp::now()) } else { Vec::new() }
}

/// What happened, under a title.
fn events(screen: &Screen, width: usize) -> Vec<Row> {
    let told = |event: &Event| {
        // The time of day in `2026-01-31T14:05:30.123456Z`.
        let at = event.at.get(11..19).unwrap_or_default();
        let text = format!("{at}  {}", event.sentence());
        // The two columns are those before each row.
        wrapped(&text, width.saturating_sub(2), "          ", event_tone(event))
    };
    let title = (String::from("EVENTS"), Tone::Plain);
    std::iter::once(title).chain(screen.events.iter().flat_map(told)).collect()
}

/// The text in lines that fit; all but the first begin with `indent`.
fn wrapped(text: &str, width: usize, indent: &str, tone: Tone) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    let mut line = String::new();
    for word in text.split(' ') {
        if !line.trim().is_empty() && line.width() + 1 + word.width() > width {
            rows.push((std::mem::replace(&mut line, format!("{indent}{word}")), tone));
        } else {
            line.push_str(if line.is_empty() && rows.is_empty() { "" } else { " " });
            line.push_str(word);
        }
    }
    rows.push((line, tone));
    rows
}
