//! The kernel kills a process that holds a turn for too long. Each test runs its members in a child process.

use std::io::{BufRead, BufReader};
use std::os::unix::process::ExitStatusExt;
use std::process::{Child, Command, Stdio};

use nix::sys::resource::{Resource, setrlimit};
use nix::sys::signal::{Signal, kill, raise};
use nix::unistd::Pid;

use super::*;
use crate::roles::OptionError;

const T: Duration = Duration::from_secs(2);
const IN_CHILD: &str = "GMS_TEST_CHILD";

fn guarded() -> RoleOptions {
    RoleOptions::new().kill_if_late()
}

/// Runs the calling test again in a child, behind `wrapper`. In that child, it runs `work` and exits.
fn in_child(wrapper: &[&str], work: impl AsyncFnOnce(MemoryNetwork)) -> Child {
    if std::env::var_os(IN_CHILD).is_some() {
        let runtime = tokio::runtime::Builder::new_current_thread().enable_time().build().unwrap();
        runtime.block_on(work(MemoryNetwork::new()));
        std::process::exit(0);
    }
    let mut command = Command::new("env");
    command.args(wrapper).arg(std::env::current_exe().unwrap());
    command.args(["--exact", "--include-ignored", "--nocapture", std::thread::current().name().unwrap()]);
    command.env(IN_CHILD, "1").stdout(Stdio::piped()).spawn().unwrap()
}

/// Waits for the child's end. Returns whether the kernel killed it, and what it said behind `> `.
fn fate(mut child: Child, mut on_line: impl FnMut(&str)) -> (bool, Vec<String>) {
    let lines = BufReader::new(child.stdout.take().unwrap()).lines().map(Result::unwrap);
    let said = lines.filter_map(|line| Some(line.split_once("> ")?.1.to_owned()));
    let said = said.inspect(|line| on_line(line)).collect();
    let status = child.wait().unwrap();
    assert!(status.success() || status.signal() == Some(Signal::SIGKILL as i32), "{status}");
    (!status.success(), said)
}

/// Like [`fate`], but wakes the child 1.5 T after it has said `freezing`.
fn fate_after_freeze(child: Child) -> (bool, Vec<String>) {
    let pid = Pid::from_raw(child.id().try_into().unwrap());
    let is_stopped = || {
        let stat = std::fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
        stat.contains(") T ") || stat.contains(") Z ")
    };
    fate(child, |line| {
        if line == "freezing" {
            while !is_stopped() {
                std::thread::sleep(T / 100);
            }
            std::thread::sleep(T * 3 / 2);
            kill(pid, Signal::SIGCONT).unwrap();
        }
    })
}

fn freeze() {
    println!("> freezing");
    raise(Signal::SIGSTOP).unwrap();
    println!("> awake");
}

/// Member `n` of a cluster whose only seed is member 0.
async fn member(network: &MemoryNetwork, n: u8) -> Gms {
    let builder = Gms::builder("test").member_timeout(T).join([addr(0).to_string()]);
    let (gms, _) = builder.start(network.bind(addr(n))).await.unwrap();
    soon(gms.joined()).await.unwrap();
    gms
}

#[gms_lab::test]
fn a_frozen_owner_never_wakes() {
    let child = in_child(&[], async |network| {
        let (_seed, owner) = (member(&network, 0).await, member(&network, 1).await);
        let mut shards = owner.shards_with("s", 2, guarded()).unwrap();
        let (first, _second) = (soon(shards.next()).await, soon(shards.next()).await);
        drop(first);
        freeze();
    });
    assert_eq!(fate_after_freeze(child), (true, vec!["freezing".into()]));
}

#[gms_lab::test]
fn a_blocked_owner_dies_before_the_next_begins() {
    let child = in_child(&[], async |network| {
        let (seed, owner) = (member(&network, 0).await, member(&network, 1).await);
        let _turn = soon(owner.lock_with("l", guarded())).await.unwrap();
        println!("> first owner");
        network.cut(addr(0), addr(1));
        let _next = soon(seed.lock("l")).await;
        println!("> second owner");
    });
    assert_eq!(fate(child, |_| ()), (true, vec!["first owner".into()]));
}

#[gms_lab::test]
fn a_turn_stays_guarded_after_its_member_has_stopped() {
    let child = in_child(&[], async |network| {
        // The lease of a sole seed has no end.
        let seed = member(&network, 0).await;
        let _turn = soon(seed.role_with("r", guarded()).unwrap().next()).await;
        println!("> owner");
        seed.leave().await;
        drop(seed);
        std::thread::sleep(T * 5);
    });
    assert_eq!(fate(child, |_| ()), (true, vec!["owner".into()]));
}

#[gms_lab::test]
fn renewed_dropped_and_untaken_turns_kill_nobody() {
    let child = in_child(&[], async |network| {
        let (_seed, owner) = (member(&network, 0).await, member(&network, 1).await);
        let _never_asked_for_its_turn = owner.role_with("idle", guarded()).unwrap();
        let _unguarded = soon(owner.lock("l")).await.unwrap();
        let turn = soon(owner.role_with("r", guarded()).unwrap().next()).await.unwrap();
        std::thread::sleep(T * 5 / 4);
        assert!(turn.is_valid());
        drop(turn);
        freeze();
    });
    assert_eq!(fate_after_freeze(child), (false, vec!["freezing".into(), "awake".into()]));
}

/// Says why roles, shards and locks all refuse the option.
async fn say_refusal(network: MemoryNetwork) {
    let gms = member(&network, 0).await;
    let Err(RoleError::Options(why)) = gms.role_with("r", guarded()) else { panic!("it was accepted") };
    assert_eq!(gms.shards_with("s", 2, guarded()).err(), Some(RoleError::Options(why.clone())));
    assert_eq!(gms.try_lock_with("l", guarded()).await.err(), Some(ClaimError::Options(why.clone())));
    println!("> {why}");
}

#[gms_lab::test]
fn a_refused_timer_is_an_error() {
    let child = in_child(&[], async |network| {
        setrlimit(Resource::RLIMIT_SIGPENDING, 0, 0).unwrap();
        say_refusal(network).await;
    });
    assert!(fate(child, |_| ()).1[0].contains("timer_create failed"));
}

#[gms_lab::test]
#[ignore = "needs user namespaces"]
fn process_one_gets_an_error() {
    let unshare = ["unshare", "--user", "--pid", "--fork"];
    let child = in_child(&unshare, say_refusal);
    assert!(fate(child, |_| ()).1[0].contains("process 1"));
}

#[gms_lab::test]
async fn a_claim_for_another_program_refuses_the_option() {
    let gms = member(&MemoryNetwork::new(), 0).await;
    let refusal = gms.claim(ClaimRequest::role("r").options(guarded())).await.err();
    assert!(matches!(refusal, Some(ClaimError::Options(OptionError::CannotKill(_)))), "{refusal:?}");
}
