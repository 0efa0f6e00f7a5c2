//! `gms cron --check`: validates crontabs, and prints each job with its next runs. It starts no job.

use gms_core::clock;
use gms_text::escape;
use serde_json::json;

use super::load::load;
use super::paths;
use crate::args::CronArgs;
use crate::daemon::jobs::Task;
use crate::exit::{Code, Failure};
use crate::schedule::timestamp;
use crate::{output, render};

pub(super) fn command(args: &CronArgs) -> Result<Code, Failure> {
    let loaded = load(args);
    let roster = &loaded.roster;
    roster.warnings.iter().for_each(|warning| output::warn(warning));
    if !loaded.mistakes.is_empty() {
        return Err(loaded.failure());
    }
    let tasks: Vec<_> = roster.files().flat_map(|file| &file.tasks).collect();
    let after = args
        .after
        .map_or_else(|| clock::unix_us() / 1000, |time| time.as_millisecond().try_into().unwrap_or(0));
    let times = |task: &Task| -> Vec<u64> {
        let next = |ms: &u64| task.entry.schedule.slot_after(*ms);
        std::iter::successors(next(&after), next).take(args.times.unwrap_or(2).into()).collect()
    };
    let version = format!("{:08x}", roster.version);
    if args.run.outside.json {
        let jobs: Vec<_> = tasks.iter().map(|task| as_json(task, &times(task))).collect();
        output::one_line(&json!({ "version": version, "jobs": jobs }).to_string())?;
        return Ok(Code::Success);
    }
    let mut rows = vec![["LINE", "NAME", "NEXT RUNS", "COMMAND"].map(String::from)];
    for task in &tasks {
        let entry = &task.entry;
        let user = entry.user.as_ref().map(|user| format!("({user}) ")).unwrap_or_default();
        let file = if roster.is_one_file() { String::new() } else { paths::name(&task.file) + ":" };
        let mut cells = [
            format!("{}{}", escape(&file), entry.line),
            entry.name.clone(),
            escape(&(user + &entry.command)).into(),
        ];
        for ms in times(task) {
            // Only a job's first row shows these cells: `take` leaves them empty.
            let [line, name, command] = std::mem::take(&mut cells);
            rows.push([line, name, entry.schedule.local(ms).strftime("%a %F %T %Z").to_string(), command]);
        }
    }
    output::line(&render::aligned(&rows).join("\n"))?;
    let counted = |count: usize, noun: &str| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let paths: Vec<_> =
        args.paths().filter(|path| path.exists()).map(|path| path.to_string_lossy()).collect();
    let verdict = match roster.warnings.len() {
        0 if paths.len() == 1 => "is correct".into(),
        0 => "are correct".into(),
        count => format!("can be used, with {}", counted(count, "warning")),
    };
    let jobs = counted(tasks.len(), "job");
    output::one_line(&format!("{} {verdict}: {jobs}, version {version}", paths.join(" and ")))?;
    if let Some(task) = tasks.iter().find(|task| !task.entry.is_named) {
        output::one_line(&format!(
            "A name such as {} changes with its command, so an edit loses the results of its job, and can lose its pause.",
            task.entry.name
        ))?;
        output::line("Give each job a fixed name, in a line above it: # gms: name=NAME")?;
    }
    Ok(Code::Success)
}

fn as_json(task: &Task, times: &[u64]) -> serde_json::Value {
    let entry = &task.entry;
    json!({
        "file": task.file.to_string_lossy(),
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
