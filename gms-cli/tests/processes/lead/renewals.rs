//! Tests how `gms`, as a member's client, renews its ownership of jobs, and gives it up when either dies. A
//! proxy between the two records and edits requests, to imitate a missing route or a dropped connection.

use std::net::{TcpListener, TcpStream};
use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::thread;

use super::watched::shelved;
use super::*;

/// Passes requests on to the host's member as `edit` returns them. Tells each, with the number of its connection.
pub(super) fn proxy(host: &Host, edit: fn(&str) -> String) -> (String, mpsc::Receiver<(usize, String)>) {
    numbering_proxy(host, move |_, request| edit(request))
}

/// The same, but `edit` also gets the number of the connection.
fn numbering_proxy(
    host: &Host,
    edit: impl Fn(usize, &str) -> String + Clone + Send + 'static,
) -> (String, mpsc::Receiver<(usize, String)>) {
    let (listener, member) = (TcpListener::bind("127.0.0.1:0").unwrap(), host.member.http.clone());
    let (at, (tell, requests)) = (listener.local_addr().unwrap().to_string(), mpsc::channel());
    thread::spawn(move || {
        for (number, mut near) in listener.incoming().flatten().enumerate() {
            let Ok(mut far) = TcpStream::connect(&member) else { return };
            let (mut from, mut to, tell) =
                (far.try_clone().unwrap(), near.try_clone().unwrap(), tell.clone());
            thread::spawn(move || std::io::copy(&mut from, &mut to));
            let edit = edit.clone();
            thread::spawn(move || {
                let mut bytes = vec![0; 1 << 16];
                while let Ok(length @ 1..) = near.read(&mut bytes) {
                    let request = edit(number, &String::from_utf8_lossy(&bytes[..length]));
                    let _ = (far.write_all(request.as_bytes()), tell.send((number, request)));
                }
            });
        }
    });
    (at, requests)
}

/// Runs a crontab through a proxy until one run has lasted longer than a lease. Returns the requests.
fn requests_of_a_crontab(edit: fn(&str) -> String) -> Vec<(usize, String)> {
    let host = Host::start();
    let (at, requests) = proxy(&host, edit);
    let long = format!("@every 1s sleep {}; echo attempt $GMS_ATTEMPT >> ends", 2 * T.as_secs());
    host.crontab("jobs", &format!("{long}\n@every 1s echo short\n@yearly true"));
    let _cron = host.spawn(&format!("gms cron jobs --at {at}"));
    host.wait_for("ends", "attempt 1");
    requests.try_iter().collect()
}

#[test]
fn one_request_renews_a_crontab_even_while_its_output_hangs() {
    let requests =
        requests_of_a_crontab(|it| if it.contains("/runs HTTP") { String::new() } else { it.into() });
    assert!(requests.iter().any(|(_, request)| request.is_empty()), "no output was held up");
    assert!(!requests.iter().any(|(_, request)| request.contains("/renew HTTP")));
    let renewals: Vec<_> =
        requests.iter().filter(|(_, request)| request.contains("/renewals HTTP")).collect();
    assert!(renewals.array_windows().any(|[a, b]| a.0 == b.0), "no connection was kept");
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_crontab_renews_each_claim_without_sessions() {
    let requests = requests_of_a_crontab(|it| it.replace("/v1/renewals", "/v1/unknown"));
    let was_asked = |path| requests.iter().any(|(_, it)| it.contains(path));
    assert!(was_asked("/v1/unknown") && was_asked("/renew HTTP"));
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn runs_outlive_silently_dropped_connections() {
    drop_connections(|it| it.into());
}

#[test]
#[ignore = "slow, so .ci/run runs it"]
fn single_renewals_outlive_silently_dropped_connections() {
    drop_connections(|it| it.replace("/v1/renewals", "/v1/unknown"));
}

/// Silences a crontab's connections while its jobs run, and passes new ones.
fn drop_connections(edit: fn(&str) -> String) {
    let (timeout, jobs) = (2 * T, 10);
    let host = Host::with_timeout(timeout);
    let dropped = Arc::new(AtomicUsize::new(0));
    let below = Arc::clone(&dropped);
    let (at, requests) = numbering_proxy(&host, move |number, request| {
        // Slow requests overlap, which fills the client's pool.
        thread::sleep(timeout / 40);
        if number < below.load(SeqCst) { String::new() } else { edit(request) }
    });
    // No run ends, so a job starts again only if it has lost its turn.
    let run = format!("echo >> begun; sleep {}; echo >> lasted; sleep 600", 2 * timeout.as_secs());
    let lines: Vec<_> = (0..jobs).map(|n| format!("# gms: name=j{n}\n@every 1s {run}")).collect();
    host.crontab("jobs", &lines.join("\n"));
    let _cron = host.spawn(&format!("gms cron jobs --at {at}"));
    wait_until("all jobs run", || host.read("begun").lines().count() >= jobs);
    dropped.store(requests.try_iter().map(|(number, _)| number + 1).max().unwrap(), SeqCst);
    wait_until("all runs have lasted", || host.read("lasted").lines().count() >= jobs);
    assert!(requests.try_iter().any(|(_, request)| request.is_empty()), "no request was dropped");
    assert_eq!(host.read("begun").lines().count(), jobs, "a run lost its turn");
}

//= docs/protocol.md#cl-10
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_killed_member_costs_only_the_stop_of_the_whole_program() {
    // Only the clock tells a release from a lapse, so the two must be far apart.
    let timeout = 5 * T;
    let host = Host::with_timeout(timeout);
    let mut other = host.join("b", &[]);
    // The shell ends at once, but a process outside its group takes a second.
    host.write("slow", format!("trap 'sleep 1; exit' TERM; {WORK}"));
    let _owner = host.spawn("gms lead x --at unix:b.sock -- sh -c 'setsid sh slow & wait'");
    let (stray, _) = host.program(0);
    let _standby = host.spawn(r#"gms lead x --at unix:a.sock -- sh -c "$WORK""#);
    other.signal(Signal::KILL);
    let killed = Instant::now();
    other.ended();
    let _restarted = host.join("b", &[]);
    host.program(1);
    assert!(!is_running(stray));
    assert!(killed.elapsed() < timeout * 3 / 4, "the role waited for its time to run out");
}

//= docs/protocol.md#cl-4
#[test]
#[ignore = "slow, so .ci/run runs it"]
fn a_job_that_has_left_its_group_does_not_pass_for_dead() {
    let host = Host::start();
    host.write("work", WORK);
    host.crontab("jobs", "# gms: name=x\n@every 1s setsid sh work & wait\n# gms: name=other\n@yearly true");
    let cron = host.spawn("gms cron jobs --at $GMS_AT");
    host.program(0);
    let outer = children(cron.pid())[0];
    wait_until("the stray has a tripwire", || shelved(outer) > 2);
    // All jobs share one proof, and the end of this run must not restore it.
    host.expect("gms roles run other --wait", 0, "");
    let (guardians, killed) = ([outer, children(outer)[0]], Instant::now());
    for sent in [Signal::STOP, Signal::KILL] {
        cron.signal(sent);
        guardians.iter().for_each(|guardian| _ = send_signal(*guardian, sent));
    }
    wait_until("the turn has ended", || host.member.http("GET /v1/roles/x/active", "").0 != 200);
    assert!(killed.elapsed() > T / 5, "the member did not wait for the time that it had given");
}
