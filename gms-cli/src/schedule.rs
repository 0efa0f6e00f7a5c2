//! When a job runs: the five fields of `crontab(5)`, its nicknames, or `@every`.
//!
//! Times are Unix milliseconds, as in the view.

mod zone_rules;

use std::time::Duration;

use croner::parser::{CronParser, FixedTimeRule};
use croner::{Cron, JobType, YEAR_UPPER_LIMIT};
use gms_core::roles::{SCHEDULE_BYTES_MAX, key_hash};
use jiff::tz::{Offset, TimeZone, TimeZoneDatabase};
use jiff::{Timestamp, ZonedDateTime};

/// The name of each field, and its values.
const FIELDS: [(&str, &str); 5] = [
    ("minute", "0 to 59"),
    ("hour", "0 to 23"),
    ("day of month", "1 to 31"),
    ("month", "1 to 12 or jan to dec"),
    ("day of week", "0 to 7 or sun to sat"),
];
/// How the error begins for a day that no year has.
pub(crate) const NEVER: &str = "it never fires";
const SEASON_MS: u64 = 91 * 24 * 3_600_000;
const PERIOD_MAX: Duration = Duration::from_hours(366 * 24);

/// The value of `--schedule`.
#[derive(Clone, Debug)]
pub(crate) enum Expression {
    /// Counted from 1970, so that all hosts get the same times.
    Every(Duration),
    /// With the zone of a `CRON_TZ=` prefix.
    Cron(Box<Cron>, Option<TimeZone>),
}

impl Expression {
    pub(crate) fn parse(text: &str) -> Result<Self, String> {
        let (zone, text) = split_zone(text);
        let zone = zone.map(time_zone).transpose()?;
        Ok(match Self::without_zone(text)? {
            Self::Cron(cron, _) => Self::Cron(cron, zone),
            every @ Self::Every(_) => every,
        })
    }

    /// Whether it names no zone, and has other times in UTC than in the `meant` one, which may be unknown.
    pub(crate) fn needs_zone(&self, meant: Option<&TimeZone>) -> bool {
        let Self::Cron(cron, None) = self else { return false };
        let text = cron.to_string();
        let mut day_fields = text.split_whitespace().skip(2);
        let is_daily = day_fields.all(|field| ["*", "*/1"].contains(&field));
        let is_hourly = is_daily && (0..24).all(|hour| cron.pattern.hour_match(hour).is_ok_and(|it| it));
        let has_minute = |minute: i32| cron.pattern.minute_match(minute.rem_euclid(60).unsigned_abs()).ok();
        let moves_times = |offset: Offset| {
            let moves_minute = |minute| has_minute(minute) != has_minute(minute + offset.seconds() / 60);
            offset != Offset::UTC && (!is_hourly || (0..60).any(moves_minute))
        };
        // The offset of each zone is a multiple of 15 minutes.
        let any_offset = [Offset::from_seconds(15 * 60).expect("it is less than a day"); 4];
        meant.map_or(any_offset, offsets).into_iter().any(moves_times)
    }

    fn without_zone(text: &str) -> Result<Self, String> {
        if let Some(period) = text.trim().strip_prefix("@every") {
            return Self::every(period.trim());
        }
        let text = text.trim().to_ascii_lowercase();
        Self::cron(match text.as_str() {
            "@yearly" | "@annually" => "0 0 1 1 *",
            "@monthly" => "0 0 1 * *",
            "@weekly" => "0 0 * * 0",
            "@daily" | "@midnight" => "0 0 * * *",
            "@hourly" => "0 * * * *",
            other if other.starts_with('@') => {
                let known = "@hourly, @daily, @weekly, @monthly, @yearly or \"@every 10s\"";
                return Err(format!("write {known} in place of {other:?}"));
            }
            fields => fields,
        })
    }

    fn every(period: &str) -> Result<Self, String> {
        if let Some(mistake) = months(period) {
            return Err(mistake);
        }
        let fits =
            |period: &Duration| !period.is_zero() && period.subsec_nanos() == 0 && *period <= PERIOD_MAX;
        let period = humantime::parse_duration(period).ok().filter(fits);
        period
            .map(Self::Every)
            .ok_or_else(|| "@every takes whole seconds from 1s to 366d, as in \"@every 10s\"".into())
    }

