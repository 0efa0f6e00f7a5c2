//! Reads and writes a [`Scenario`] as TOML.
//!
//! The reader keeps each value's position, so that an error can quote its line. One `[[fault]]`
//! table may name several hosts, and expands to one step for each. The writer merges such steps
//! again.

use std::fmt;
use std::ops::Range;
use std::time::Duration;

use gms_text::{escape, excerpt};
use serde::de::DeserializeOwned;
use serde::ser::{Serialize, SerializeMap as _, Serializer};
use toml::de::{DeTable, DeValue, ValueDeserializer};
use toml::{Spanned, Table, Value};

use super::check::fault_of;
use super::values::{Hosts, ranges};
use super::{Fault, Scenario, ScenarioError, Step, retired};
use crate::network::Host;

/// The allowed top-level keys.
const KEYS: [&str; 16] = [
    "members",
    "seeds",
    "seed",
    "member_timeout",
    "heartbeat_recipients",
    "crash_detection",
    "transport",
    "start",
    "for",
    "heal",
    "rejoin",
    "roles",
    "shards",
    "network",
    "lists",
    "fault",
];
/// The fewest consecutive hosts that are written as a range.
const RANGE_MIN: usize = 4;
/// Most hosts that all ranges of a file stand for. Without a limit, a few kilobytes could fill the
/// memory.
const RANGE_HOSTS_MAX: usize = 1_000_000;
/// The longest list of expected values that an error shows in full. serde's list of all faults
/// fits.
const POSSIBLE_BYTES_MAX: usize = 1_000;

/// A mistake and its place in the file.
struct Mistake {
    span: Option<Range<usize>>,
    text: String,
}

impl Mistake {
    fn at(span: &Range<usize>, text: impl Into<String>) -> Self {
        Self { span: Some(span.clone()), text: text.into() }
    }

    /// Converts the mistake to an error that quotes its line of `file`.
    fn in_file(self, file: &str) -> ScenarioError {
        let text = self.text.trim_end().replace('\n', ", ");
        // Both a quoted value and the list of what is possible may be long. Only the value is cut.
        let text = match text.rsplit_once(", expected ") {
            Some((found, possible)) if possible.len() < POSSIBLE_BYTES_MAX => {
                format!("{}, expected {}", excerpt(found), escape(possible))
            }
            _ => excerpt(&text),
        };
        let Some(before) = self.span.and_then(|span| file.get(..span.start)) else {
            return ScenarioError::File(text);
        };
        let number = before.matches('\n').count();
        let line = file.lines().nth(number).unwrap_or_default();
        let hint = gms_text::lookalike(line).unwrap_or_default();
        let line = excerpt(line.trim());
        ScenarioError::File(format!("line {}, {line:?}: {text}{hint}", number + 1))
    }
}

impl From<toml::de::Error> for Mistake {
    fn from(error: toml::de::Error) -> Self {
        Self { span: error.span(), text: error.message().to_owned() }
    }
}

impl Scenario {
    /// Parses a scenario. Omitted keys get their defaults. `docs/reference/simulator.md` describes
    /// the format.
    ///
    /// # Errors
    ///
    /// [`ScenarioError`] for an unknown key or fault, a value of the wrong type or out of bounds,
    /// or a host on which no process ever starts. It gives the line and the valid choices if it
    /// can.
    pub fn from_toml(text: &str) -> Result<Self, ScenarioError> {
        Self::from_toml_with_warnings(text).map(|(scenario, _)| scenario)
    }

    /// Reads a scenario like [`Scenario::from_toml`], and returns a warning for each setting that
    /// only earlier versions obeyed.
    ///
    /// # Errors
    ///
    /// As [`Scenario::from_toml`].
    pub fn from_toml_with_warnings(text: &str) -> Result<(Self, Vec<String>), ScenarioError> {
        let mut warnings = Vec::new();
        let (scenario, spans) = scenario(text, &mut warnings).map_err(|mistake| mistake.in_file(text))?;
        scenario.validate()?;
        match scenario.stray() {
            Some((step, host)) => Err(Mistake::at(&spans[step], scenario.no_process(host)).in_file(text)),
            None => scenario.check_hosts().map(|()| (scenario, warnings)),
        }
    }

