//! `gms cron`: runs a crontab that several hosts have, so that only one of them runs each job.
//!
//! This module reads the files, and reads them again when they change. `daemon::jobs` runs their lines.

mod accounts;
mod check;
mod doubts;
mod load;
mod paths;
mod reload;
mod zone;

use gms_api::CRONTAB_PREFIX;
use gms_core::member::NAME_BYTES_MAX;
use gms_text::escape;

use super::jobs::{self, Job};
use super::{executable, run};
use crate::args::{CronArgs, RunArgs};
use crate::exit::{Code, Failure};

pub(crate) fn command(args: CronArgs) -> Result<Code, Failure> {
    if args.check {
        return check::command(&args);
    }
    if args.at.is_none() && args.run.join.is_empty() && !args.alone {
        return Err(Failure::usage(
            "without --at or --join every host would run each job: name a member or the seeds, \
             or add --alone if there is only this host",
        ));
    }
    executable::check_writers(&args.sendmail).map_err(|why| Failure::usage(format!("--sendmail {why}")))?;
    let job = Job::of_crontab(&role(&args), reload::start(&args)?, &args)?;
    // Each run takes about ten descriptors.
    run::raise_open_files();
    match &args.at {
        Some(at) => jobs::client::serve(job, at, args.http_ca.clone(), &args.run.outside),
        None => run::start(RunArgs { is_alone: args.alone, ..args.run }, Some(job)),
    }
}

/// Returns the crontab's name in the cluster. Under it, each host reports which version of the files it has.
fn role(args: &CronArgs) -> String {
    let of_file = paths::name(&args.file);
    let role = format!("{CRONTAB_PREFIX}{}", escape(args.crontab_name.as_deref().unwrap_or(&of_file)));
    role[..role.floor_char_boundary(NAME_BYTES_MAX)].into()
}
