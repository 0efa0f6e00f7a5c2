//! Tests that `gms lead` runs a program on exactly one member. The submodules also cover `gms lock` and `gms
//! cron`.
//!
//! A *turn* is one period of owning the job. The process tree is `gms lead` (the supervisor) → outer guardian →
//! inner guardian → program, and each of the first three can stop the program alone. The *sentinel* is another
//! child of the member, which closes its sockets when it dies.

mod at;
mod claims;
mod container;
mod cron;
mod cron_folders;
mod cron_lines;
mod deadline;
mod event_hooks;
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
mod scene;
mod schedules;
mod sessions;
mod socket;
mod standby;
mod supervised;
mod troubles;
mod users;
mod watched;

use crate::support::*;
use host::{Host, T, both_ways};
use scene::{Scene, WORK, expect_end};

/// Appends its fencing token and its member's index to the file `out` every 5 ms, until SIGTERM.
const PROGRAM: &str = r#"trap 'exit 0' TERM; while :; do echo "$GMS_TOKEN $WHO" >> out; sleep 0.005; done"#;

/// Starts a daemon that only SIGKILL ends, and waits until that has noted its start.
const DAEMON: &str = r#"rm -f left; mkfifo left
setsid sh -c 'trap "" TERM; echo $$ 0 >> starts; echo > left; exec sleep 1000' &
read line < left"#;

/// The signals that `gms` passes on to its program.
const PASSED_ON: [(Signal, &str); 4] =
    [(Signal::HUP, "HUP"), (Signal::QUIT, "QUIT"), (Signal::USR1, "USR1"), (Signal::USR2, "USR2")];

fn three_candidates() -> Cluster {
    let mut cluster = Cluster::with_flags(3, "--member-timeout 1s --log error");
    add_candidates(&mut cluster, &[0, 1, 2]);
    cluster
}

fn add_candidates(cluster: &mut Cluster, hosts: &[usize]) {
    for &n in hosts {
        let mut lead = cluster.member(gms(&["lead", "job"]), n, "");
        cluster.start(n, lead.args(["--", "sh", "-c", PROGRAM]).env("WHO", n.to_string()));
    }
    // Until all three vote, the end of one would take the majority with it.
    wait_one_view(cluster.members());
}

fn assert_no_overlap(cluster: &Cluster) {
    let turns = cluster.turns();
    assert!(turns.is_sorted_by_key(|turn| turn.0), "two programs ran at the same time: {turns:?}");
}

/// Waits for the turn after the first `known` ones. Returns who has it.
fn next_owner(cluster: &Cluster, known: usize) -> usize {
    until("the next turn", || cluster.turns(), |turns| turns.len() > known)[known].1
}

#[test]
fn the_program_runs_on_one_member_at_a_time() {
    let mut cluster = three_candidates();
    let killed = next_owner(&cluster, 0);
    cluster[killed].signal(Signal::KILL);
    let stopped = next_owner(&cluster, 1);
    assert_ne!(stopped, killed);
    add_candidates(&mut cluster, &[killed]);
    assert_eq!(cluster[stopped].end_by(Signal::TERM), Some(0));
    assert_ne!(next_owner(&cluster, 2), stopped);
    assert_no_overlap(&cluster);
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

/// A lone member that runs a shell program in `dir`, and ends with it.
fn alone(dir: &TempDir, program: &str) -> Command {
    let mut command = dir.command("lead job --alone --exit --http 127.0.0.1:0 --member-timeout 1s");
    command.args(["--bind", &free_addr(), "--", "sh", "-c", program]);
    command.stdin(Stdio::null()).stdout(Stdio::null()).stderr(Stdio::null());
    command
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
        // It starts a process that leaves its group.
        let program = "setsid sh -c 'echo $$ > pid.new; mv pid.new pid; exec sleep 1000' & wait";
        let member = Guard::start(&mut alone(&dir, program));
        dir.wait_for("pid", "\n");
        let left = pid(dir.read("pid").trim());
        let watchers = guardians(&member);
        for (watcher, hit) in watchers.iter().zip(hits) {
            let Some(signal) = hit else { continue };
            // If this thread is held up after its first signal, the watchers may be done and gone.
            if let Err(error) = send_signal(*watcher, signal) {
                assert!(!is_running(*watcher), "{watcher} gets no {signal:?}: {error}");
            }
        }
        wait_until(&format!("everything has ended after {hits:?}"), || !is_running(left));
        for watcher in watchers {
            // An error says that it has ended.
            let _ = send_signal(watcher, Signal::CONT);
        }
    }
}