    fn cron(text: &str) -> Result<Self, String> {
        let fields: Vec<&str> = text.split_whitespace().collect();
        let [minute, hour, day, month, weekday] = fields[..] else {
            return Err(format!(
                "a schedule has 5 fields, not {}: write \"MINUTE HOUR DAY MONTH WEEKDAY\", such as \"0 3 * * *\"",
                fields.len()
            ));
        };
        // croner's errors don't name the field.
        for (place, (name, values)) in FIELDS.into_iter().enumerate() {
            let mut alone = ["*"; 5];
            alone[place] = fields[place];
            if CronParser::new().parse(&alone.join(" ")).is_err() {
                return Err(format!(
                    "the {name} field can't be {:?}: it takes {values}, as in *, 1,3, 1-5 or */2",
                    fields[place]
                ));
            }
        }
        // As in cron, a leading star (also `*/2`) decides two things. In the minute or hour, the job has no fixed
        // time to keep at a clock change. In the day or weekday, both must match instead of either.
        let has_star = |pair: [&str; 2]| pair.iter().any(|field| field.starts_with('*'));
        let on_clock_change =
            if has_star([minute, hour]) { FixedTimeRule::NoWildcard } else { FixedTimeRule::All };
        let parser =
            CronParser::builder().dom_and_dow(has_star([day, weekday])).fixed_time_rule(on_clock_change);
        let cron = parser.build().parse(&fields.join(" ")).map_err(|error| error.to_string())?;
        // croner searches up to its last year, but the calendar repeats itself after 28.
        let start = jiff::civil::date((YEAR_UPPER_LIMIT - 30) as i16, 1, 1).at(0, 0, 0, 0);
        if cron.find_next_occurrence(&start, false).is_err() {
            return Err(format!("{NEVER}: change the day of month ({day}) or the month ({month})"));
        }
        Ok(Self::Cron(Box::new(cron), None))
    }
}

/// Takes a prefix such as `CRON_TZ=Europe/Berlin` off a schedule.
pub(crate) fn split_zone(text: &str) -> (Option<&str>, &str) {
    let text = text.trim();
    let zoned = ["CRON_TZ=", "TZ="].into_iter().find_map(|prefix| text.strip_prefix(prefix));
    let Some(zoned) = zoned else { return (None, text) };
    let (zone, rest) = zoned.split_once(char::is_whitespace).unwrap_or((zoned, ""));
    (Some(zone), rest.trim_start())
}

/// Returns an error if a duration has the unit `M`, which people take for minutes.
pub(crate) fn months(text: &str) -> Option<String> {
    let time = text.trim();
    let has_months = time.split(|c: char| !c.is_ascii_alphabetic()).any(|unit| unit == "M");
    (has_months && humantime::parse_duration(time).is_ok())
        .then(|| format!("the M in {time:?} means months: write m for minutes, or spell out months"))
}

/// Returns a sentence if a step is longer than its field, as in `*/90`. It then matches only the field's first value.
pub(crate) fn step_doubt(text: &str) -> Option<String> {
    // For each field: how many values it has, and its unit in `@every`.
    let limits = [(60, "m"), (24, "h"), (31, "d"), (12, "months"), (7, "d")];
    text.split_whitespace().zip(FIELDS).zip(limits).find_map(|((field, (name, _)), (most, unit))| {
        let steps = field.split(',').filter_map(|item| item.split_once('/')?.1.parse::<u32>().ok());
        let step = steps.max().filter(|step| *step > most)?;
        Some(format!(
            "a step counts within its field, so {field} matches only the first {name}: write \"@every {step}{unit}\", \
             or that {name} if you mean it"
        ))
    })
}

