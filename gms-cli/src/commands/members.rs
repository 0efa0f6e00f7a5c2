//! `gms members`: prints the member list, or follows it for a script.
//!
//! A *follower* is this command with `--watch`, or with a program to run at each change.
//! It may configure a load balancer, so a wrongly empty list would be an outage. While the member is
//! cut off or its cluster is still forming, the follower keeps its last list. With `--serving`, the list has
//! only the members that should get requests.

mod program;
mod selection;

use std::cell::RefCell;
use std::io::IsTerminal as _;

use gms_api::client::{Blocking, Client, Error, ErrorKind, MemberWatch};
use gms_api::internal::{
    ChangeSignal, FORMING, current_list, explain_no_match, peek_view, recent_removals, some,
};
use gms_api::{Member, MemberList, Service, View};
use gms_core::clock;
use gms_core::member::{is_services_tag, service_in};

use super::past::VIEWS;
use super::view::explain_no_name;
use super::watch::watch;
use crate::args::{MembersArgs, StatusFilter};
use crate::exit::{Code, Failure};
use crate::render::{Layout, Paint, as_heard, members_table, show, stale_note};
use crate::{output, remote};
use program::Delivery;
use selection::{Recent, is_same, select};

pub(crate) fn command(args: &MembersArgs) -> Result<Code, Failure> {
    crate::args::lists::check_tags(&args.tag)?;
    let (member, json) = (remote::reader(&args.list.at)?, args.list.json);
    if !args.program.is_empty() {
        return member.ask(async |client| {
            let (sender, lists) = tokio::sync::watch::channel(Delivery::default());
            let send = |list: &Delivery| {
                sender.send_replace(list.clone());
                Ok(())
            };
            tokio::select! {
                biased;
                ended = program::run(&args.program, args.resync, lists) => ended,
                ended = follow(client, args, &send) => ended,
            }
        });
    }
    if !args.list.watch && args.serving {
        let list = member.ask(async |client| serving_list(client, args).await)?;
        if let Some(why) = &list.warning {
            output::complain(why);
        }
        if let Some(why) = idle_hosts(&member, args, &list.members) {
            output::complain(&why);
        }
        return output::line(&show(list.members.as_slice(), json, table)).map(|()| Code::Success);
    }
    if !args.list.watch {
        let view = member.ask(async |client| settled_view(client, args).await)?;
        output::line(&(text(args, &view)? + &removals(&member, args, &view)))?;
        if let Some(why) = no_match(args, &view.members) {
            output::complain(&why);
        }
        if args.list.status == Some(StatusFilter::Alive)
            && !(json || args.skip_quiet)
            && select(args, &view.members, &Recent::default()).iter().any(|it| it.quiet == Some(true))
        {
            output::complain(
                "a quiet member counts as alive until it is suspected: --skip-quiet leaves it out",
            );
        }
        // Exit code 6 tells scripts not to rely on what was printed.
        return Ok(if current_list(&view).is_ok() { Code::Success } else { Code::Isolated });
    }
    if !json && !args.serving && std::io::stdout().is_terminal() {
        // People also want the measurements, and a stale table with its note.
        let last = RefCell::new(None::<String>);
        return watch(&member, false, || {
            let mut last = last.borrow_mut();
            let view = member.ask(best_view)?;
            let note = no_match(args, &view.members).map(|why| format!("\n{}", gms_text::escape(&why)));
            let shown = match text(args, &view) {
                Ok(table) => last.insert(table + &note.unwrap_or_default()).clone(),
                Err(Failure { sentence, .. }) => match &*last {
                    Some(table) => format!("{table}\nKeeping the last list: {sentence}"),
                    None => sentence,
                },
            };
            Ok(((), shown))
        });
    }
    let print = |list: &Delivery| output::line(&show(list.members.as_slice(), json, table));
    member.ask(async |client| follow(client, args, &print).await)
}

/// Says what there is, if `--tag` or `--name` matches no member. A serving list has its own warning for that.
fn no_match(args: &MembersArgs, all: &[Member]) -> Option<String> {
    if args.serving {
        return None;
    }
    explain_no_match(all, &args.tag).or_else(|| explain_no_name(&args.list, all))
}

