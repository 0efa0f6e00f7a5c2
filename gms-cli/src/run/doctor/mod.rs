//! `gms doctor`: finds what keeps members apart, before one starts or while it runs.

mod ask;
mod machine;
mod seeds;
mod takeover;

use gms_core::transport::{Misfit, SendFailure, Transport};
use serde_json::{Value, json};
use tokio::signal::unix::SignalKind;

use super::transport::Opened;
use super::{access, http, settings};
use crate::args::RunArgs;
use crate::args::environment::blame;
use crate::exit::{Code, Failure};
use crate::output;
use crate::render::{Paint, Tone};

use ask::{Heard, Question, ask};

/// How bad a finding is.
#[derive(Clone, Copy, PartialEq, Eq, Debug, strum::IntoStaticStr)]
#[strum(serialize_all = "snake_case")]
enum Grade {
    /// As it should be.
    Ok,
    /// Good to know; nothing is wrong.
    Note,
    /// It works, but not always.
    Warning,
    /// It keeps this member from its cluster.
    Problem,
}

/// What a check came to.
#[derive(Clone, PartialEq, Eq, Debug)]
struct Finding {
    grade: Grade,
    /// What was looked at.
    about: String,
    what: String,
    /// What to do, if anything.
    next: Option<String>,
}

impl Finding {
    fn ok(about: impl Into<String>, what: impl Into<String>) -> Self {
        Self { grade: Grade::Ok, about: about.into(), what: what.into(), next: None }
    }

    fn new(grade: Grade, about: impl Into<String>, what: impl Into<String>, next: impl Into<String>) -> Self {
        Self { grade, about: about.into(), what: what.into(), next: Some(next.into()) }
    }

    /// A sentence that also says what to do.
    fn failure(about: impl Into<String>, failure: Failure) -> Self {
        Self { grade: Grade::Problem, about: about.into(), what: blame(failure).sentence, next: None }
    }

    fn json(&self) -> Value {
        let grade: &str = self.grade.into();
        json!({ "result": grade, "check": self.about, "text": self.what, "next": self.next })
    }

    fn text(&self, paint: Paint) -> String {
        let (tone, grade) = match self.grade {
            Grade::Ok => (Tone::Good, "ok     "),
            Grade::Note => (Tone::Plain, "note   "),
            Grade::Warning => (Tone::Warn, "warning"),
            Grade::Problem => (Tone::Bad, "problem"),
        };
        let next = self.next.as_ref().map(|next| format!("\n         → {next}"));
        format!("{}  {}: {}{}", paint.tone(tone, grade), self.about, self.what, next.unwrap_or_default())
    }
}

/// `gms doctor`
pub(crate) fn doctor(args: &RunArgs) -> Result<Code, Failure> {
    let mut findings = Vec::new();
    let looked = settings::validate(args).and_then(|()| {
        let runtime = tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build();
        let runtime = runtime.map_err(|error| {
            Failure::fault(format!("no threads can be started ({error}): raise this process's limits"))
        })?;
        let looked = runtime.block_on(look_around(args));
        // A name server that hangs may not hold the end.
        runtime.shutdown_background();
        looked
    });
    match looked {
        Ok(looked) => findings.extend(looked),
        Err(failure) => findings.push(Finding::failure("settings", failure)),
    }
    findings.extend(machine::look(args));
    let is_fine = findings.iter().all(|it| it.grade != Grade::Problem);
    if args.outside.json {
        let checks: Vec<Value> = findings.iter().map(Finding::json).collect();
        output::line(&json!({ "ok": is_fine, "checks": checks }).to_string())?;
    } else {
        let paint = Paint(output::colour());
        findings.iter().try_for_each(|finding| output::line(&finding.text(paint)))?;
    }
    Ok(if is_fine { Code::Success } else { Code::Fault })
}

/// Everything that needs the network.
async fn look_around(args: &RunArgs) -> Result<Vec<Finding>, Failure> {
    let question =
        Question::new(&args.cluster, &args.join).map_err(|error| Failure::usage(error.to_string()))?;
    let taken = match open(args).await {
        Ok(transport) => {
            transport.close().await;
            None
        }
        Err(failure) => Some(failure),
    };
    // Questions leave from another port: members may take a process that speaks from this one for a replacement.
    let mut bind = access::bind(args);
    bind.set_port(0);
    let elsewhere = RunArgs { bind: Some(bind), ..args.clone() };
    let transport = open(&elsewhere).await?;
    let seeds = seeds::resolve(args).await;
    let own = access::bind(args);
    let mut addresses: Vec<_> = seeds.iter().filter_map(seeds::Seed::address).collect();
    addresses.push(seeds::reachable(own));
    let mut heard = ask(&*transport, &question, &addresses).await;
    let own_port = heard.pop().unwrap_or_default();
    let takeover = takeover::look(&*transport, &addresses, &heard).await;
    transport.close().await;
    let mut findings = vec![port(args, taken, &own_port)];
    findings.extend(seeds::judge(args, &question, &seeds, heard));
    findings.extend(takeover);
    Ok(findings)
}

async fn open(args: &RunArgs) -> Result<Box<dyn Transport>, Failure> {
    let hangup = super::catch(SignalKind::hangup())?;
    Ok(Opened::open(args, hangup).await?.into_transport())
}

/// Whether this member can have its own port.
fn port(args: &RunArgs, taken: Option<Failure>, heard: &Heard) -> Finding {
    let bind = access::bind(args);
    match (taken, &heard.info) {
        (Some(_), Some(info)) => {
            Finding::ok("port", format!("a member of cluster {} runs at {bind}", info.cluster_name))
        }
        (Some(_), None) if heard.failure == Some(SendFailure::Misfit(Misfit::Key)) => Finding::new(
            Grade::Problem,
            "port",
            format!("the member that runs at {bind} uses another key"),
            "send it SIGHUP, so that it reads the key file again",
        ),
        (Some(failure), None) => Finding::failure("port", failure),
        (None, _) => match http::listen(&args.outside) {
            Ok(_) => Finding::ok("port", format!("{bind} is free")),
            Err(failure) => Finding::failure("port", failure),
        },
    }
}

#[cfg(test)]
mod tests;
