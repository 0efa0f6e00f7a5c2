//! At the limit of tasks, `gms` starts or says why not.

use crate::support::*;

/// Lets another user reach the program.
const MAY_READ: &str = "--inh-caps=+dac_read_search --ambient-caps=+dac_read_search";

#[test]
#[ignore = "needs root"]
fn each_refused_thread_is_explained() {
    // The kernel counts all tasks of a user, even those that have ended and wait to be reaped. So each try has its own.
    let mut users = 63_000..;
    let lead = "lead x --alone --exit --bind 127.0.0.1:0 --http 127.0.0.1:0 --member-timeout 500ms";
    let leads = ["udp", "quic"].map(|transport| format!("{lead} --transport {transport} -- true"));
    for command in
        [&leads[0], &leads[1], "doctor --bind 127.0.0.1:0 --http off", "simulate --members 3 --seeds 2"]
    {
        let succeeds_within = |(limit, user)| {
            let words = format!("--reuid={user} {MAY_READ} prlimit --nproc={limit}");
            let mut limited = build("setpriv", &words.split(' ').collect::<Vec<_>>());
            let log = tempfile::NamedTempFile::new().unwrap();
            limited.arg(gms(&[]).get_program()).args(command.split(' '));
            limited.stdout(log.as_file().try_clone().unwrap()).stderr(log.as_file().try_clone().unwrap());
            let (mut process, read) = (Guard(limited.spawn().unwrap()), || fs::read_to_string(&log).unwrap());
            // A member that only lacks the processes for its program keeps trying.
            let mut ended = || process.0.try_wait().unwrap();
            wait_until("it ends or tries again", || ended().is_some() || read().contains("started again"));
            let (succeeds, said) = (ended().is_some_and(|status| status.success()), read());
            let is_explained = said.contains("(os error 11)") && !said.contains("panicked");
            assert!(succeeds || is_explained, "{command}, with {limit} tasks: {said}");
            succeeds
        };
        assert!((1..40).zip(&mut users).any(succeeds_within), "{command}");
    }
}
