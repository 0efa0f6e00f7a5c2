//! `gms-bench replicas`: measures how soon identical replicas replace a killed voter, and whether
//! they notice the kill as soon as a cluster with fixed voters does.
//!
//! Two clusters of `gms run` stand side by side, and lose a voter in turn. The times come from the
//! survivors' events about each view. Those events don't name the voters. So the benchmark asks the
//! coordinator until it has three again, and takes its view of that moment. That view may be later
//! than the promotion, but never earlier. A *place* is a member's index.

use std::fs::File;
use std::path::PathBuf;
use std::time::{Duration, SystemTime};

use gms_core::clock;
use serde::Serialize;
use serde_json::{Value, json};

use crate::harness::args::program;
use crate::harness::{
    Cluster, DASH, Failure, GMS, Interrupt, Running, SELDOM, Setup, Spread, Tail, create_out, median, name,
    nanos, now, phase, print, raise_descriptors, table, tell, time, write_json,
};

const VOTERS: usize = 3;
/// The default of `gms`, and the target for a replacement.
const MEMBER_TIMEOUT: Duration = Duration::from_secs(5);
/// A new voter needs this long before it votes on all removals.
const REST: Duration = Duration::from_millis(6250);
/// How long the members have the machine to themselves, before and after a kill.
const QUIET: Duration = Duration::from_millis(500);

/// `gms-bench replicas`
#[derive(Debug, clap::Args)]
pub(crate) struct ReplicasArgs {
    /// Sizes of the clusters, separated by commas
    #[arg(long, value_delimiter = ',', default_value = "10,300", value_parser = clap::value_parser!(u16).range(4..=1000))]
    members: Vec<u16>,
    /// Number of kills in each cluster
    #[arg(long, default_value_t = 6, value_parser = clap::value_parser!(u16).range(1..=1000))]
    pairs: u16,
    /// The build of gms to measure. Default: this checkout's
    #[arg(long, value_name = "PATH", value_parser = program)]
    gms: Option<PathBuf>,
    /// Another build of gms, whose replicas take turns with the other two clusters
    #[arg(long, value_name = "PATH", value_parser = program)]
    baseline: Option<PathBuf>,
    /// Where the raw results go
    #[arg(long, value_name = "DIR", default_value = "target/gms-bench")]
    out: PathBuf,
}

/// The seconds from each kill until the last survivor had a certain view.
#[derive(Debug, Default, Serialize)]
struct Samples {
    /// A view without the victim.
    noticed_s: Vec<f64>,
    /// A view with three voters again. Fixed voters have none.
    restored_s: Vec<f64>,
}

pub(crate) fn command(args: &ReplicasArgs) -> Result<(), Failure> {
    create_out(&args.out)?;
    raise_descriptors()?;
    let (interrupt, mut chance) = (Interrupt::on_signals()?, fastrand::Rng::with_seed(now()));
    let (mut rows, mut raw, mut slowest) = (Vec::new(), Vec::new(), 0.0_f64);
    for &size in &args.members {
        let start = |gms, has_replicas| Side::start(gms, size.into(), has_replicas, &interrupt);
        let mut sides = vec![start(args.gms.clone(), false)?, start(args.gms.clone(), true)?];
        sides.extend(args.baseline.clone().map(|old| start(Some(old), true)).transpose()?);
        for pair in 1..=args.pairs {
            tell(&format!("{size} members: pair {pair} of {}", args.pairs));
            // Heartbeats come once a second, so a fixed moment would bias the result.
            let delay = Duration::from_secs_f64(phase::of(usize::from(pair - 1), args.pairs.into()));
            let voter = chance.usize(..VOTERS - 1);
            sides.iter_mut().try_for_each(|side| side.measure(voter, delay))?;
        }
        let (seeds, replicas) = (&sides[0].samples, &sides[1].samples);
        let baseline = sides.get(2).map(|side| &side.samples);
        let noticed = |it: &Samples| median(it.noticed_s.clone()).map_or_else(|| DASH.into(), time);
        let restored = Spread::of(replicas.restored_s.clone()).expect("there is at least one pair");
        slowest = slowest.max(restored.max);
        let text = |it: Spread| format!("{} ({})", time(it.median), time(it.max));
        let old = baseline.and_then(|it| Spread::of(it.restored_s.clone())).map_or_else(|| DASH.into(), text);
        rows.push([size.to_string(), noticed(seeds), noticed(replicas), text(restored), old]);
        raw.push(json!({ "members": size, "seeds": seeds, "replicas": replicas, "baseline": baseline }));
        write_json(&args.out, "replicas.json", &raw)?;
    }
    let head =
        ["members", "noticed: fixed voters", "noticed: replicas", "voter replaced (slowest)", "baseline"];
    print(&format!("Medians, from a voter's kill until every survivor knows.\n\n{}", table(&head, rows)))?;
    if slowest > MEMBER_TIMEOUT.as_secs_f64() {
        return Err(Failure::fault(format!("a replacement took {}, over one member timeout", time(slowest))));
    }
    Ok(())
}