/// Names the `listed` hosts that serve none of their services. A pool without a service's name knows only hosts.
fn idle_hosts(member: &Blocking, args: &MembersArgs, listed: &[Member]) -> Option<String> {
    if service_in(&args.tag).is_some() {
        return None;
    }
    let is_idle = |it: &&Member| it.services.iter().all(|service| service.state != Service::Serving);
    // A short form's state is its member's, which the list has obeyed.
    let has_named = |it: &&Member| it.tags.keys().any(|key| is_services_tag(key));
    let view = member.ask(peek_view).ok()?;
    let all = view.members.iter().filter(has_named).filter(is_idle);
    let idle = Vec::from_iter(all.filter(|it| listed.iter().any(|listed| listed.id == it.id)));
    let example = gms_text::argument(&idle.first()?.services.first()?.name);
    let names = some(idle.iter().map(|it| it.name.clone()));
    Some(format!(
        "no service serves on {names}: this lists hosts, and gms members --serving {example} a service"
    ))
}

fn table(members: &[Member], paint: Paint) -> String {
    members_table(members, Layout::of_stdout(), paint)
}

fn watch_lists(client: &Client, args: &MembersArgs) -> MemberWatch {
    let tags: Vec<_> = args.tag.iter().map(|(key, value)| (key.as_str(), value.as_str())).collect();
    if args.serving {
        client.watch_serving(&tags)
    } else if !matches!(args.list.status, None | Some(StatusFilter::Quiet | StatusFilter::BadLink)) {
        // A cut-off member's stale list marks no suspects, so filtering by status needs a current list.
        client.watch_members()
    } else {
        client.watch_members().with_stale()
    }
}

/// Returns one serving list, after a new cluster's grace period if need be.
async fn serving_list(client: &Client, args: &MembersArgs) -> Result<MemberList, Failure> {
    let mut lists = watch_lists(client, args);
    let mut must_explain = std::io::stderr().is_terminal();
    let mut may_be_forming = true;
    loop {
        match lists.next().await {
            Err(Error { kind: ErrorKind::NotCurrent(_), .. }) if may_be_forming => {
                let view = best_view(client).await?;
                may_be_forming = current_list(&view).is_ok_and(|list| list.forming);
                if !may_be_forming {
                    // The grace period may have just ended. A new watch asks again at once.
                    lists = watch_lists(client, args);
                } else if std::mem::take(&mut must_explain) {
                    output::complain(&format!("waiting: {FORMING}"));
                }
            }
            Err(Error { kind: why @ ErrorKind::NotCurrent(_), .. }) => {
                return Err(Failure { code: Code::Isolated, sentence: why.to_string() });
            }
            result => return Ok(result?),
        }
    }
}

/// Like [`best_view`], but waits for a match or for the end of a new cluster's grace period.
async fn settled_view(client: &Client, args: &MembersArgs) -> Result<View, Error> {
    let (mut changes, mut must_explain) = (ChangeSignal::default(), std::io::stderr().is_terminal());
    loop {
        let view = best_view(client).await?;
        let selected = select(args, &view.members, &Recent::default());
        if !current_list(&view).is_ok_and(|list| is_too_early(args, &list, &selected)) {
            return Ok(view);
        }
        if std::mem::take(&mut must_explain) {
            output::complain(&format!("waiting up to {} s: {FORMING}", view.rest_left_ms.div_ceil(1000)));
        }
        changes.wait(client).await;
    }
}

/// Returns the first view with a current list, or else the first answer.
async fn best_view(client: &Client) -> Result<View, Error> {
    let (first, all) = (client.view().await?, client.split());
    if all.len() > 1 && current_list(&first).is_err() {
        for other in all {
            if let Some(view) = other.view().await.ok().filter(|view| current_list(view).is_ok()) {
                return Ok(view);
            }
        }
    }
    Ok(first)
}

