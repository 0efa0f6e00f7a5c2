//! The hosts of one test cluster, with their network and one temporary folder.
//!
//! A host is a network namespace or a loopback address. Its index, from 0, is its *place*. This
//! module starts and queries processes there, and the caller keeps them.

use std::ffi::OsString;
use std::net::IpAddr;
use std::os::unix::process::CommandExt as _;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde_json::Value;

use super::{
    Carrier, Failure, Folder, GMS, Interrupt, Net, Running, gms_or_default, myself, name, write_file,
};

/// The offset from a member's port to its HTTP port. It avoids other clusters' ports on loopback.
const HTTP_ABOVE: u16 = 2000;
/// The file with the secret that clients need for a member's HTTP interface.
pub const SECRET: &str = "http-secret";

/// What all hosts have in common.
#[derive(Clone, Debug)]
pub struct Setup {
    /// The program `gms-bench`.
    pub bench: PathBuf,
    /// The build under test, if the hosts run `gms`.
    pub gms: Option<PathBuf>,
    /// Where the cluster makes its folder.
    pub out: PathBuf,
    /// How many hosts there are.
    pub hosts: usize,
    /// Whether each host gets its own network namespace.
    pub in_lab: bool,
    /// Whether separate client processes run the job through the members. If not, the members run
    /// it.
    pub has_clients: bool,
    /// The transport of `gms`.
    pub transport: Carrier,
    /// The member timeout: how long a member may be silent.
    pub timeout: Duration,
}

impl Setup {
    /// Returns a setup with `hosts` hosts on loopback, over UDP. `gms` defaults to this checkout's.
    pub fn on_loopback(gms: Option<PathBuf>, hosts: usize, timeout: Duration) -> Result<Self, Failure> {
        Ok(Self { gms: Some(gms_or_default(gms)?), ..Self::without_gms(hosts, timeout)? })
    }

    /// The same for hosts that run a library or another system, so that `gms` need not be built.
    pub fn without_gms(hosts: usize, timeout: Duration) -> Result<Self, Failure> {
        let (bench, out, transport) = (myself()?, std::env::temp_dir(), Carrier::Udp);
        Ok(Self { bench, gms: None, out, hosts, in_lab: false, has_clients: false, transport, timeout })
    }
}

/// The hosts. Drop their processes first.
#[derive(Debug)]
pub struct Hosts {
    /// Their addresses, and the links between them.
    pub net: Net,
    /// The working directory of all their processes.
    pub folder: Folder,
    /// Below each of these, [`Self::start`] puts its command in the cgroup `PLACE/NAME`.
    pub cgroups: Vec<PathBuf>,
    /// Whether the members choose their own voters, and use `--join` only to find each other.
    pub has_replicas: bool,
    /// Ends a wait at Ctrl-C.
    pub interrupt: Interrupt,
    /// What they have in common.
    pub setup: Setup,
}

impl Hosts {
    /// Makes the network and the folder.
    pub fn new(setup: Setup, interrupt: Interrupt) -> Result<Self, Failure> {
        let folder = Folder::new(&setup.out, &setup.bench, setup.gms.as_deref());
        let folder = folder.map_err(|error| {
            Failure::fault(format!("the cluster can't be set up in {}: {error}", setup.out.display()))
        })?;
        let net = Net::new(setup.hosts, setup.in_lab)?;
        Ok(Self { net, folder, cgroups: Vec::new(), has_replicas: false, setup, interrupt })
    }

    /// Keeps the logs, and returns an error that says where they are.
    pub fn give_up(&mut self, complaint: &str) -> Failure {
        self.folder.keep();
        Failure::fault(format!("{complaint}: see the logs in {}", self.folder.path().display()))
    }

    /// The address of a host.
    pub fn ip(&self, place: usize) -> IpAddr {
        self.net.address(place).ip()
    }

    /// Returns the flags for a member's name, address and seeds. If there are more members than
    /// hosts, the extra ones share the last host.
    pub fn member_flags(&self, member: usize, seeds: usize) -> Vec<String> {
        let join_flag = if self.has_replicas { "--join=any:" } else { "--join=" };
        if let Net::Lab(lab) = &self.net
            && lab.network() != gms_lab::Network::Plain
        {
            let flags =
                lab.address_flags(member + 1, seeds).into_iter().map(|it| it.replace("--join=", join_flag));
            return [format!("--name={}", name(member))].into_iter().chain(flags).collect();
        }
        let place = member.min(self.setup.hosts - 1);
        let port = usize::from(self.net.address(place).port()) + member - place;
        let join: Vec<String> = (0..seeds).map(|seed| self.net.address(seed).to_string()).collect();
        let (name, ip, join) = (name(member), self.ip(place), join.join(","));
        vec![format!("--name={name}"), format!("--bind={ip}:{port}"), format!("{join_flag}{join}")]
    }

