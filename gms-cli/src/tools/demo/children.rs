//! Runs each member of `gms demo` as a child process, and forwards the events that it prints.
//!
//! No child may outlive the demo. Dropping a [`Member`] kills it, and if the demo itself is killed, each child
//! exits because its stdin closes.

use std::io::{self, BufRead as _, BufReader};
use std::net::{SocketAddr, TcpListener, UdpSocket};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::Sender;

use gms_api::Event;
use rustix::process::{Pid, Signal, kill_process};

use super::plan::{Plan, member_name};
use crate::args::Fault;
use crate::exit::Failure;
use crate::network::loopback;

/// How many ports to try in the search for ones that are free for both UDP and TCP.
const PORT_TRIES: usize = 100;

/// A member's process. Dropping it kills it and waits for its end.
#[derive(Debug)]
pub(super) struct Member {
    pub(super) name: String,
    /// Its trace.
    pub(super) trace: PathBuf,
    log: PathBuf,
    process: Child,
    /// With `--fault service`, the process that has the port of its service.
    service: Option<Child>,
}

impl Member {
    /// Starts member `n` of the plan; what it prints goes to `messages`.
    /// `seeds` has the ports of the first members, which all others join.
    pub(super) fn start(
        plan: &Plan,
        n: usize,
        seeds: &[u16],
        dir: &Path,
        messages: Sender<Message>,
    ) -> Result<Self, Failure> {
        let failed = |error: io::Error| {
            Failure::fault(format!("a member can't be started ({error}): raise the limits of this process"))
        };
        let name = member_name(n);
        let (trace, log) = (dir.join(format!("{name}.jsonl")), dir.join(format!("{name}.log")));
        let mut command = Command::new(std::env::current_exe().map_err(failed)?);
        withhold_settings(&mut command);
        let join: Vec<String> = seeds.iter().map(|port| local(*port)).collect();
        command
            .args(["run", "--cluster", "demo", "--json", "--log", "warn", "--exit-with-stdin"])
            .args(["--http", &local(0)])
            .args(["--name", &name, "--join", &join.join(",")])
            // Port 0 lets the system choose.
            .args(["--bind", &local(seeds.get(n).copied().unwrap_or(0))])
            .args(["--member-timeout", &humantime::format_duration(plan.member_timeout).to_string()])
            .args(["--transport", plan.transport.into()])
            .arg("--trace")
            .arg(&trace)
            .args(plan.key.iter().flat_map(|file| ["--key".as_ref(), file.as_os_str()]))
            // The demo has nothing to protect, and must also run where the kernel names no users.
            .args(plan.key.is_none().then_some("--insecure"))
            .args(["--ballast", &format!("{}MiB", plan.ballast / (1024 * 1024))])
            .args(plan.no_sentinel.then_some("--no-sentinel"))
            .args(
                (plan.fault == Fault::Hang)
                    .then(|| format!("--hang-timeout={}ms", plan.hang_timeout.as_millis())),
            )
            // A core dump is deleted with the rest.
            .current_dir(dir)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(std::fs::File::create(&log).map_err(failed)?)
            // Ctrl-C must reach only the demo, which then ends its members.
            .process_group(0);
        let service = (plan.fault == Fault::Service)
            .then(|| start_service(&mut command))
            .transpose()
            .map_err(failed)?;
        let mut process = command.spawn().map_err(failed)?;
        let stdout = process.stdout.take();
        let member = Self { name, trace, log, process, service };
        if let Some(stdout) = stdout {
            let reader = std::thread::Builder::new().name(format!("gms-{}", member.name));
            reader
                .spawn(move || {
                    for line in BufReader::new(stdout).lines().map_while(Result::ok) {
                        if let Ok(object) = serde_json::from_str(&line) {
                            drop(messages.send(Message::Event { member: n, object }));
                        }
                    }
                    drop(messages.send(Message::Ended { member: n }));
                })
                .map_err(failed)?;
        }
        Ok(member)
    }

    /// Signals its service, if it has one, or else the member.
    pub(super) fn signal(&self, signal: Signal) -> Result<(), Failure> {
        let pid = Pid::from_child(self.service.as_ref().unwrap_or(&self.process));
        kill_process(pid, signal).map_err(|error| {
            Failure::fault(format!("{} can't be signalled ({error}): did something else end it?", self.name))
        })
    }

    /// The last lines of its log.
    pub(super) fn last_words(&self) -> String {
        let log = std::fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(5)..].join("; ")
    }
}

impl Drop for Member {
    fn drop(&mut self) {
        for process in std::iter::once(&mut self.process).chain(&mut self.service) {
            drop(process.kill());
            drop(process.wait());
        }
    }
}

/// Starts a process that only holds a listening socket, and names it as the service of the `member`.
fn start_service(member: &mut Command) -> io::Result<Child> {
    let listener = TcpListener::bind(local(0))?;
    member.arg(format!("--service=web.port={}", listener.local_addr()?.port()));
    let socket = std::os::fd::OwnedFd::from(listener);
    Command::new("/bin/sh")
        .args(["-c", "read -r end"])
        .stdin(Stdio::piped())
        .stdout(socket)
        .process_group(0)
        .spawn()
}

fn local(port: u16) -> String {
    SocketAddr::new(loopback(), port).to_string()
}

/// Ports of loopback that are free over UDP and TCP at this moment.
pub(super) fn free_ports(count: usize) -> Result<Vec<u16>, Failure> {
    // The sockets stay open until the end, so that no port is chosen twice.
    let mut held = Vec::new();
    for _ in 0..PORT_TRIES {
        if held.len() == count {
            break;
        }
        let pair = TcpListener::bind(local(0)).and_then(|tcp| {
            let port = tcp.local_addr()?.port();
            Ok((port, UdpSocket::bind(local(port))?, tcp))
        });
        if let Ok(bound) = pair {
            held.push(bound);
        }
    }
    if held.len() < count {
        return Err(Failure::fault("no free ports were found on loopback: end what uses them all"));
    }
    Ok(held.iter().map(|(port, _, _)| *port).collect())
}

/// What reaches the demo.
#[derive(Debug)]
pub(super) enum Message {
    /// A member's event.
    Event {
        /// The member's index, in the order of starting.
        member: usize,
        object: Box<Event>,
    },
    /// A member's process closed its stdout.
    Ended {
        /// The member's index, in the order of starting.
        member: usize,
    },
    /// Ctrl-C.
    Interrupted,
}

/// A member of the demo takes no settings from the environment, and reports to no service manager.
fn withhold_settings(command: &mut Command) {
    crate::service_variables::withhold(command);
    for (variable, _) in std::env::vars_os() {
        if variable.to_string_lossy().starts_with("GMS_") {
            command.env_remove(variable);
        }
    }
}