/// Parses the value of `--time-zone`.
pub(crate) fn time_zone(name: &str) -> Result<TimeZone, String> {
    if ["UTC", "Etc/UTC"].iter().any(|utc| name.eq_ignore_ascii_case(utc)) {
        return Ok(TimeZone::UTC);
    }
    // `localtime` would look the same on hosts that disagree.
    let zone = zones().get(name).ok().filter(|zone| zone.iana_name().is_some_and(|name| name != "localtime"));
    zone.ok_or_else(|| {
        "unknown time zone: write a name such as Europe/Berlin, and check that tzdata is installed; \
         old names such as Japan or US/Eastern may need tzdata-legacy"
            .into()
    })
}

/// Whether both zones show the same time, all year round.
pub(crate) fn agree(one: &TimeZone, other: &TimeZone) -> bool {
    offsets(one) == offsets(other)
}

/// The zone's offset in each of the next four seasons.
fn offsets(zone: &TimeZone) -> [Offset; 4] {
    let now_ms = gms_core::clock::unix_us() / 1000;
    [0, 1, 2, 3].map(|season| zone.to_offset(timestamp(now_ms + season * SEASON_MS)))
}

/// The host's time zones. Unit tests bring their own, because a host may have none.
fn zones() -> &'static TimeZoneDatabase {
    cfg_select! {
        test => &tests::ZONES,
        _ => jiff::tz::db(),
    }
}

#[derive(Clone, Debug)]
pub(crate) struct Schedule {
    pub(crate) expression: Expression,
    pub(crate) zone: TimeZone,
}

impl Schedule {
    /// The first scheduled time that is later than `ms`.
    pub(crate) fn slot_after(&self, ms: u64) -> Option<u64> {
        let second = match &self.expression {
            Expression::Every(period) => (ms / 1000 + 1).checked_next_multiple_of(period.as_secs())?,
            Expression::Cron(cron, _) => {
                let now = self.local(ms - ms % 1000);
                let next = cron.find_next_occurrence(&now, false).ok()?.timestamp();
                skipping_change(cron, &now, next).unwrap_or(next).as_second().try_into().ok()?
            }
        };
        second.checked_mul(1000)
    }

    pub(crate) fn local(&self, ms: u64) -> ZonedDateTime {
        ZonedDateTime::new(timestamp(ms), self.present_zone())
    }

    const fn zone_in_force(&self) -> &TimeZone {
        match &self.expression {
            Expression::Cron(_, Some(zone)) => zone,
            _ => &self.zone,
        }
    }

    /// What candidates compare to find out whether they have the same schedule.
    pub(crate) fn text(&self) -> String {
        let text = match &self.expression {
            Expression::Every(period) => format!("@every {}", humantime::format_duration(*period)),
            Expression::Cron(cron, _) => {
                format!("{cron} {}", self.zone_in_force().iana_name().unwrap_or("UTC"))
            }
        };
        if text.len() <= SCHEDULE_BYTES_MAX {
            return text;
        }
        let end = format!("... ({:08x})", key_hash(&text));
        format!("{}{end}", &text[..text.floor_char_boundary(SCHEDULE_BYTES_MAX - end.len())])
    }
}

/// The first clock change before `next` that skips a fixed time. croner misses one that leads into another day.
fn skipping_change(cron: &Cron, now: &ZonedDateTime, next: Timestamp) -> Option<Timestamp> {
    if cron.determine_job_type() != JobType::FixedTime {
        return None;
    }
    let mut offset = now.offset();
    let mut changes = now.time_zone().following(now.timestamp()).take_while(|it| it.timestamp() < next);
    changes.find_map(|change| {
        let (at, before) = (change.timestamp(), std::mem::replace(&mut offset, change.offset()));
        // The time was skipped if it lies between the clock readings before and after the change.
        let due = cron.find_next_occurrence(&before.to_datetime(at), true).ok()?;
        (due < offset.to_datetime(at)).then_some(at)
    })
}

/// It is displayed in RFC 3339.
pub(crate) fn timestamp(ms: u64) -> Timestamp {
    ms.try_into().ok().and_then(|ms| Timestamp::from_millisecond(ms).ok()).unwrap_or(Timestamp::MAX)
}

#[cfg(test)]
mod tests;