    /// Starts a process on a host. The kernel kills it when the calling thread ends.
    pub fn spawn(&self, place: usize, words: &[String], log: &str) -> Result<Running, Failure> {
        self.folder.spawn(self.net.words_at(place, words.iter().map(Into::into).collect()), log)
    }

    /// Starts a member that prints its membership changes. `prepare` redirects its output.
    ///
    /// These members share one session, so Linux schedules them as a group, like the processes of
    /// one service.
    pub fn spawn_reporter(
        &self,
        place: usize,
        words: Vec<OsString>,
        log: &str,
        prepare: impl FnOnce(&mut Command) -> &mut Command,
    ) -> Result<Running, Failure> {
        // A separate process group keeps Ctrl-C from the member. The harness ends it instead.
        self.folder
            .spawn_with(self.net.words_at(place, words), log, |command| prepare(command.process_group(0)))
    }

    /// Starts a line of `sh` on a host. Its errors go to the log of this name and place.
    pub fn start(&self, place: usize, name: &str, line: &str) -> Result<Running, Failure> {
        let mut enter = String::new();
        for cgroup in self.cgroups.iter().map(|root| root.join(format!("{place}/{name}"))) {
            std::fs::create_dir_all(&cgroup)
                .map_err(|error| Failure::fault(format!("{} can't be made: {error}", cgroup.display())))?;
            // The shell moves itself, because a move from outside could miss its first children.
            enter += &format!("echo $$ >'{}/cgroup.procs' && ", cgroup.display());
        }
        self.folder.spawn(self.words(place, &enter, line), &format!("{name}-{place}"))
    }

    /// Runs a line of `sh` on a host, and returns what it prints.
    pub fn run(&self, place: usize, line: &str) -> Result<String, Failure> {
        let output = self.folder.run(self.words(place, "", &format!("timeout 60 {line}")), &[]);
        output.map_err(|why| Failure::fault(format!("{line} failed: {why}")))
    }

    /// Writes a file, and makes the folders above it.
    pub fn write(&self, name: &str, text: &str) -> Result<(), Failure> {
        // If this fails, so does the write, and that names the file.
        drop(self.folder.path().join(name).parent().map(std::fs::create_dir_all));
        write_file(self.folder.path(), name, text)
    }

    /// The text of a file, which is empty if the file is missing.
    pub fn text_of(&self, name: &str) -> String {
        std::fs::read_to_string(self.folder.path().join(name)).unwrap_or_default()
    }

    fn words(&self, place: usize, first: &str, line: &str) -> Vec<OsString> {
        // Variables such as PGHOST, ETCDCTL_ENDPOINTS and HTTP_PROXY must not reach the systems.
        // `gms` needs SUDO_UID to run a program that the caller of sudo has built.
        // Members must leave the user's default directory alone.
        let variables = r#"PATH="$PATH" SUDO_UID="$SUDO_UID" XDG_STATE_HOME=/dev/null"#;
        let line = format!("{first}exec env -i {variables} {line}");
        self.net.words_at(place, vec!["sh".into(), "-c".into(), line.into()])
    }

    /// What a member answers to a command with `--json`, or null.
    pub fn json(&self, place: usize, command: &str) -> Value {
        serde_json::from_str(&self.gms(place, &[command, "--json"]).unwrap_or_default()).unwrap_or_default()
    }

    /// Runs a command of `gms` on a host, where it asks that host's member. Returns what it prints.
    pub fn gms(&self, place: usize, words: &[&str]) -> Result<String, Failure> {
        let mut all = vec![self.folder.path().join(GMS).into()];
        all.extend(words.iter().map(Into::into));
        let at = self.http(place);
        let mut variables = vec![("GMS_AT", at.as_str())];
        variables.extend(self.setup.has_clients.then_some(("GMS_HTTP_SECRET", SECRET)));
        let output = self.folder.run(self.net.words_at(place, all), &variables);
        output.map_err(|why| Failure::fault(format!("gms {} failed: {why}", words.join(" "))))
    }

    /// The address of a member's HTTP interface.
    pub fn http(&self, place: usize) -> String {
        let member = self.net.address(place);
        let ip =
            if self.setup.in_lab && !self.setup.has_clients { [127, 0, 0, 1].into() } else { member.ip() };
        format!("{ip}:{}", member.port() + HTTP_ABOVE)
    }
}
