//! The routes that change which members vote, and that restart a cluster after it has lost its majority.
//!
//! Either the *seeds* vote, a list of fixed addresses, or *replicas* choose their own voters. Seeds
//! `recover`, and replicas `bootstrap`. A long operation has a `step` route, which the client repeats until
//! it is done.

use gms_api::internal::lost_address;
use gms_api::{
    Accepted, BootstrapStep, BootstrapStepRequest, Bootstrapped, RecoverRequest, Seeds, SeedsRequest,
    SeedsStep, SeedsStepRequest, convert,
};
use gms_core::replicas::{BootstrapProgress, OrderRequest, Wait};
use gms_core::seeds::{SeedChange, SeedChangeRefusal, SeedList, SeedName, SeedProgress};
use gms_core::{CommandError, SeedsError};

use super::call::Call;
use crate::problem::Problem;

/// The longest pause between two steps of one bootstrap.
const INTERRUPTED_AFTER: std::time::Duration = std::time::Duration::from_secs(3);
const AUTO_IS_A_HOST: &str = "for voters that replace themselves, first restart all members with --state-dir \
                              and --join any:HOST. Until then, `auto` is the name of a host";

pub(super) async fn list(call: Call) -> Result<Seeds, Problem> {
    Ok(convert::seeds(&call.app.status().await?))
}

pub(super) async fn change(call: Call<SeedsRequest>) -> Result<Accepted, Problem> {
    const SHAPE: &str = r#"send {"add": "HOST:PORT"} or {"remove": "HOST:PORT"}"#;
    let body = call.body(SHAPE)?;
    let change = match (&body.add, &body.remove) {
        (Some(seed), None) => SeedChange::Add(name(seed)?),
        (None, Some(seed)) => SeedChange::Remove(name(seed)?),
        _ => return Err(Problem::invalid(format!("one seed at a time: {SHAPE}"))),
    };
    call.app.control.change_seeds(change, names(&body.confirm)?).await?;
    Ok(convert::accepted())
}

pub(super) async fn step(call: Call<SeedsStepRequest>) -> Result<SeedsStep, Problem> {
    const SHAPE: &str = r#"send {"seeds": ["HOST:PORT", …]} with the whole list"#;
    let body = call.body(SHAPE)?;
    let (says_auto, is_replica) = (body.seeds == ["auto"], call.app.control.replica_report().is_some());
    // A cluster with fixed seeds may have a host of that name.
    let auto_is_a_host = says_auto && !is_replica;
    let seeds = if says_auto && is_replica {
        SeedList::placeholder()
    } else {
        SeedList::new(names(&body.seeds)?).map_err(|error| Problem::invalid(error.to_string()))?
    };
    if seeds.is_empty() {
        return Err(Problem::invalid(format!("no seed is named: {SHAPE}")));
    }
    let step = call.app.control.step_seeds(&seeds, &names(&body.confirm)?).await;
    match step {
        // The usual advice would be to start a member at that host.
        Ok(SeedProgress::Waiting(SeedChangeRefusal::Absent(_))) if auto_is_a_host => {
            Ok(convert::seeds_step(false, format!("{AUTO_IS_A_HOST}, and no member has its address")))
        }
        Ok(SeedProgress::Waiting(why)) => Ok(convert::seeds_step(false, why.to_string())),
        Err(SeedsError::Change(why)) if auto_is_a_host => {
            Err(Problem::conflict(format!("{AUTO_IS_A_HOST}, and that change is refused: {why}")))
        }
        Ok(progress) => Ok(convert::seeds_step(progress == SeedProgress::Done, progress.to_string())),
        // The usual advice includes `gms seeds add`, which replicas refuse.
        Err(SeedsError::Change(SeedChangeRefusal::NoStateDir(members))) if is_replica => {
            let members = members.join(", ");
            Err(Problem::conflict(format!("no --state-dir: {members}; restart them with it, one at a time")))
        }
        // Callers repeat the request anyway, and a member that rejoins is soon back.
        Err(SeedsError::Command(CommandError::NotNow)) => {
            Ok(convert::seeds_step(false, "this member is joining, isolated or leaving".into()))
        }
        Err(error) => Err(error.into()),
    }
}

pub(super) async fn recover(call: Call<RecoverRequest>) -> Result<Accepted, Problem> {
    const SHAPE: &str = r#"send {"lost": ["HOST:PORT", …]} with every seed that is permanently off"#;
    let body = call.body(SHAPE)?;
    if body.lost.is_empty() {
        return Err(Problem::invalid(format!("no seed is named: {SHAPE}")));
    }
    call.app.control.recover(names(&body.lost)?).await?;
    Ok(convert::accepted())
}

/// A client that hangs up drops this future, which lets the order lapse. So it must not be a task.
pub(super) async fn bootstrap(call: Call) -> Result<Bootstrapped, Problem> {
    let result = call.app.control.bootstrap().await?;
    Ok(bootstrapped(result.is_new, &result.silent))
}

pub(super) async fn step_bootstrap(call: Call<BootstrapStepRequest>) -> Result<BootstrapStep, Problem> {
    let archive = call.app.archive.clone();
    let (number, later) = (archive.count_bootstrap_step(), archive.clone());
    // A command that was interrupted may still take effect, so the history must have it.
    tokio::spawn(async move {
        tokio::time::sleep(INTERRUPTED_AFTER).await;
        later.end_bootstrap(number, true);
    });
    let step = take_step(call).await;
    let is_waiting = step.as_ref().is_ok_and(|step| step.result.is_none());
    if !is_waiting {
        archive.end_bootstrap(number, step.is_ok());
    }
    step
}

async fn take_step(call: Call<BootstrapStepRequest>) -> Result<BootstrapStep, Problem> {
    let body = call.body(r#"send {"lost": ["IP:PORT", …]}, and then the same with "continues": true"#)?;
    let address = |text: &String| {
        lost_address(text).map_err(|why| Problem::invalid(format!("{:?} {why}", gms_text::excerpt(text))))
    };
    let lost = body.lost.map(|lost| lost.iter().map(address).collect()).transpose()?;
    let request = OrderRequest { lost, is_renewal: body.continues, is_patient: true };
    let mut step = BootstrapStep::default();
    match call.app.control.order_bootstrap(request).await? {
        BootstrapProgress::Waiting(wait @ Wait::DnsLag) => step.notice = Some(wait.to_string()),
        BootstrapProgress::Waiting(wait @ Wait::LastChance(_)) => {
            step.notice =
                Some(format!("{wait}. If any other replica may still run, interrupt this command now"));
        }
        BootstrapProgress::Waiting(_) => {}
        BootstrapProgress::Works => step.result = Some(bootstrapped(false, &[])),
        BootstrapProgress::Founded { silent } => step.result = Some(bootstrapped(true, &silent)),
    }
    Ok(step)
}

fn bootstrapped(founded: bool, silent: &[std::net::SocketAddr]) -> Bootstrapped {
    let mut answer = Bootstrapped::default();
    (answer.founded, answer.silent) = (founded, silent.iter().map(ToString::to_string).collect());
    answer
}

fn names(seeds: &[String]) -> Result<Vec<SeedName>, Problem> {
    seeds.iter().map(|seed| name(seed)).collect()
}

fn name(seed: &str) -> Result<SeedName, Problem> {
    match SeedName::parse(seed) {
        Ok(name) if name.is_personal() => Err(Problem::invalid(
            "only the cluster moves a replica's vote: name a host, or stop that replica",
        )),
        parsed => parsed.map_err(|error| Problem::invalid(error.to_string())),
    }
}
