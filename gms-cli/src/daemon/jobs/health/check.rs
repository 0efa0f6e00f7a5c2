//! One check of a service: first its port, and then its command or URL.

use std::net::SocketAddr;
use std::path::Path;
use std::process::Stdio;
use std::time::Duration;

use gms_core::member::FailureCause;
use tokio::process::Command;

use super::port::{self, Port};
use super::url;
use crate::args::HealthArgs;
use crate::daemon::hook::Hook;
use crate::daemon::{executable, guard, inherited};

pub(in crate::daemon) struct Check {
    pub(in crate::daemon) args: HealthArgs,
    /// Where followers connect to the service.
    pub(in crate::daemon) address: Option<SocketAddr>,
    pub(in crate::daemon) port: Option<Port>,
}

/// Why a check has failed.
#[derive(Clone, PartialEq, Eq, Debug, Default)]
pub(in crate::daemon) struct Unhealthy {
    pub(super) why: String,
    /// Set if the port is closed.
    pub(in crate::daemon) closed: Option<FailureCause>,
    /// Whether a service that is still starting fails in this way.
    pub(super) may_be_starting: bool,
    /// The start of a command's output, or of the answer's body.
    pub(super) stdout: Option<String>,
    pub(super) stderr: Option<String>,
}

impl Unhealthy {
    /// Says how the command or URL has failed, with its output. It is empty for a closed port, which everybody may know.
    pub(in crate::daemon) fn report(&self) -> String {
        let output = Vec::from_iter(self.stderr.iter().chain(&self.stdout).map(String::as_str)).join("\n");
        match self.why.as_str() {
            why if why.is_empty() || self.closed.is_some() => String::new(),
            why if output.is_empty() => format!("{why}."),
            why => format!("{why}, and said: {}", gms_text::escape(&output)),
        }
    }
}

impl Check {
    /// `name` is that of the job or member.
    pub(super) async fn run(&mut self, name: &str) -> Result<(), Unhealthy> {
        self.look_at_port(false).await?;
        let Self { args, address, port } = self;
        let result = tokio::select! {
            result = ask(name, args, *address) => result,
            // A check that hangs must not keep a dead service in.
            () = port::change(port) => return self.look_at_port(false).await,
        };
        // A check may be the first to meet a dead service, but the port is the plainer cause.
        if result.is_err() {
            self.look_at_port(true).await?;
        }
        result
    }

    async fn look_at_port(&mut self, has_failed: bool) -> Result<(), Unhealthy> {
        let Some(port) = &mut self.port else { return Ok(()) };
        let Some(cause) = port.look(has_failed).await else { return Ok(()) };
        let why = cause.words(self.address);
        Err(Unhealthy { why, closed: Some(cause), may_be_starting: true, ..Unhealthy::default() })
    }
}

async fn ask(name: &str, args: &HealthArgs, address: Option<SocketAddr>) -> Result<(), Unhealthy> {
    let result = match (&args.health_cmd, &args.health_url) {
        (Some(command), _) => run_command(name, command, args.health_timeout).await,
        (None, Some(url)) => {
            url::fetch(url, address, args.health_timeout).await.map_err(|failed| Unhealthy {
                why: failed.why,
                may_be_starting: !failed.is_timeout,
                stdout: failed.body,
                ..Unhealthy::default()
            })
        }
        (None, None) => Ok(()),
    };
    result.map_err(|failed| Unhealthy { why: format!("the health check {}", failed.why), ..failed })
}

async fn run_command(name: &str, text: &str, timeout: Duration) -> Result<(), Unhealthy> {
    let mut command = Command::from(guard::check_command(text));
    command.envs(inherited::lost_variables()).envs(crate::daemon::own_member::variables());
    // These variables keep the check from being killed as a leftover of the job's program.
    command.env("GMS_CHECK", name).env_remove("GMS_ROLE");
    command.stdout(Stdio::piped()).stderr(Stdio::piped());
    let Err(failed) = Hook { timeout, input: None }.run(&mut command).await else { return Ok(()) };
    let mistake = failed.exit_code.and_then(|_| script_mistake(text));
    Err(Unhealthy {
        may_be_starting: failed.is_own_verdict(),
        why: mistake.map_or(failed.why, |mistake| format!("can't be run: {mistake}")),
        closed: None,
        stdout: failed.stdout,
        stderr: failed.stderr,
    })
}

fn script_mistake(command: &str) -> Option<String> {
    executable::script_mistake(&executable::find(Path::new(command.split_whitespace().next()?))?)
}
