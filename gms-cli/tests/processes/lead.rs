//! `gms lead`: a program on exactly one of three members.

mod at;
mod claims;
mod container;
mod cron;
mod cron_folders;
mod deadline;
mod faults;
mod health;
mod host;
mod inherited;
mod lock;
mod log;
mod names;
mod notices;
mod open_runs;
mod overview;
mod realtime;
mod renewals;
mod runs;
pub(crate) mod scene;
mod schedules;
mod sessions;
mod standby;
mod supervised;
mod troubles;
mod users;
mod watched;

use std::collections::BTreeMap;
use std::io::{BufRead as _, BufReader};
use std::process::Stdio;

use gms_lab::send_signal;
use rustix::process::{Pid, Signal};

pub(crate) use crate::support::wait_until;
use crate::support::{Guard, Hosts, Member, free_addr, gms, outcome, until};

/// A program that writes who it is every few milliseconds, until it is told to stop.
const PROGRAM: &str = r#"trap 'exit 0' TERM; while :; do echo "$GMS_TOKEN $WHO" >> out; sleep 0.005; done"#;

struct Cluster {
    members: BTreeMap<usize, Member>,
    hosts: Hosts,
}

impl Cluster {
    fn start() -> Self {
        let mut cluster = Self { members: BTreeMap::new(), hosts: Hosts::new(3) };
        (0..3).for_each(|n| cluster.add(n));
        cluster
    }

    fn add(&mut self, n: usize) {
        let mut lead = self.hosts.member(gms(&["lead", "job"]), n, "--member-timeout 1s --log error");
        lead.args(["--", "sh", "-c", PROGRAM]).env("WHO", n.to_string());
        self.members.insert(n, Member::spawn(&format!("m{n}"), lead));
    }

    /// Waits for the turn after the first `known` ones. Returns who has it.
    fn next_owner(&self, known: usize) -> usize {
        until("the next turn", || self.hosts.turns(), |turns| turns.len() > known)[known].1
    }
}

#[test]
fn the_program_runs_on_one_member_at_a_time() {
    let mut cluster = Cluster::start();
    let killed = cluster.next_owner(0);
    cluster.members[&killed].signal(Signal::KILL);
    let stopped = cluster.next_owner(1);
    assert_ne!(stopped, killed);
    cluster.add(killed);
    cluster.members[&stopped].signal(Signal::TERM);
    assert_eq!(cluster.members.remove(&stopped).unwrap().ended(), Some(0));
    assert_ne!(cluster.next_owner(2), stopped);
    let tokens: Vec<u64> = cluster.hosts.turns().into_iter().map(|(token, _)| token).collect();
    assert!(tokens.is_sorted(), "two programs ran at the same time: {tokens:?}");
}

#[test]
fn the_pause_grows_from_turn_to_turn() {
    let mut command = gms(&["lead", "job", "--alone", "--http", "off", "--member-timeout", "1s"]);
    command.args(["--bind", &free_addr(), "--", "false"]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::piped());
    let mut member = Guard(command.spawn().unwrap());
    let mut turns = 0;
    let lines = BufReader::new(member.0.stderr.take().unwrap()).lines().map_while(Result::ok);
    let three_turns = lines.take_while(|line| {
        turns += u32::from(line.contains("this member runs the program"));
        turns < 4
    });
    let said: Vec<String> = three_turns.collect();
    assert!(said.iter().any(|line| line.contains("started again in 400ms")), "{said:#?}");
}

#[test]
fn any_two_watchers_may_fail() {
    let (kill, stop) = (Signal::KILL, Signal::STOP);
    // What happens to the member, and to the outer and the inner guardian.
    for hits in [
        [Some(kill), Some(kill), None],
        [Some(kill), Some(stop), None],
        [Some(kill), None, Some(kill)],
        [Some(stop), None, Some(kill)],
        [None, Some(kill), Some(kill)],
    ] {
        let dir = tempfile::tempdir().unwrap();
        let file = dir.path().join("pid");
        // It starts a process that leaves its group.
        let program = r#"setsid sh -c 'echo $$ > "$OUT.new"; mv "$OUT.new" "$OUT"; exec sleep 1000' & wait"#;
        let mut command = gms(&["lead", "job", "--alone", "--exit", "--http", "127.0.0.1:0"]);
        command.args(["--bind", &free_addr(), "--member-timeout", "1s", "--", "sh", "-c", program]);
        command.env("OUT", &file).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
        let member = Guard(command.spawn().unwrap());
        wait_until("the program runs", || file.exists());
        let left: Pid = pid(std::fs::read_to_string(&file).unwrap().trim());
        let first = Some(Pid::from_child(&member.0));
        let watchers: Vec<Pid> = std::iter::successors(first, |pid| only_child(*pid)).take(3).collect();
        for (watcher, hit) in watchers.iter().zip(hits) {
            if let Some(signal) = hit {
                send_signal(*watcher, signal).unwrap();
            }
        }
        wait_until(&format!("everything has ended after {hits:?}"), || !is_running(left));
        for watcher in watchers {
            // An error says that it has ended.
            let _ = send_signal(watcher, Signal::CONT);
        }
    }
}