/// One cluster of a pair.
struct Side {
    // Dropped in this order: processes before their folder.
    members: Vec<Member>,
    cluster: Cluster,
    /// When it last had all its members back.
    whole_at: u64,
    samples: Samples,
}

struct Member {
    process: Running,
    events: Tail,
    /// Its events about views since the last kill. They stay text, because few need parsing.
    views: Vec<String>,
}

impl Side {
    fn start(
        gms: Option<PathBuf>,
        size: usize,
        has_replicas: bool,
        interrupt: &Interrupt,
    ) -> Result<Self, Failure> {
        let setup = Setup::on_loopback(gms, size, MEMBER_TIMEOUT)?;
        let mut cluster = Cluster::new(setup, interrupt.clone())?;
        cluster.has_replicas = has_replicas;
        cluster.gms(0, &["keygen", "--out=gms.key"])?;
        let mut side = Self { members: Vec::new(), cluster, whole_at: 0, samples: Samples::default() };
        for place in 0..size {
            interrupt.check()?;
            if has_replicas && place == VOTERS {
                side.bootstrap()?;
            }
            side.members.push(side.launch(place)?);
        }
        side.until_whole().map(|()| side)
    }

    fn bootstrap(&mut self) -> Result<(), Failure> {
        self.cluster.wait_for("the first replicas did not start", SELDOM, |cluster| {
            if self.members.iter_mut().any(|member| matches!(member.process.0.try_wait(), Ok(Some(_)))) {
                return Err(cluster.give_up("a replica has ended"));
            }
            Ok((0..VOTERS).all(|place| !cluster.text_of(&events_file(place)).is_empty()).then_some(()))
        })?;
        self.cluster.gms(0, &["bootstrap"]).map(drop)
    }

    fn launch(&self, place: usize) -> Result<Member, Failure> {
        // The events go to a file, so that no reader takes the processor from the members.
        let path = self.cluster.folder.path().join(events_file(place));
        let (out, events) = (File::create(&path).map_err(failed)?, File::open(&path).map_err(failed)?);
        let (flags, http) = (self.cluster.member_flags(place, VOTERS).join(" "), self.cluster.http(place));
        let line = format!("./{GMS} run --json --no-evidence --key=gms.key --http={http} {flags}");
        let words = line.split(' ').map(Into::into).collect();
        let process = self.cluster.spawn_reporter(place, words, &name(place), |it| it.stdout(out))?;
        Ok(Member { process, events: Tail::new(events), views: Vec::new() })
    }

    /// Kills one of the voters that don't coordinate, and then starts a new process in its place.
    fn measure(&mut self, voter: usize, delay: Duration) -> Result<(), Failure> {
        let (voters, _) = self.until_voters(0, None)?;
        let (coordinator, victim, size) = (voters[0], voters[1 + voter], self.members.len());
        let rest = Duration::from_nanos((self.whole_at + nanos(REST)).saturating_sub(now()));
        self.cluster.until(rest.max(QUIET) + delay, |_| false)?;
        self.members.iter_mut().for_each(|member| member.views.clear());
        let killed_at = clock::wall();
        self.members[victim].process.0.kill().map_err(failed)?;
        std::thread::sleep(QUIET);
        // The size also shows that no healthy member was removed.
        let lacks_victim = |view: &Value| {
            view["members"]
                .as_array()
                .is_some_and(|all| all.len() == size - 1 && !all.contains(&name(victim).into()))
        };
        if self.cluster.has_replicas {
            let (_, token) = self.until_voters(coordinator, Some(victim))?;
            let is_restored = |view: &Value| lacks_victim(view) && view["token"].as_u64() >= Some(token);
            let restored = self.until_survivors_have(victim, killed_at, is_restored)?;
            self.samples.restored_s.push(restored);
        }
        let noticed = self.until_survivors_have(victim, killed_at, lacks_victim)?;
        self.samples.noticed_s.push(noticed);
        self.members[victim] = self.launch(victim)?;
        self.until_whole()
    }

