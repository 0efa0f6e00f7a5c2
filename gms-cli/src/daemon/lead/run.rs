//! One run of the program, as the member sees it: it opens the gate and renews the guardians' permission.

use std::io;
use std::pin::pin;
use std::time::Duration;

use gms_core::{Timestamp, clock};
use tokio::time::sleep;

use super::candidate::Turn;
use super::link::{Notice, Permission, ToGuardian};
use super::standby::{Guardians, Standby};
use super::{Job, guardian, reach};

/// The exit code after `--run-timeout`, as `timeout(1)` has it.
pub(super) const TIMED_OUT: i32 = 124;
/// Shortest pause between two permissions.
const PAUSE_MIN: Duration = Duration::from_millis(1);

/// How one run of the program ended.
pub(super) enum Ended {
    /// By itself, with this exit code.
    ByItself(i32),
    /// The member or a guardian stopped it, with this exit code.
    Told(i32),
    /// A guardian died with this exit code, and took the program with it.
    WithGuardian(i32),
    /// It was stopped after `--run-timeout`.
    TimedOut,
    /// It had to stop before it had started.
    NotStarted,
}

/// Runs the program once: until it ends, the lease runs short, the job must stop, or `turn_is_over`.
pub(super) async fn once(
    job: &Job,
    standby: &mut Standby,
    turn: &Turn,
    variables: &[(&str, String)],
    turn_is_over: impl Future<Output = ()>,
) -> io::Result<Ended> {
    let told = async {
        tokio::select! {
            () = turn_is_over => {}
            () = job.must_stop() => {}
        }
    };
    let (t, mut told) = (turn.member_timeout(), pin!(told));
    tokio::select! {
        biased;
        () = &mut told => return Ok(Ended::NotStarted),
        prepared = standby.prepare(job) => prepared?,
    }
    // With less, the program would get SIGTERM as soon as it has started.
    while turn.remaining() <= t / 4 {
        tokio::select! {
            () = &mut told => return Ok(Ended::NotStarted),
            () = sleep(t / 100) => {}
        }
    }
    let (guardians, mut gate) = standby.take().expect("they were prepared above");
    let mut run = Run { job, turn, t, stop_began: None, timed_out: false, had_leftovers: false };
    let (_, permission) = run.permission(&guardians.links);
    // The permission of the standby never runs out, so both guardians must have this one first.
    guardians.links.iter().try_for_each(|link| link.permit(permission))?;
    job.caller.set_program(gate.process);
    let variables = [&[("GMS_TOKEN", turn.token().to_string())], variables].concat();
    // After an error the program may or may not run. The guardians report its end in both cases.
    let gate = gate.open(permission, &variables).await.ok().map(|()| gate);
    let ended = run.follow(guardians, permission, told).await;
    job.caller.set_program(None);
    let daemonized = run.had_leftovers && matches!(ended, Ok(Ended::ByItself(0)));
    if daemonized {
        tracing::warn!(
            "the program left processes in the background, which gms killed: keep it in the foreground"
        );
    }
    job.condition.update(|facts| (facts.suspended, facts.daemonized) = (false, daemonized));
    if gate.is_some_and(|gate| gate.was_missed()) { Ok(Ended::NotStarted) } else { ended }
}

struct Run<'a> {
    job: &'a Job,
    turn: &'a Turn,
    t: Duration,
    /// Since when the program is to end, however long the turn lasts.
    stop_began: Option<Timestamp>,
    timed_out: bool,
    had_leftovers: bool,
}

impl Run<'_> {
    /// Renews the `first` permission until the program has ended.
    async fn follow(
        &mut self,
        guardians: &mut Guardians,
        first: Permission,
        mut told: impl Future<Output = ()> + Unpin,
    ) -> io::Result<Ended> {
        let (job, t) = (self.job, self.t);
        let mut check = pin!(reach::check(guardians.tree.roots(), t, &job.condition));
        let mut time_is_up = pin!(sleep(job.run_timeout.unwrap_or(Duration::MAX)));
        let (mut overdue_at, mut sent) = (None, (clock::now(), first));
        let (code, is_own_code) = loop {
            let (now, permission) = sent;
            if now >= permission.kill_at {
                overdue_at.get_or_insert(now + t / 20);
            }
            if overdue_at.is_some_and(|at| now >= at) {
                // The guardians had their time: both are frozen.
                guardians.tree.kill();
            }
            tokio::select! {
                biased;
                code = guardians.all_clear.take() => break (code, true),
                status = guardians.outer.wait() => {
                    let is_own_code = guardians.all_clear.was_given();
                    guardians.clean_up(&status).await;
                    break (guardian::code_of(status?), is_own_code);
                }
                () = &mut told, if self.stop_began.is_none() => self.stop_began = Some(clock::now()),
                () = &mut time_is_up, if self.stop_began.is_none() => {
                    tracing::warn!(role = job.role, "the run has reached --run-timeout: gms stops the program");
                    (self.stop_began, self.timed_out) = (Some(clock::now()), true);
                }
                never = &mut check => match never {},
                () = sleep(pause(permission, now, t)) => {}
            }
            sent = self.permission(&guardians.links);
            // After an error, the last one runs out.
            guardians.links.iter().for_each(|link| drop(link.permit(sent.1)));
        };
        self.take_notices(&guardians.links);
        Ok(match self.stop_began {
            Some(_) if self.timed_out => Ended::TimedOut,
            Some(_) => Ended::Told(code),
            None if is_own_code => Ended::ByItself(code),
            None => Ended::WithGuardian(code),
        })
    }

    /// Makes a permission: SIGTERM T/5 before the turn ends, and SIGKILL T/10 before. Returns it, and when it was made.
    fn permission(&mut self, links: &[ToGuardian]) -> (Timestamp, Permission) {
        self.take_notices(links);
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
        (now, permission)
    }

    /// A stop that a guardian has begun is finished, even if the lease comes back.
    fn take_notices(&mut self, links: &[ToGuardian]) {
        for notice in links.iter().filter_map(ToGuardian::take_notice) {
            self.had_leftovers |= notice == Notice::Leftovers;
            if notice == Notice::Stop && self.stop_began.is_none() {
                tracing::warn!(
                    role = self.job.role,
                    "the lease was not renewed in time: gms stops the program"
                );
                self.stop_began = Some(clock::now());
            }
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