fn pid(text: &str) -> Pid {
    Pid::from_raw(text.parse().unwrap()).unwrap()
}

fn arguments(pid: Pid) -> Vec<u8> {
    std::fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default()
}

/// The only child besides the sentinel and hooks.
fn only_child(parent: Pid) -> Option<Pid> {
    children(parent).into_iter().find(|child| arguments(*child).starts_with(b"gms\0guard\0"))
}

fn children(parent: Pid) -> Vec<Pid> {
    let tasks = std::fs::read_dir(format!("/proc/{parent}/task")).unwrap().map_while(Result::ok);
    let children =
        tasks.map(|task| std::fs::read_to_string(task.path().join("children")).unwrap_or_default());
    children.collect::<String>().split_whitespace().map(pid).collect()
}

fn is_sentinel(process: Pid) -> bool {
    std::fs::read_to_string(format!("/proc/{process}/comm")).is_ok_and(|name| name == "gms-sentinel\n")
}

/// Whether it is there, and not only waits for its parent to take note of its end.
fn is_running(pid: Pid) -> bool {
    !arguments(pid).is_empty()
}

#[test]
fn the_program_moves_to_the_member_that_an_operator_names() {
    let cluster = Cluster::start();
    let owner = cluster.next_owner(0);
    let to = (owner + 1) % 3;
    let order = [
        "roles",
        "move",
        "job",
        "--to",
        &format!("m{to}"),
        "--at",
        &cluster.members[&((owner + 2) % 3)].http,
    ];
    // The others may join after the first has begun.
    until("the move", || outcome(&order), |(code, _)| *code == 0);
    assert_eq!(cluster.next_owner(1), to);
    let tokens: Vec<u64> = cluster.hosts.turns().into_iter().map(|(token, _)| token).collect();
    assert!(tokens.is_sorted(), "two programs ran at the same time: {tokens:?}");
}

#[test]
fn a_program_can_end_its_member() {
    let run = |program: &str, more: &[&str]| {
        let bind = free_addr();
        let args =
            ["lead", "job", "--alone", "--member-timeout", "1s", "--http", "127.0.0.1:0", "--bind", &bind];
        outcome(&[&args[..], more, &["--", "sh", "-c", program]].concat())
    };
    assert_eq!(run("exit 7", &["--exit"]).0, 7);
    assert_eq!(run(r#"test "$GMS_ROLE" = job && test "$GMS_TOKEN" -gt 0"#, &["--exit"]).0, 0);
}

#[test]
#[cfg(target_os = "linux")]
fn a_dead_sentinel_holds_nobody_up() {
    let dir = tempfile::tempdir().unwrap();
    let program = "touch runs; until test -e end; do sleep 0.01; done; exit 7";
    let mut command = gms(&["lead", "job", "--alone", "--exit", "--http", "127.0.0.1:0"]);
    command.args(["--bind", &free_addr(), "--member-timeout", "1s", "--", "sh", "-c", program]);
    command.current_dir(&dir).stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    let mut member = Guard(command.spawn().unwrap());
    wait_until("the program runs", || dir.path().join("runs").exists());
    let sentinel = children(Pid::from_child(&member.0)).into_iter().find(|child| is_sentinel(*child));
    send_signal(sentinel.expect("it has a sentinel"), Signal::KILL).unwrap();
    std::fs::write(dir.path().join("end"), "").unwrap();
    assert_eq!(member.ended().code(), Some(7));
}

#[test]
fn what_can_not_work_is_refused() {
    let (code, why) = outcome(&["lead", "job", "--", "true"]);
    assert_eq!(code, 2);
    assert!(why.contains("name the seeds, or add --alone"), "{why}");
    let (code, why) = outcome(&["lead", "job", "--alone", "--", "/nowhere/at-all"]);
    assert_eq!(code, 2);
    assert!(why.contains("name an executable file"), "{why}");
}
