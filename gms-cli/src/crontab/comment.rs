//! Parses a crontab comment such as `# gms: name=backup run-timeout=2h`, which sets the next job's options.

use std::collections::BTreeMap;

use gms_api::CRONTAB_PREFIX;
use gms_core::member::is_name;

use crate::args::JobOptions;

pub(super) struct Comment {
    pub(super) line: usize,
    pub(super) name: Option<String>,
    pub(super) options: JobOptions,
    /// The options as they were written.
    pub(super) written: BTreeMap<String, String>,
    /// Whether an option has an error. The job then does not run.
    pub(super) is_wrong: bool,
}

/// The options in the text of a comment, if it is meant to have some.
pub(super) fn options_in(text: &str) -> Option<&str> {
    let rest = text.split_at_checked("gms".len()).filter(|(start, _)| start.eq_ignore_ascii_case("gms"))?.1;
    if let Some(options) = rest.trim_start().strip_prefix(':') {
        return Some(options);
    }
    // A forgotten colon must not cost a job its name. But `#GMS_HOME=/opt` is a variable that is switched off.
    let options = rest.strip_prefix(char::is_whitespace)?;
    options.split_whitespace().next()?.contains('=').then_some(options)
}

impl Comment {
    pub(super) fn new(line: usize, defaults: &JobOptions) -> Self {
        Self { line, name: None, options: defaults.clone(), written: BTreeMap::new(), is_wrong: false }
    }

    pub(super) fn add(&mut self, text: &str) -> Result<(), String> {
        for word in words(text)? {
            let (key, value) = word.split_once('=').map_or((&*word, None), |(key, value)| (key, Some(value)));
            let key = key.trim_start_matches('-').replace('_', "-").to_ascii_lowercase();
            if self.written.insert(key.clone(), value.unwrap_or("").into()).is_some() {
                return Err(format!("the job has {key} twice: remove one"));
            }
            match (key.as_str(), value) {
                ("name", Some(name)) if is_plain_name(name) => self.name = Some(name.into()),
                ("name", _) => {
                    return Err("write name=NAME, with up to 64 letters, digits and signs of -_./:@".into());
                }
                _ => self.options.set(&key, value)?,
            }
        }
        Ok(())
    }
}

fn is_plain_name(name: &str) -> bool {
    // Many scripts need marks and joiners, which Unicode does not count as letters.
    let is_plain = name.chars().all(|c| !c.is_ascii() || c.is_ascii_alphanumeric() || "-_./:@".contains(c));
    is_name(name) && is_plain && !name.starts_with(CRONTAB_PREFIX)
}

/// Splits at spaces and commas, except in quotes.
fn words(text: &str) -> Result<Vec<String>, String> {
    let (mut words, mut word, mut quote) = (Vec::new(), String::new(), None);
    // The added space ends the last word.
    for c in text.chars().chain([' ']) {
        match quote {
            Some(open) if c == open => quote = None,
            None if c == '"' || c == '\'' => quote = Some(c),
            None if c.is_whitespace() || c == ',' => words.push(std::mem::take(&mut word)),
            _ => word.push(c),
        }
    }
    words.retain(|word| !word.is_empty());
    // Numbers continue a list, as in `success-codes=1,2`. `dedup_by` passes each word with the one before it,
    // and drops the word if it was appended there.
    words.dedup_by(|word, list| {
        let continues = list.split_once('=').is_some_and(|(key, _)| key.ends_with("codes"))
            && word.parse::<u32>().is_ok();
        if continues {
            list.push(',');
            list.push_str(word);
        }
        continues
    });
    quote.map_or(Ok(words), |open| Err(format!("the quote {open} is not closed: close it")))
}