fn arguments(pid: Pid) -> Vec<u8> {
    fs::read(format!("/proc/{pid}/cmdline")).unwrap_or_default()
}

/// The supervisor, its outer and its inner guardian.
fn guardians(job: &Guard) -> [Pid; 3] {
    let outer = only_child(job.pid()).unwrap();
    [job.pid(), outer, only_child(outer).unwrap()]
}

/// The only child besides the sentinel and hooks.
fn only_child(parent: Pid) -> Option<Pid> {
    children(parent).into_iter().find(|child| arguments(*child).starts_with(b"gms\0guard\0"))
}

fn children(parent: Pid) -> Vec<Pid> {
    let tasks = fs::read_dir(format!("/proc/{parent}/task")).unwrap().map_while(Result::ok);
    let children = tasks.map(|task| fs::read_to_string(task.path().join("children")).unwrap_or_default());
    children.collect::<String>().split_whitespace().map(pid).collect()
}

fn is_sentinel(process: Pid) -> bool {
    fs::read_to_string(format!("/proc/{process}/comm")).is_ok_and(|name| name == "gms-sentinel\n")
}

/// Whether the process exists and is no zombie.
fn is_running(pid: Pid) -> bool {
    !arguments(pid).is_empty()
}

#[test]
fn the_program_moves_to_the_member_that_an_operator_names() {
    let cluster = three_candidates();
    next_owner(&cluster, 0);
    // A busy machine may end a turn by itself, so each order starts from the latest one.
    let order = || {
        let turns = cluster.turns();
        let owner = turns.last().unwrap().1;
        let to = (owner + 1) % 3;
        let at = &cluster[(owner + 2) % 3].http;
        (turns.len(), to, outcome(&["roles", "move", "job", "--to", &format!("m{to}"), "--at", at]))
    };
    // The others may become candidates after the first has begun.
    let (known, to, _) = until("the move", order, |(_, _, (code, _))| *code == 0);
    assert_eq!(next_owner(&cluster, known), to, "{:?}", cluster.turns());
    assert_no_overlap(&cluster);
}

#[test]
fn a_program_can_end_its_member() {
    let dir = tempfile::tempdir().unwrap();
    says(&mut alone(&dir, "exit 7"), 7, "");
    says(&mut alone(&dir, r#"test "$GMS_ROLE" = job && test "$GMS_TOKEN" -gt 0"#), 0, "");
}

#[test]
#[cfg(target_os = "linux")]
fn a_dead_sentinel_holds_nobody_up() {
    let dir = tempfile::tempdir().unwrap();
    let program = "touch runs; until test -e end; do sleep 0.01; done; exit 7";
    let mut member = Guard::start(&mut alone(&dir, program));
    wait_until("the program runs", || dir.path().join("runs").exists());
    let sentinel = children(member.pid()).into_iter().find(|child| is_sentinel(*child));
    send_signal(sentinel.expect("it has a sentinel"), Signal::KILL).unwrap();
    dir.write("end", "");
    assert_eq!(member.ended().code(), Some(7));
}

#[test]
fn what_can_not_work_is_refused() {
    ends_with(2, &["lead", "job", "--", "true"], &["name the voters, or add --alone"]);
    ends_with(2, &["lead", "job", "--alone", "--", "/nowhere/at-all"], &["name an executable file"]);
}
