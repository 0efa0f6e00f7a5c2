//! Detects breaking changes. A `Record` describes a build's interface as *facts*, such as the path and type of
//! a JSON field. This build must still have every fact that was recorded from the newest release.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::LazyLock;

use regex::Regex;

use super::*;

/// Recorded fields and defaults that may be missing, such as `.old_field` or `--flag(default=old)`. The README of
/// the records gives the reason for each.
const RETIRED: &[&str] = &["--wait-for-background(default=true)"];

/// Facts by their source, such as `.quorum.needed:number` of `GET /v1/view 200`. A file has one line for each source.
#[derive(Default)]
pub(super) struct Record(BTreeMap<String, BTreeSet<String>>);

impl Record {
    pub(super) fn add(&mut self, source: &str, fact: impl Into<String>) {
        // In a file, spaces separate the facts.
        self.0.entry(source.into()).or_default().insert(fact.into().replace(' ', "_"));
    }

    /// Adds the path and the type of each field.
    pub(super) fn add_json(&mut self, source: &str, value: &Value) {
        self.add_below(source, "", value);
    }

    fn add_below(&mut self, source: &str, path: &str, value: &Value) {
        let kind = match value {
            Value::Null => "null",
            Value::Bool(_) => "bool",
            Value::Number(_) => "number",
            Value::String(_) => "string",
            Value::Array(items) => {
                items.iter().for_each(|item| self.add_below(source, &format!("{path}[]"), item));
                "array"
            }
            Value::Object(fields) => {
                for (key, field) in fields {
                    // These keys are data: version numbers, states of jobs, sentences and reasons.
                    let is_map = [".builds", ".jobs", ".coverage", ".coverage.*.exempt"].contains(&path);
                    let key = if is_map { "*" } else { key };
                    self.add_below(source, &format!("{path}.{key}"), field);
                }
                "object"
            }
        };
        self.add(source, format!("{path}:{kind}"));
    }

    /// Adds the name, the type and the labels of each metric.
    pub(super) fn add_metrics(&mut self, text: &str) {
        let label = Regex::new(r#"\w+="[^" ]*""#).unwrap();
        for line in text.lines() {
            if let Some((name, kind)) = line.strip_prefix("# TYPE ").and_then(|rest| rest.split_once(' ')) {
                self.add(name, kind);
            } else if line.starts_with("gms_") {
                let name = line.split(['{', ' ']).next().unwrap();
                self.add(name, "sample");
                for label in label.find_iter(line).map(|found| found.as_str()) {
                    // Which messages a member has seen is a matter of chance.
                    self.add(name, if label.starts_with("message=") { "message" } else { label });
                }
            }
        }
    }

    /// Fails if a fact is missing that the newest release has in `file`.
    pub(super) fn check(mut self, file: &str) {
        if is_recording() {
            return self.write(file);
        }
        let lost = self.lost(file);
        assert!(lost.is_empty(), "this build lacks these facts of {}: {lost:#?}", Release::newest());
    }

    /// Those missing facts, each with its source.
    pub(super) fn lost(&self, file: &str) -> Vec<String> {
        let mut had = Self::parse(&recorded(Release::newest(), file));
        assert!(!had.0.is_empty(), "{file} is empty");
        had.retain(|_, fact| !is_retired(fact));
        let mut lost = Vec::new();
        for (source, facts) in &had.0 {
            let missing = facts.iter().filter(|fact| !self.has(source, fact));
            lost.extend(missing.map(|fact| format!("{source} => {fact}")));
        }
        lost
    }

    /// Null matches every type: whether a round trip has been measured yet, say, is a matter of timing.
    fn has(&self, source: &str, fact: &str) -> bool {
        let matches = |own: &String| match (own.rsplit_once(':'), fact.rsplit_once(':')) {
            (Some((a, "null")), Some((b, _))) | (Some((a, _)), Some((b, "null"))) => a == b,
            _ => own == fact,
        };
        self.0.get(source).is_some_and(|facts| facts.iter().any(matches))
    }

    fn retain(&mut self, keep: impl Fn(&str, &str) -> bool) {
        self.0.retain(|source, facts| {
            facts.retain(|fact| keep(source, fact));
            !facts.is_empty()
        });
    }

    fn parse(text: &str) -> Self {
        let lines = text.lines().map(|line| line.split_once(" => ").unwrap());
        Self(
            lines
                .map(|(source, facts)| (source.into(), facts.split(' ').map(Into::into).collect()))
                .collect(),
        )
    }

    /// Keeps only what earlier recordings saw too, which weeds out what appears by chance.
    fn write(&mut self, file: &str) {
        let path = format!("{}/{file}", Release::newest().folder());
        if let Ok(earlier) = fs::read_to_string(&path).map(|text| Self::parse(&text)) {
            self.retain(|source, fact| earlier.has(source, fact));
        }
        let lines = self.0.iter().map(|(source, facts)| {
            format!("{source} => {}\n", Vec::from_iter(facts.iter().cloned()).join(" "))
        });
        fs::write(path, lines.collect::<String>()).unwrap();
    }
}

fn is_retired(fact: &str) -> bool {
    let mut rests = RETIRED.iter().filter_map(|path| fact.strip_prefix(path));
    rests.any(|rest| rest.is_empty() || rest.starts_with([':', '.']))
}

/// Recording needs the released program, so that nobody accepts a break by accident.
pub(super) fn is_recording() -> bool {
    static IS_RECORDING: LazyLock<bool> = LazyLock::new(|| {
        ["GMS_UPDATE_SNAPSHOTS", "GMS_TEST_PROGRAM"].iter().all(|name| std::env::var_os(name).is_some())
            && stdout(&mut command("--version")).split_whitespace().nth(1) == Some(Release::newest().version)
    });
    *IS_RECORDING
}

/// A member that is asked, and the record of its answers.
pub(super) struct Tour {
    pub(super) member: Member,
    pub(super) record: Record,
}

impl Tour {
    pub(super) fn new(member: Member) -> Self {
        Self { member, record: Record::default() }
    }

    /// Repeats a request until it has this status, and records the answer.
    pub(super) fn http(&mut self, request: &str, body: &Value, status: u16) -> Value {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let (_, answer) = until(request, || self.member.http(request, &body), |answer| answer.0 == status);
        self.record.add_json(&format!("{request} {status}"), &answer);
        answer
    }

    /// Repeats a command until it exits with `code`, and records its JSON.
    pub(super) fn ask(&mut self, line: &str, code: i32) {
        // On a busy machine, a run can lose its turn.
        let run = || finish(command(line).envs([("GMS_AT", &*self.member.http), ("GMS_TIMEOUT", "50s")]));
        let output = until(line, run, |output| output.status.code() == Some(code));
        let answer = serde_json::from_slice(&output.stdout).unwrap_or_default();
        self.record.add_json(&format!("gms {line}, exit {code}"), &answer);
    }
}
