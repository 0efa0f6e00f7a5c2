//! `gms bootstrap`: starts a cluster of replicas, on the operator's word that no other one runs.

use std::io::IsTerminal as _;

use gms_api::Bootstrapped;
use gms_api::client::Client;

use crate::args::BootstrapArgs;
use crate::exit::{Code, Failure};
use crate::render::show;
use crate::{output, remote};

pub(crate) fn command(args: &BootstrapArgs) -> Result<Code, Failure> {
    let member = remote::writer(&args.at, &args.secret)?;
    if !args.json && std::io::stdout().is_terminal() {
        output::line("Looking for replicas. This can take a few member timeouts.")?;
    }
    let result = member.ask(Client::bootstrap).map_err(|error| remote::failure(error, "be a replica"))?;
    output::line(&show(&result, args.json, |result, _| text(result)))?;
    Ok(Code::Success)
}

fn text(result: &Bootstrapped) -> String {
    if !result.founded {
        return String::from("A cluster works already, so nothing was changed.");
    }
    let mut text = String::from(
        "Started a new cluster. Jobs start after its grace period, which `gms wait --ready` waits for.",
    );
    if !result.silent.is_empty() {
        text.push_str(&format!(
            "\n\nNo replica answered at {}.\nIf any still runs there, stop it now: it may be in a second cluster.",
            result.silent.join(", ")
        ));
    }
    text
}