    /// Waits until the member `at` is in contact with a full list of voters. Returns their places,
    /// with the coordinator first, and the token of its view.
    fn until_voters(&mut self, at: usize, victim: Option<usize>) -> Result<(Vec<usize>, u64), Failure> {
        let size = self.members.len();
        let voter = |seat: &Value| {
            (0..size)
                .find(|it| seat["reachable"] == true && seat["member"] == name(*it) && Some(*it) != victim)
        };
        self.cluster.wait_for("no full list of voters", SELDOM * 2, |cluster| {
            let seats = cluster.json(at, "seeds")["seeds"].take();
            let voters: Option<Vec<usize>> = seats.as_array().and_then(|all| all.iter().map(voter).collect());
            let Some(mut voters) = voters.filter(|all| all.len() == VOTERS) else { return Ok(None) };
            let view = cluster.json(at, "view");
            voters.sort_by_key(|place| view["coordinator"] != name(*place));
            Ok(view["token"].as_u64().map(|token| (voters, token)))
        })
    }

    /// Returns the seconds from `since` until the last survivor had such a view.
    fn until_survivors_have(
        &mut self,
        victim: usize,
        since: SystemTime,
        is_it: impl Fn(&Value) -> bool,
    ) -> Result<f64, Failure> {
        let seconds = |line: &String| {
            let view = line.parse().ok().filter(&is_it)?;
            Some(
                humantime::parse_rfc3339(view["at"].as_str()?)
                    .ok()?
                    .duration_since(since)
                    .ok()?
                    .as_secs_f64(),
            )
        };
        let mut survivors = (0..self.members.len()).filter(|place| *place != victim);
        survivors.try_fold(0.0, |last, place| {
            Ok(self.until(place, |views| views.iter().find_map(seconds))?.max(last))
        })
    }

    fn until_whole(&mut self) -> Result<(), Failure> {
        let size = self.members.len();
        let has_all = |views: &[String]| {
            (views.last()?.parse::<Value>().ok()?["members"].as_array()?.len() == size).then_some(())
        };
        (0..size).try_for_each(|place| self.until(place, has_all))?;
        self.until_voters(0, None)?;
        self.whole_at = now();
        Ok(())
    }

    /// Waits until `find` has a result for a member's views.
    fn until<T>(&mut self, place: usize, find: impl Fn(&[String]) -> Option<T>) -> Result<T, Failure> {
        let Member { process, events, views } = &mut self.members[place];
        let mut look = |cluster: &mut Cluster| {
            if process.0.try_wait().map_err(failed)?.is_some() {
                return Err(cluster.give_up(&format!("{} has ended", name(place))));
            }
            let keep = |line: &str| views.extend(line.contains(r#""members":["#).then(|| line.to_owned()));
            events.read(keep).map_err(failed)?;
            Ok(find(views))
        };
        match look(&mut self.cluster)? {
            Some(found) => Ok(found),
            None => {
                self.cluster.wait_for(&format!("{} did not get the expected view", name(place)), SELDOM, look)
            }
        }
    }
}

impl Drop for Side {
    fn drop(&mut self) {
        // Kill all before waiting for any, or the survivors would handle each death.
        self.members.iter_mut().for_each(|member| drop(member.process.0.kill()));
    }
}

fn events_file(place: usize) -> String {
    format!("{}.events", name(place))
}

fn failed(error: std::io::Error) -> Failure {
    Failure::fault(format!("the members can't be run ({error}): check TMPDIR and the limits of this process"))
}