    /// Writes the scenario in the form that [`Scenario::from_toml`] reads. It omits hosts on which
    /// no process ever starts, because their faults have no effect.
    pub fn to_toml(&self) -> String {
        let scenario = self.without_strays();
        let mut out = toml::to_string(&scenario).expect("all values have a form in TOML");
        for row in rows(&scenario.faults) {
            out.push('\n');
            out.push_str(&row.text().expect("all values have a form in TOML"));
        }
        out
    }
}

/// Parses a file. Returns the scenario, and the byte range of each step.
fn scenario(text: &str, warnings: &mut Vec<String>) -> Result<(Scenario, Vec<Range<usize>>), Mistake> {
    let root = DeTable::parse(text)?;
    let span = root.span();
    let mut table = root.into_inner();
    retired::remove_keys(&mut table, warnings);
    if let Some(key) = table.keys().find(|key| !KEYS.contains(&key.get_ref().as_ref())) {
        let message = format!("unknown key `{}`, possible are {}", key.get_ref(), KEYS.join(", "));
        return Err(Mistake::at(&key.span(), message));
    }
    if table.values().map(hosts_in_ranges).sum::<usize>() > RANGE_HOSTS_MAX {
        let text = format!("its ranges add up to more than {RANGE_HOSTS_MAX} hosts: split the scenario");
        return Err(Mistake { span: None, text });
    }
    let faults = table.remove("fault").map(tables).transpose()?.unwrap_or_default();
    let mut scenario: Scenario = read(Spanned::new(span, DeValue::Table(table)))?;
    retired::limit_seeds(&mut scenario, warnings);
    let mut spans = Vec::new();
    for fault in faults {
        let span = fault.span();
        for mut step in steps(fault)? {
            retired::limit_jump(&mut step.fault, warnings);
            retired::raise_wire_limit(&mut step.fault, warnings);
            if let Some(problem) = fault_of(&step.fault) {
                return Err(Mistake::at(&span, problem));
            }
            scenario.faults.push(step);
            spans.push(span.clone());
        }
    }
    Ok((scenario, spans))
}

fn hosts_in_ranges(value: &Spanned<DeValue<'_>>) -> usize {
    match value.get_ref() {
        DeValue::String(text) => {
            ranges::<toml::de::Error>(text).into_iter().flatten().map(Iterator::count).sum()
        }
        DeValue::Array(items) => items.iter().map(hosts_in_ranges).sum(),
        DeValue::Table(table) => table.values().map(hosts_in_ranges).sum(),
        _ => 0,
    }
}

