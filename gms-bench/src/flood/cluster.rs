//! Members with a key, each a process that runs `gms run`.

use std::fs::{File, Permissions};
use std::io::{BufRead as _, BufReader, Write as _};
use std::net::SocketAddr;
use std::os::unix::fs::PermissionsExt as _;
use std::path::Path;
use std::process::{Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::time::Duration;

use gms_api::client::{Blocking, Client};
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::nanos;
use crate::failure::Failure;
use crate::interrupt::Interrupt;
use crate::line::now;
use crate::net::Net;
use crate::tethered::{Running, folder_with_gms};

/// How often somebody is asked how it is.
const TICK: Duration = Duration::from_millis(50);
/// How long anything may take.
const PATIENCE: Duration = Duration::from_secs(120);

/// An event of a member.
#[derive(Debug)]
pub(super) struct Told {
    pub(super) place: usize,
    pub(super) at: u64,
    pub(super) event: Value,
}

/// The cluster. Dropping it kills its members.
#[derive(Debug)]
pub(super) struct Cluster {
    members: Vec<Running>,
    net: Net,
    _dir: TempDir,
    events: Receiver<Told>,
    interrupt: Interrupt,
}

impl Cluster {
    /// Starts so many members, all of them seeds.
    pub(super) fn start(size: usize, timeout: Duration, interrupt: Interrupt) -> Result<Self, Failure> {
        let failed = |error: std::io::Error| Failure::fault(format!("the cluster can't be started: {error}"));
        let dir = folder_with_gms().map_err(failed)?;
        let key = gms_udp::Key::generate().map_err(failed)?;
        let mut file = File::create(dir.path().join("key")).map_err(failed)?;
        file.set_permissions(Permissions::from_mode(0o600)).map_err(failed)?;
        file.write_all(key.as_bytes()).map_err(failed)?;
        let (net, (tell, events)) = (Net::new(size, false)?, channel());
        let mut members = Vec::new();
        for place in 0..size {
            members.push(spawn(&net, (place, size), timeout, dir.path(), tell.clone()).map_err(failed)?);
        }
        Ok(Self { members, net, _dir: dir, events, interrupt })
    }

    /// Where a member listens.
    pub(super) fn address(&self, place: usize) -> SocketAddr {
        self.net.address(place)
    }

    pub(super) fn kill(&mut self, place: usize) -> Result<(), Failure> {
        let killed = self.members[place].0.kill();
        killed.map_err(|error| Failure::fault(format!("{} can't be killed: {error}", name(place))))
    }

    /// Memory that a member has in use, in bytes.
    pub(super) fn memory(&self, place: usize) -> u64 {
        let status = std::fs::read_to_string(format!("/proc/{}/status", self.members[place].0.id()));
        let status = status.unwrap_or_default();
        let kilobytes =
            status.lines().find_map(|line| line.strip_prefix("VmRSS:")?.split_whitespace().next());
        kilobytes.and_then(|text| text.parse::<u64>().ok()).unwrap_or(0) << 10
    }

    /// Takes events until `is_enough` says so. `look` is called now and then.
    pub(super) fn follow(
        &self,
        what: &str,
        mut look: impl FnMut(&Self),
        mut is_enough: impl FnMut(&Told) -> bool,
    ) -> Result<(), Failure> {
        let deadline = now() + nanos(PATIENCE);
        while now() < deadline {
            self.interrupt.check()?;
            look(self);
            match self.events.recv_timeout(TICK) {
                Ok(told) if is_enough(&told) => return Ok(()),
                Ok(_) | Err(RecvTimeoutError::Timeout) => {}
                Err(RecvTimeoutError::Disconnected) => break,
            }
        }
        Err(Failure::fault(format!("waited {PATIENCE:?} in vain for this: {what}")))
    }

    /// Takes all events of this time. `look` is called now and then.
    pub(super) fn pass(&self, time: Duration, mut look: impl FnMut(&Self)) -> Result<Vec<Told>, Failure> {
        let (until, mut events) = (now() + nanos(time), Vec::new());
        while now() < until {
            self.interrupt.check()?;
            look(self);
            events.extend(self.events.recv_timeout(TICK));
        }
        Ok(events)
    }

    /// Waits until all these members may act and suspect nobody. Returns how long that took.
    pub(super) fn until_calm(&self, places: &[usize]) -> Result<Duration, Failure> {
        let begun = now();
        while now() < begun + nanos(PATIENCE) {
            self.interrupt.check()?;
            if places.iter().all(|place| self.is_calm(*place)) {
                return Ok(Duration::from_nanos(now() - begun));
            }
            std::thread::sleep(TICK);
        }
        Err(Failure::fault("the cluster does not come to rest"))
    }

    fn is_calm(&self, place: usize) -> bool {
        let metrics = self.metrics(place);
        let has = |line: &str| metrics.lines().any(|other| other == line);
        has("gms_ready 1") && has("gms_suspects 0")
    }

    /// What a member tells Prometheus; nothing if it does not answer.
    pub(super) fn metrics(&self, place: usize) -> String {
        read_metrics(http(&self.net, place)).unwrap_or_default()
    }
}

fn read_metrics(http: SocketAddr) -> Option<String> {
    let client = Client::new(&http.to_string()).with_timeout(PATIENCE);
    Blocking::new(client).ok()?.ask(Client::metrics).ok()
}

fn spawn(
    net: &Net,
    (place, size): (usize, usize),
    timeout: Duration,
    dir: &Path,
    tell: Sender<Told>,
) -> std::io::Result<Running> {
    let join: Vec<String> = (0..size).map(|place| net.address(place).to_string()).collect();
    let mut command = Command::new(std::env::current_exe()?);
    command.arg("tethered").arg(dir.join(crate::GMS)).args(["run", "--json", "--log", "warn"]);
    command.args(["--name", &name(place), "--bind", &net.address(place).to_string()]);
    command.args(["--join", &join.join(","), "--http", &http(net, place).to_string()]);
    command.args(["--member-timeout", &humantime::format_duration(timeout).to_string()]);
    command.arg("--key").arg(dir.join("key")).stdin(Stdio::null()).stdout(Stdio::piped());
    let mut child = command.spawn()?;
    if let Some(output) = child.stdout.take() {
        std::thread::spawn(move || {
            for line in BufReader::new(output).lines().map_while(Result::ok) {
                let told = Told { place, at: now(), event: serde_json::from_str(&line).unwrap_or_default() };
                if tell.send(told).is_err() {
                    break;
                }
            }
        });
    }
    Ok(Running(child))
}

pub(super) fn name(place: usize) -> String {
    format!("m{}", place + 1)
}

fn http(net: &Net, place: usize) -> SocketAddr {
    SocketAddr::new(net.address(place).ip(), 7780)
}
