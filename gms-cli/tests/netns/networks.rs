//! Each [`Network`] of the lab, over both transports.
//!
//! Where hosts can exchange small packets, a cluster must form and keep its job running. Elsewhere
//! `gms doctor` must fail, and name the cause.
//!
//! h1 and h2 compete for a job. h3 is only a seed, and is the host that a network singles out.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{fs, thread};

use gms_lab::{Lab, Network};
use serde_json::Value;
use tempfile::TempDir;

use crate::cluster::{Cluster, PATIENCE};

/// Member timeout. These tests run side by side, so it must outlast the others' starts.
const T: Duration = Duration::from_secs(2);

#[test]
#[ignore = "needs root, ip and nft"]
fn works_from_a_second_address() {
    in_network(Network::SecondAddress, Site::works);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn works_while_temporary_addresses_expire() {
    in_network(Network::TemporaryAddresses, Site::works);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn works_through_a_tunnel_with_icmp() {
    in_network(Network::SmallMtu, Site::works);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn works_through_a_silent_tunnel() {
    in_network(Network::SilentMtu, Site::works);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn works_while_a_nat_rebinds() {
    in_network(Network::RebindingNat, Site::works);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn works_while_dns_is_silent() {
    in_network(Network::SilentDns, Site::works);
}

#[test]
#[ignore = "needs root, ip and nft"]
fn doctor_names_a_tiny_mtu() {
    in_network(Network::TinyMtu, |mut site| {
        if site.transport == "udp" {
            // Its streams and most of its datagrams fit.
            site.form();
            site.until_doctor(Some("small packets arrive, but large ones get lost"));
        } else {
            site.until_doctor(Some("the path drops the 1200-byte datagrams"));
        }
    });
}

#[test]
#[ignore = "needs root, ip and nft"]
fn doctor_names_a_stale_nat() {
    in_network(Network::StaleNat, |mut site| {
        site.form();
        let turn = site.until_turn();
        site.restart_seed();
        site.until_doctor(Some("a NAT probably keeps old UDP entries"));
        site.assert_turn_lasts(turn);
    });
}

#[test]
#[ignore = "needs root, ip and nft"]
fn doctor_names_a_blocked_direction() {
    in_network(Network::Plain, |mut site| {
        // A first start needs all voters, so the firewall comes later.
        site.form();
        let turn = site.until_turn();
        site.cluster.lab.set_network(Network::BlockedInbound, 7790).expect("the firewall is made");
        site.restart_seed();
        // Over QUIC, the answers to the member's own questions come to that port too.
        site.until_doctor(Some(match site.transport {
            "udp" => "the cluster gets no answer from the advertised address 10.214.77.3:7790",
            _ => "gets no answers from 10.214.77.1:7790, although other ports of this host do",
        }));
        site.assert_turn_lasts(turn);
    });
}

/// Runs `test` over both transports at once.
fn in_network(network: Network, test: fn(Site)) {
    drop(crate::turn());
    thread::scope(|scope| {
        for transport in ["udp", "quic"] {
            let named = thread::Builder::new().name(format!("{} over {transport}", network.name()));
            named.spawn_scoped(scope, move || test(Site::start(network, transport))).expect("a thread");
        }
    });
}

#[derive(Clone, Copy, PartialEq, Debug)]
struct Turn {
    owner: usize,
    token: u64,
    /// How often the program has started, on any host.
    starts: usize,
}

struct Site {
    // Dropped in this order: processes before their files.
    cluster: Cluster,
    folder: TempDir,
    transport: &'static str,
}

impl Site {
    fn start(network: Network, transport: &'static str) -> Self {
        let mut lab = Lab::new(3).expect("the hosts are made");
        lab.set_network(network, 7790).expect("the network is made");
        let folder = TempDir::new().expect("a folder");
        for line in
            ["keygen --out gms.key", "certs ca --out .", "certs member m --cluster default --ca . --out ."]
        {
            let made = gms(&lab, 1, folder.path(), line).output().expect("gms runs");
            assert!(made.status.success(), "{made:?}");
        }
        let path = folder.path().to_owned();
        let mut cluster = Cluster::launch(lab, move |lab, host| {
            let mut command = gms(lab, host, &path, if host < 3 { "lead job --json" } else { "run --json" });
            command.args(member_flags(lab, host, transport));
            // With these, even one member's record needs a large packet.
            command.args((0..12).map(|tag| format!("--tag=t{tag}={}", "x".repeat(120))));
            if host < 3 {
                command.args(["--", "sh", "-c", "echo $GMS_TOKEN >>starts; exec sleep 600"]);
            }
            command
        });
        // Until then, the doctor could take the member's port.
        cluster.until_event(0, 3, "started");
        Self { cluster, folder, transport }
    }

    /// The members form a cluster, a seed restarts, and a kill is noticed. The job never moves.
    fn works(mut self) {
        self.form();
        let turn = self.until_turn();
        self.until_doctor(None);

        let mark = self.cluster.mark();
        self.cluster.lab.disturb().expect("the network changes");
        // Temporary addresses expire meanwhile, and members that can't be heard any more are removed.
        self.cluster.observe(T * 3);
        self.cluster.assert_removed_at_most(mark, &self.cluster.names([]));

        let restarted = self.restart_seed();
        self.cluster.until_event(restarted, 3, "lease_started");
        self.cluster.until_whole();
        // A seed that has come back votes on removals only after 1.25 T.
        self.cluster.observe(T * 3 / 2);

        let (owner, killed) = (turn.owner, self.cluster.mark());
        let standby = if owner == 1 { 2 } else { 1 };
        self.cluster.kill(standby);
        self.cluster.until_removed(killed, &[owner, 3], &self.cluster.names([standby]));
        self.assert_turn_lasts(turn);
        self.cluster.assert_removed_at_most(mark, &self.cluster.names([3, standby]));
        self.cluster.assert_removed_at_most(killed, &self.cluster.names([standby]));
    }

    fn form(&mut self) {
        self.cluster.until_all_act();
        self.cluster.until_whole();
    }

    /// Kills h3 and starts it again. Returns the mark from before.
    fn restart_seed(&mut self) -> usize {
        let mark = self.cluster.mark();
        self.cluster.restart(&[3]);
        self.cluster.until_event(mark, 3, "started");
        mark
    }

    fn until_turn(&mut self) -> Turn {
        self.until("the job runs", |site| site.turn(1).ok_or_else(String::new))
    }

    fn assert_turn_lasts(&mut self, turn: Turn) {
        // An owner that has just lost its majority would work on for up to T.
        self.cluster.observe(T);
        let now = self.turn(turn.owner);
        if now != Some(turn) {
            self.cluster.fail(&format!("{turn:?} has become {now:?}"));
        }
    }

    /// Waits until `gms doctor` on h3 fails with this problem, or succeeds if there is to be none.
    fn until_doctor(&mut self, problem: Option<&str>) {
        self.until(&format!("gms doctor finds {problem:?}"), |site| {
            let lab = &site.cluster.lab;
            let mut doctor = gms(lab, 3, site.folder.path(), "doctor");
            let output = doctor.args(member_flags(lab, 3, site.transport)).output();
            let output = output.expect("gms runs");
            let said = String::from_utf8_lossy(&output.stdout) + String::from_utf8_lossy(&output.stderr);
            let names = |cause| said.lines().any(|line| line.starts_with("problem") && line.contains(cause));
            let code = i32::from(problem.is_some());
            if output.status.code() == Some(code) && problem.is_none_or(names) {
                Ok(())
            } else {
                Err(said.into())
            }
        });
    }

    /// Looks until there is a result. An error says what is there in its place.
    fn until<R>(&mut self, what: &str, look: impl Fn(&Self) -> Result<R, String>) -> R {
        let deadline = Instant::now() + PATIENCE;
        loop {
            match look(self) {
                Ok(result) => return result,
                Err(seen) if Instant::now() > deadline => {
                    self.cluster.fail(&format!("did not happen: {what}\n{seen}"))
                }
                Err(_) => self.cluster.observe(T / 2),
            }
        }
    }

    /// The turn that the member on `host` knows, if its program has started.
    fn turn(&self, host: usize) -> Option<Turn> {
        let output = gms(&self.cluster.lab, host, self.folder.path(), "roles --json").output().ok()?;
        let role = &serde_json::from_slice::<Value>(&output.stdout).ok()?["roles"][0];
        let (owner, token) =
            (role["owner"].as_str()?.strip_prefix('h')?.parse().ok()?, role["token"].as_u64()?);
        let starts = fs::read_to_string(self.folder.path().join("starts")).ok()?;
        starts.contains(&token.to_string()).then(|| Turn { owner, token, starts: starts.lines().count() })
    }
}

fn gms(lab: &Lab, host: usize, folder: &Path, line: &str) -> Command {
    let mut command = lab.command_on(host, Path::new(env!("CARGO_BIN_EXE_gms")));
    command.args(line.split(' ')).current_dir(folder);
    command
}

fn member_flags(lab: &Lab, host: usize, transport: &str) -> Vec<String> {
    let quic = "--transport=quic --tls-ca=ca.pem --tls-cert=m.pem --tls-key=m.key";
    let secrets = if transport == "udp" { "--key=gms.key" } else { quic };
    let mut flags = lab.address_flags(host, 3);
    flags.extend(format!("--name=h{host} --member-timeout={T:?} {secrets}").split(' ').map(String::from));
    // Without DNS, only the state directory knows where the seeds are.
    flags.extend((lab.network() == Network::SilentDns).then(|| format!("--state-dir=state{host}")));
    flags
}
