//! `gms cron --check`: shows how a crontab is read.

use gms_core::clock;
use gms_text::escape;
use serde_json::json;

use super::load::load;
use crate::args::CronArgs;
use crate::daemon::jobs::Task;
use crate::exit::{Code, Failure};
use crate::schedule::timestamp;
use crate::{output, render};

pub(super) fn command(args: &CronArgs) -> Result<Code, Failure> {
    let loaded = load(args)?;
    loaded.warnings.iter().for_each(|warning| output::warn(warning));
    let after = args
        .after
        .map_or_else(|| clock::unix_us() / 1000, |time| time.as_millisecond().try_into().unwrap_or(0));
    let times = |task: &Task| -> Vec<u64> {
        let next = |ms: &u64| task.entry.schedule.slot_after(*ms);
        std::iter::successors(next(&after), next).take(args.times.unwrap_or(2).into()).collect()
    };
    let version = format!("{:08x}", loaded.version);
    if args.run.outside.json {
        let jobs: Vec<_> = loaded.tasks.iter().map(|task| as_json(task, &times(task))).collect();
        output::one_line(&json!({ "version": version, "jobs": jobs }).to_string())?;
        return Ok(Code::Success);
    }
    let mut rows = vec![["LINE", "NAME", "NEXT RUNS", "COMMAND"].map(String::from)];
    for task in &loaded.tasks {
        let entry = &task.entry;
        let user = entry.user.as_ref().map(|user| format!("({user}) ")).unwrap_or_default();
        let mut cells = [entry.line.to_string(), entry.name.clone(), escape(&(user + &entry.command)).into()];
        for ms in times(task) {
            let [line, name, command] = std::mem::take(&mut cells);
            rows.push([line, name, entry.schedule.local(ms).strftime("%a %F %T %Z").to_string(), command]);
        }
    }
    output::line(&render::aligned(&rows).join("\n"))?;
    let count = loaded.tasks.len();
    let jobs = if count == 1 { "job" } else { "jobs" };
    output::one_line(&format!("{} is correct: {count} {jobs}, version {version}", args.file.display()))?;
    if let Some(task) = loaded.tasks.iter().find(|task| !task.entry.is_named) {
        output::one_line(&format!(
            "A name such as {} changes with its command, so two versions could run at once after an edit.",
            task.entry.name
        ))?;
        output::line("Give each job a fixed name, in a line above it: # gms: name=NAME")?;
    }
    Ok(Code::Success)
}

fn as_json(task: &Task, times: &[u64]) -> serde_json::Value {
    let entry = &task.entry;
    json!({
        "line": entry.line,
        "name": entry.name,
        "schedule": entry.schedule.text(),
        "user": task.account.name,
        "command": entry.command,
        "input": entry.input,
        "variables": *entry.variables,
        "next_runs": times.iter().map(|ms| timestamp(*ms).to_string()).collect::<Vec<_>>(),
    })
}