/// Formats the selected members. Fails where an empty list would only mean that they are unknown.
fn text(args: &MembersArgs, view: &View) -> Result<String, Failure> {
    // The filters go by what is printed.
    let all = if args.list.json { view.members.clone() } else { as_heard(view, &view.members) };
    let members = select(args, &all, &Recent::default());
    let why = match current_list(view) {
        Err(why) if view.members.is_empty() || view.state == gms_api::State::Resting => why,
        Ok(list) if is_too_early(args, &list, &members) => FORMING.into(),
        _ => {
            let with_note =
                |members: &[Member], paint| table(members, paint) + &stale_note(view.stale, paint);
            return Ok(show(members.as_slice(), args.list.json, with_note));
        }
    };
    Err(Failure { code: Code::Isolated, sentence: gms_text::escape(&why).into_owned() })
}

/// Lines for beneath the whole table on a terminal. Without them, a dead host would just be missing.
fn removals(member: &Blocking, args: &MembersArgs, view: &View) -> String {
    let has_filter = !args.tag.is_empty() || args.list.name.is_some() || args.list.status.is_some();
    if has_filter || args.list.json || !std::io::stdout().is_terminal() || current_list(view).is_err() {
        return String::new();
    }
    // The table is right without them.
    let history = member.ask(async |client| client.history(VIEWS, 0).await).unwrap_or_default();
    let lines = recent_removals(view, &history, clock::unix_us() / 1000);
    let lines: String = lines.iter().map(|line| format!("\n{}", gms_text::escape(line))).collect();
    if lines.is_empty() { lines } else { format!("\n{lines}") }
}

/// Whether the wanted members may just not have joined a new cluster yet.
fn is_too_early(args: &MembersArgs, list: &MemberList, selected: &[Member]) -> bool {
    let has_filter = !args.tag.is_empty() || args.list.name.is_some() || args.skip_failing;
    // A program would replace the whole list that it got from an earlier follower.
    let feeds_program = !args.program.is_empty();
    let has_no_match = has_filter && selected.is_empty();
    let needs_all_members = feeds_program || has_no_match;
    list.awaited || (list.forming && needs_all_members)
}

/// Calls `deliver` with the selected members, and again whenever they change. Trouble goes to stderr.
async fn follow(
    client: &Client,
    args: &MembersArgs,
    deliver: &dyn Fn(&Delivery) -> Result<(), Failure>,
) -> Result<Code, Failure> {
    let (mut lists, mut recent) = (watch_lists(client, args), Recent::default());
    // The last list delivered, and the last complaint printed. Neither is repeated.
    let (mut last, mut trouble) = (None::<Delivery>, None::<String>);
    loop {
        let meanwhile = if last.is_some() { "keeping the last list" } else { "waiting for the first list" };
        let complaint = match lists.next().await {
            Ok(list) => {
                let members = recent.select(clock::now(), args, &list.members);
                let must_wait = last.is_none() && is_too_early(args, &list, &members);
                let is_known = |last: &Delivery| {
                    is_same(args, &last.members, &members, list.stale)
                        && (args.program.is_empty() || last.lost == list.lost)
                };
                if !must_wait && !last.as_ref().is_some_and(is_known) {
                    deliver(last.insert(Delivery { members, lost: list.lost }))?;
                }
                match list.warning.clone().or_else(|| no_match(args, &list.members)) {
                    _ if must_wait || list.stale => {
                        format!("{meanwhile}: {}", list.warning.as_deref().unwrap_or(FORMING))
                    }
                    Some(why) => why,
                    None => {
                        if trouble.take().is_some() {
                            output::complain(&format!("following the current list of {}", list.me));
                        }
                        continue;
                    }
                }
            }
            Err(Error { kind: ErrorKind::NotCurrent(why), .. }) => format!("{meanwhile}: {why}"),
            // Only the very first request may end the command.
            Err(error) if last.is_none() && trouble.is_none() && !waits_at_start(args, &error) => {
                return Err(error.into());
            }
            Err(error) => format!("{meanwhile}: {error}"),
        };
        if trouble.as_ref() != Some(&complaint) {
            output::complain(trouble.insert(complaint));
        }
    }
}

/// A follower with a program is a service, and may boot before its member. So it waits out errors,
/// except those that point to a wrong flag.
fn waits_at_start(args: &MembersArgs, error: &Error) -> bool {
    !args.program.is_empty()
        && !matches!(error.kind, ErrorKind::Invalid(_) | ErrorKind::Untrusted(_) | ErrorKind::Unexpected(_))
}
