//! Measures the network traffic that one run of a cron job causes among three hosts.
//!
//! The hosts share a crontab, and store job state on disk (`--durable-schedules`). One job runs
//! every two seconds, and the others are never due. The benchmark counts the bytes sent during
//! several runs. Then it pauses the job, measures the idle traffic, and subtracts that.
//!
//! Each host is a network namespace with its own byte counter. A *place* is a host's index.

use std::time::Duration;

use super::{Build, CronArgs, LOOK_EVERY, NEVER, Runner};
use crate::harness::{Cluster, Failure, Interrupt, Running, SELDOM, Setup, Used, name, now};

const HOSTS: usize = 3;
const PERIOD: Duration = Duration::from_secs(2);

/// The bytes that all hosts send together, including Ethernet headers.
pub(super) struct Traffic {
    /// Bytes for each run, after subtracting the idle traffic.
    pub(super) per_run: f64,
    pub(super) per_idle_second: f64,
}

/// The three hosts and their processes.
struct Site {
    // Dropped in this order: processes before their network.
    clients: Vec<Running>,
    members: Vec<Running>,
    cluster: Cluster,
}

pub(super) fn measure(
    (runner, build): (Runner, &Build),
    args: &CronArgs,
    jobs: u16,
    interrupt: &Interrupt,
) -> Result<Traffic, Failure> {
    let setup = Setup::on_loopback(Some(build.program.clone()), HOSTS, args.member_timeout)?;
    let cluster = Cluster::new(Setup { in_lab: true, ..setup }, interrupt.clone())?;
    let mut site = Site { clients: Vec::new(), members: Vec::new(), cluster };
    site.start(runner, jobs, args.member_timeout)?;
    site.until_settled(jobs)?;
    // Start and stop counting between two runs, so that only whole runs are counted.
    let first = site.until_runs(starts(&site.cluster) + 2)?;
    let (began, before) = (now(), site.sent()?);
    let runs = site.until_runs(first + usize::from(args.runs))? - first;
    let (took, busy) = (Duration::from_nanos(now() - began), site.sent()? - before);

    site.cluster.gms(0, &["roles", "pause", "busy"])?;
    std::thread::sleep(PERIOD);
    let before = site.sent()?;
    std::thread::sleep(args.member_timeout);
    let per_idle_second = (site.sent()? - before) / args.member_timeout.as_secs_f64();
    Ok(Traffic { per_run: (busy - per_idle_second * took.as_secs_f64()) / runs as f64, per_idle_second })
}

impl Site {
    fn start(&mut self, runner: Runner, jobs: u16, timeout: Duration) -> Result<(), Failure> {
        let cluster = &self.cluster;
        let idle: String = (1..jobs).map(|n| format!("# gms: name=idle{n}\n{NEVER} true\n")).collect();
        let busy = format!("# gms: name=busy\n@every {PERIOD:?} echo >>starts\n");
        let home = cluster.folder.path().display();
        cluster.write("jobs", &format!("MAILTO=\"\"\nHOME={home}\n{busy}{idle}"))?;
        cluster.gms(0, &["keygen", "--out=gms.key"])?;
        for place in 0..HOSTS {
            let (host, http, ms) = (name(place), cluster.http(place), timeout.as_millis());
            // With equal priorities, jobs would be rebalanced across hosts during the measurement.
            let cron = format!("cron jobs --priority={}", HOSTS - place);
            let member = format!(
                "./gms {} {} --key=gms.key --http={http} --socket={host}.sock --member-timeout={ms}ms \
                 --state-dir={host} --durable-schedules",
                if runner == Runner::Client { "run" } else { cron.as_str() },
                cluster.member_flags(place, HOSTS).join(" "),
            );
            self.members.push(cluster.start(place, "member", &member)?);
            if runner == Runner::Client {
                let client = format!("./gms {cron} --at=unix:{host}.sock");
                self.clients.push(cluster.start(place, "client", &client)?);
            }
        }
        Ok(())
    }

    /// Waits until all hosts are candidates for each job, and its owner has announced the next run.
    fn until_settled(&mut self, jobs: u16) -> Result<(), Failure> {
        self.cluster.wait_for("not all jobs got an owner", LOOK_EVERY, |cluster| {
            Ok((super::settled(&cluster.json(0, "roles"), HOSTS) == usize::from(jobs)).then_some(()))
        })
    }

    /// Waits until at least `count` runs have started, and returns their number.
    fn until_runs(&mut self, count: usize) -> Result<usize, Failure> {
        self.cluster.wait_for("too few runs started", SELDOM, |cluster| {
            Ok(Some(starts(cluster)).filter(|started| *started >= count))
        })?;
        // Give the last run's result time to reach all hosts.
        std::thread::sleep(PERIOD / 2);
        Ok(starts(&self.cluster))
    }

    fn sent(&self) -> Result<f64, Failure> {
        self.members.iter().map(|member| Ok(Used::of(member.0.id())?.bytes as f64)).sum()
    }
}

fn starts(cluster: &Cluster) -> usize {
    cluster.text_of("starts").lines().count()
}
