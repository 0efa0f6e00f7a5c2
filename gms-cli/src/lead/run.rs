//! One run of the program, as the member sees it: it starts the guardians and renews their permission.

use std::io;
use std::os::fd::AsFd;
use std::pin::pin;
use std::time::Duration;

use gms_core::{Timestamp, Turn, clock};
use tokio::process::{Child, Command};
use tokio::time::sleep;

use super::link::{Permission, ToGuardian};
use super::tree::Tree;
use super::{Job, guardian, reach};

/// Shortest pause between two permissions.
const PAUSE_MIN: Duration = Duration::from_millis(1);
/// Exit code of a Rust program that panicked.
const PANICKED: i32 = 101;

/// How one run of the program ended.
pub(super) enum Ended {
    /// By itself, with this exit code.
    ByItself(i32),
    /// The member or a guardian stopped it.
    Told,
}

/// Runs the program once: until it ends, the lease runs short, or the member is `told` to stop it. `t` is the member timeout.
pub(super) async fn once(
    job: &Job,
    turn: &Turn,
    t: Duration,
    told: impl Future<Output = ()>,
) -> io::Result<Ended> {
    let mut told = pin!(told);
    // With less, the program would get SIGTERM as soon as it has started.
    while turn.remaining() <= t / 4 {
        tokio::select! {
            () = &mut told => return Ok(Ended::Told),
            () = sleep(t / 100) => {}
        }
    }
    let mut run = Run { job, turn, t, links: [ToGuardian::new()?, ToGuardian::new()?], stop_began: None };
    let mut tree = Tree::of_member();
    let mut outer = run.start()?;
    let mut check = pin!(reach::check(tree.roots(), t));
    let mut overdue_at = None;
    let status = loop {
        let (now, permission) = run.renew();
        if now >= permission.kill_at {
            overdue_at.get_or_insert(now + t / 20);
        }
        if overdue_at.is_some_and(|at| now >= at) {
            // The guardians had their time: both are frozen.
            tree.kill();
        }
        tokio::select! {
            biased;
            status = outer.wait() => break status,
            () = &mut told, if run.stop_began.is_none() => run.stop_began = Some(clock::now()),
            never = &mut check => match never {},
            () = sleep(pause(permission, now, t)) => {}
        }
    };
    if !status.as_ref().is_ok_and(|status| status.code().is_some_and(|code| code != PANICKED)) {
        // The outer guardian did not see the end of the others.
        tree.end().await;
    }
    run.take_reports();
    Ok(if run.stop_began.is_some() { Ended::Told } else { Ended::ByItself(guardian::code_of(status?)) })
}

struct Run<'a> {
    job: &'a Job,
    turn: &'a Turn,
    t: Duration,
    /// One for each guardian.
    links: [ToGuardian; 2],
    /// Since when the program is to end, however long the turn lasts.
    stop_began: Option<Timestamp>,
}

impl Run<'_> {
    /// Starts the outer guardian, which starts the inner one, which starts the program.
    fn start(&mut self) -> io::Result<Child> {
        self.renew();
        let Job { role, program, sockets, watches, .. } = self.job;
        // Guardians close them in this order. A watcher that sees its connection end must find the port closed.
        let held: Vec<_> = sockets.iter().map(AsFd::as_fd).chain([watches.as_fd()]).collect();
        let links = self.links.each_ref().map(ToGuardian::far_end);
        let mut command = Command::from(guardian::next_in_line(program, &links, &held)?);
        command.env("GMS_ROLE", role).env("GMS_TOKEN", self.turn.token().0.to_string()).spawn()
    }

    /// Sends a permission: SIGTERM T/5 before the turn ends, and SIGKILL T/10 before. Returns it, and when it was made.
    fn renew(&mut self) -> (Timestamp, Permission) {
        self.take_reports();
        // The clock comes first: a member that is frozen between these two lines must not add that time to the lease.
        let now = clock::now();
        let remaining = self.turn.remaining();
        let [term_at, kill_at] =
            [self.t / 5, self.t / 10].map(|margin| now + remaining.saturating_sub(margin));
        let permission = match self.stop_began {
            None => Permission { term_at, kill_at },
            Some(began) => Permission { term_at: began, kill_at: kill_at.min(began + self.job.stop_timeout) },
        };
        if now >= kill_at {
            // Frozen guardians report nothing.
            self.stop_began.get_or_insert(now);
        }
        self.links.iter().for_each(|link| link.permit(permission));
        (now, permission)
    }

    /// A stop that a guardian has begun is finished, even if the lease comes back.
    fn take_reports(&mut self) {
        if self.stop_began.is_none() && self.links.iter().any(ToGuardian::take_report) {
            tracing::warn!(
                role = self.job.role,
                "the lease was not renewed in time: this member stops the program"
            );
            self.stop_began = Some(clock::now());
        }
    }
}

/// How long the member waits until the next permission. The closer a signal is, the sooner the guardians must learn of
/// a renewed lease.
fn pause(permission: Permission, now: Timestamp, t: Duration) -> Duration {
    let next_signal = [permission.term_at, permission.kill_at].into_iter().find(|at| *at > now);
    next_signal.map_or(Duration::MAX, |at| at.since(now) / 4).min(t / 20).max(PAUSE_MIN)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_late_renewal_comes_before_the_signal() {
        let (t, at) = (Duration::from_secs(5), Timestamp::from_millis);
        let permission = Permission { term_at: at(4000), kill_at: at(4500) };
        for (times, signal) in [(0..3999, permission.term_at), (4000..4499, permission.kill_at)] {
            for now in times.map(at) {
                assert!(now + pause(permission, now, t) < signal, "{now:?}");
            }
        }
        assert_eq!(pause(permission, at(2500), t), t / 20, "a healthy member is in no hurry");
    }
}