/// The tables of an array of tables.
fn tables(value: Spanned<DeValue<'_>>) -> Result<Vec<Spanned<DeTable<'_>>>, Mistake> {
    let wrong = |span: Range<usize>| Mistake::at(&span, "faults are tables: write [[fault]] above each");
    let span = value.span();
    let DeValue::Array(list) = value.into_inner() else { return Err(wrong(span)) };
    let each = list.into_iter().map(|item| {
        let span = item.span();
        match item.into_inner() {
            DeValue::Table(table) => Ok(Spanned::new(span, table)),
            _ => Err(wrong(span)),
        }
    });
    each.collect()
}

/// The steps that one `[[fault]]` describes: one for each host.
fn steps(fault: Spanned<DeTable<'_>>) -> Result<Vec<Step>, Mistake> {
    let span = fault.span();
    let mut table = fault.into_inner();
    let mut needed = |key: &str, text: &str| table.remove(key).ok_or_else(|| Mistake::at(&span, text));
    let at = needed("at", "the fault has no `at`: write when it happens, such as at = \"10s\"")?;
    let kind = needed("do", "the fault has no `do`: write what happens, such as do = \"crash\"")?;
    let at = humantime_serde::deserialize(ValueDeserializer::from(at))?;
    let Some(name) = kind.get_ref().as_str().map(str::to_owned) else {
        return Err(Mistake::at(&kind.span(), "`do` is the name of what happens, such as \"crash\""));
    };
    let named = Spanned::new(kind.span(), name);
    let Some((key, hosts)) = table.remove_entry("hosts") else {
        return Ok(vec![Step { at, fault: fault_named(&named, span, table)? }]);
    };
    if table.contains_key("host") {
        return Err(Mistake::at(&key.span(), "the fault has both `host` and `hosts`: write one of them"));
    }
    let place = hosts.span();
    let Hosts(hosts) = read(hosts)?;
    if hosts.is_empty() {
        return Err(Mistake::at(&place, "`hosts` names none"));
    }
    let numbers: Vec<String> = hosts.iter().map(ToString::to_string).collect();
    let each = numbers.iter().map(|number| {
        let mut table = table.clone();
        let number = DeValue::parse(number)?.into_inner();
        table.insert(Spanned::new(key.span(), "host".into()), Spanned::new(place.clone(), number));
        Ok(Step { at, fault: fault_named(&named, span.clone(), table)? })
    });
    each.collect()
}

/// The fault of this name with these values.
fn fault_named(name: &Spanned<String>, span: Range<usize>, values: DeTable<'_>) -> Result<Fault, Mistake> {
    let mut whole = DeTable::new();
    let key = Spanned::new(name.span(), name.get_ref().as_str().into());
    whole.insert(key, Spanned::new(span.clone(), DeValue::Table(values)));
    read(Spanned::new(span, DeValue::Table(whole)))
}

fn read<T: DeserializeOwned>(value: Spanned<DeValue<'_>>) -> Result<T, Mistake> {
    Ok(T::deserialize(ValueDeserializer::from(value))?)
}

/// A `[[fault]]`: steps that differ in nothing but their host.
struct Row {
    at: Duration,
    name: String,
    values: Table,
    hosts: Vec<Host>,
}

/// Converts steps to rows, and merges consecutive steps that differ only in their host.
fn rows(steps: &[Step]) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for step in steps {
        let Row { at, name, values, hosts } = row(step);
        match rows.last_mut() {
            Some(last)
                if !hosts.is_empty() && last.at == at && last.name == name && last.values == values =>
            {
                last.hosts.extend(hosts);
            }
            _ => rows.push(Row { at, name, values, hosts }),
        }
    }
    rows
}

/// A fault's name and values.
fn parts(fault: &Fault) -> (String, Table) {
    match Value::try_from(fault).expect("all faults have a form in TOML") {
        Value::Table(table) => {
            let (name, values) = table.into_iter().next().expect("a fault is a table of one name");
            (name, values.try_into().expect("a fault's values are a table"))
        }
        other => (other.as_str().expect("a fault without values is a name").to_owned(), Table::new()),
    }
}

/// As in a file, in one line: `crash, host = 3`.
impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (name, values) = parts(self);
        f.write_str(&name)?;
        values.iter().try_for_each(|(key, value)| write!(f, ", {key} = {value}"))
    }
}

fn row(step: &Step) -> Row {
    let (name, mut values) = parts(&step.fault);
    let host = values.remove("host").and_then(|host| host.as_integer());
    let hosts = host.and_then(|host| Host::try_from(host).ok()).into_iter().collect();
    Row { at: step.at, name, values, hosts }
}

impl Row {
    fn text(&self) -> Result<String, toml::ser::Error> {
        #[derive(serde::Serialize)]
        struct Faults<'a> {
            fault: [&'a Row; 1],
        }
        toml::to_string(&Faults { fault: [self] })
    }
}

impl Serialize for Row {
    fn serialize<S: Serializer>(&self, to: S) -> Result<S::Ok, S::Error> {
        let mut map = to.serialize_map(None)?;
        map.serialize_entry("at", &humantime_serde::Serde::from(self.at))?;
        map.serialize_entry("do", &self.name)?;
        match self.hosts.as_slice() {
            [] => {}
            [host] => map.serialize_entry("host", host)?,
            hosts => map.serialize_entry("hosts", &hosts_text(hosts))?,
        }
        for (key, value) in &self.values {
            map.serialize_entry(key, value)?;
        }
        map.end()
    }
}

/// Formats hosts as a range if they are consecutive and numerous enough, and otherwise as a list.
fn hosts_text(hosts: &[Host]) -> Value {
    let follow = hosts.array_windows().all(|[a, b]| a + 1 == *b);
    match hosts {
        [first, .., last] if follow && hosts.len() >= RANGE_MIN => format!("{first}-{last}").into(),
        _ => hosts.iter().map(|host| i64::try_from(*host).unwrap_or(i64::MAX)).collect::<Vec<_>>().into(),
    }
}

#[cfg(test)]
mod tests;
