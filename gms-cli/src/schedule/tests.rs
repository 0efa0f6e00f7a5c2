use std::sync::LazyLock;

use super::*;

pub(super) static ZONES: LazyLock<TimeZoneDatabase> = LazyLock::new(|| {
    TimeZoneDatabase::from_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/tests/zoneinfo")).unwrap()
});

fn utc(text: &str) -> Schedule {
    Schedule { expression: Expression::parse(text).unwrap(), zone: TimeZone::UTC }
}

/// The rules of Europe/Berlin, without the need for tzdata.
fn berlin(text: &str) -> Schedule {
    Schedule { zone: TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap(), ..utc(text) }
}

fn ms(time: &str) -> u64 {
    time.parse::<Timestamp>().unwrap().as_millisecond().unsigned_abs()
}

fn next_three(schedule: &Schedule, after: &str, format: &str) -> String {
    let slots = std::iter::successors(Some(ms(after)), |slot| schedule.slot_after(*slot)).skip(1).take(3);
    slots.map(|slot| schedule.local(slot).strftime(format).to_string()).collect::<Vec<_>>().join(", ")
}

/// Hosts compare these texts, so no release may read or write them differently. They are why
/// `humantime` stays: jiff refuses some, and has no fixed length for a month or a year.
#[test]
fn periods_mean_the_same_in_every_release() {
    for (written, seconds, stored, is_read_by_jiff) in [
        ("90s", 90, "1m 30s", true),
        ("1.5h", 5400, "1h 30m", true),
        ("2w", 14 * 86_400, "14days", true),
        ("30s 1m", 90, "1m 30s", false),
        ("1m 1m", 120, "2m", false),
        ("1.5h 10m", 6000, "1h 40m", false),
        ("1.5d", 36 * 3600, "1day 12h", false),
        ("1month", 2_630_016, "1month", false),
        ("1month 14days 13h 26m 24s", 45 * 86_400, "1month 14days 13h 26m 24s", false),
        ("1y", 31_557_600, "1year", false),
    ] {
        let schedule = utc(&format!("@every {written}"));
        assert!(matches!(schedule.expression, Expression::Every(it) if it.as_secs() == seconds), "{written}");
        assert_eq!(schedule.text(), format!("@every {stored}"));
        let days = jiff::SpanRelativeTo::days_are_24_hours();
        let by_jiff = written.parse::<jiff::Span>().and_then(|span| span.to_duration(days));
        assert_eq!(by_jiff.is_ok(), is_read_by_jiff, "{written}: {by_jiff:?}");
    }
}

#[test]
fn days_mean_what_crontab_says() {
    for (texts, expected) in [
        (&["5 4 * * sun", "5 4 * * 0", "5 4 * * 7", "@weekly"][..], "Sun 01-03, Sun 01-10, Sun 01-17"),
        (&["0 22 * * 1-5", "0 22 * * Mon-FRI"], "Fri 01-01, Mon 01-04, Tue 01-05"),
        (&["0 1 * * 6-7", "0 1 * * sat,sun"], "Sat 01-02, Sun 01-03, Sat 01-09"),
        // Either day field is enough, unless one starts with a star.
        (&["30 4 2,15 * 5"], "Fri 01-01, Sat 01-02, Fri 01-08"),
        (&["0 0 */2 * sun"], "Sun 01-03, Sun 01-17, Sun 01-31"),
        (&["0 0 1-7 * */7"], "Sun 01-03, Sun 02-07, Sun 03-07"),
        (&["0 0 30 feb mon"], "Mon 02-01, Mon 02-08, Mon 02-15"),
        (&["0 0 31 * *"], "Sun 01-31, Wed 03-31, Mon 05-31"),
        (&["0 0 29 2 *"], "Tue 02-29, Sun 02-29, Fri 02-29"),
        (&["@daily", "@midnight"], "Sat 01-02, Sun 01-03, Mon 01-04"),
        (&["@monthly"], "Mon 02-01, Mon 03-01, Thu 04-01"),
        (&["@yearly", "@annually"], "Sat 01-01, Mon 01-01, Tue 01-01"),
    ] {
        for text in texts {
            assert_eq!(next_three(&utc(text), "2027-01-01T00:00Z", "%a %m-%d"), expected, "{text}");
        }
    }
}

#[test]
fn times_do_not_depend_on_the_start() {
    for (text, expected) in [
        ("23 0-23/2 * * *", "00:23:00, 02:23:00, 04:23:00"),
        ("*/35 * * * *", "00:35:00, 01:00:00, 01:35:00"),
        ("@hourly", "01:00:00, 02:00:00, 03:00:00"),
        ("@every 10s", "00:00:10, 00:00:20, 00:00:30"),
        ("@every 1h30m", "01:30:00, 03:00:00, 04:30:00"),
    ] {
        for start in ["2027-01-01T00:00Z", "2027-01-01T00:00:09.999Z"] {
            assert_eq!(next_three(&utc(text), start, "%T%.f"), expected, "{text}");
        }
    }
}

#[test]
fn fixed_times_run_once_when_clocks_change() {
    let (spring, autumn) = ("2027-03-28T01:00+01", "2027-10-31T01:00+02");
    for (text, night, expected) in [
        ("30 2 * * *", spring, "28 03:00+0200, 29 02:30+0200, 30 02:30+0200"),
        ("30 2 * * *", autumn, "31 02:30+0200, 01 02:30+0100, 02 02:30+0100"),
        ("0 3 * * *", spring, "28 03:00+0200, 29 03:00+0200, 30 03:00+0200"),
        ("0 3 * * *", autumn, "31 03:00+0100, 01 03:00+0100, 02 03:00+0100"),
        ("30 2,14 * * *", spring, "28 03:00+0200, 28 14:30+0200, 29 02:30+0200"),
        ("30 2,14 * * *", autumn, "31 02:30+0200, 31 14:30+0100, 01 02:30+0100"),
        ("30 * * * *", spring, "28 01:30+0100, 28 03:30+0200, 28 04:30+0200"),
        ("30 * * * *", autumn, "31 01:30+0200, 31 02:30+0200, 31 02:30+0100"),
    ] {
        let schedule = berlin(text);
        assert_eq!(next_three(&schedule, night, "%d %R%z"), expected, "{text}");
        // A host that takes over during the night must find the same times.
        for now in (0..18).map(|step| ms(night) + step * 600_000) {
            let mut slots = std::iter::successors(Some(ms(night)), |slot| schedule.slot_after(*slot));
            assert_eq!(schedule.slot_after(now), slots.find(|slot| *slot > now), "{text}");
        }
    }
}

#[test]
fn a_bad_expression_names_its_mistake() {
    for (text, mistake) in [
        ("60 3 * * *", "the minute field"),
        ("*/0 3 * * *", "the minute field"),
        ("0 24 * * *", "the hour field"),
        ("0 22-2 * * *", "the hour field"),
        ("0 3 0 * *", "the day of month field"),
        ("0 3 * mär *", "the month field"),
        ("0 3 * * 8", "the day of week field"),
        ("0 0 3 * * *", "5 fields, not 6"),
        ("", "5 fields, not 0"),
        ("0 0 30 2 *", "never fires"),
        ("@reboot", "write @hourly"),
        ("@every", "whole seconds"),
        ("@every 0s", "whole seconds"),
        ("@every 1500ms", "whole seconds"),
        ("@every 9000y", "whole seconds"),
    ] {
        let said = Expression::parse(text).unwrap_err();
        assert!(said.contains(mistake), "{text}: {said}");
    }
    for zone in ["Europe/Berlim", "localtime", "Etc/Unknown", ""] {
        time_zone(zone).unwrap_err();
    }
}

#[test]
fn an_old_name_of_a_zone_points_to_its_package() {
    assert!(time_zone("Japan").unwrap_err().contains("tzdata-legacy"));
}

#[test]
fn equal_schedules_have_equal_texts() {
    assert_eq!(["@weekly", " 0  0 * *\tSun"].map(|text| utc(text).text()), ["0 0 * * 0 UTC"; 2]);
    assert_eq!(["@every 60s", "@every 1m"].map(|text| utc(text).text()), ["@every 1m"; 2]);
    let [one, other] = [1, 2].map(|hour| utc(&format!("{}0 {hour} * * *", "59,".repeat(60))).text());
    assert!(one != other && one.len() == SCHEDULE_BYTES_MAX, "{one}");
}

#[test]
fn a_prefix_names_the_zone() {
    for text in ["CRON_TZ=Asia/Tokyo 0 0 * * *", " TZ=Asia/Tokyo  @daily"] {
        assert_eq!(utc(text).text(), "0 0 * * * Asia/Tokyo");
        assert_eq!(utc(text).slot_after(ms("2027-01-01T00:00Z")), Some(ms("2027-01-01T15:00Z")));
    }
    assert!(Expression::parse("CRON_TZ=Asia/Tokio @daily").unwrap_err().contains("unknown time zone"));
}

#[test]
fn only_a_lone_capital_m_means_months() {
    for (text, is_months) in
        [("5M", true), ("1h 30 M", true), ("5m", false), ("2months", false), ("0 0 * * M", false)]
    {
        assert_eq!(months(text).is_some(), is_months, "{text}");
    }
}

#[test]
fn a_skipped_time_runs_on_the_next_day() {
    // In America/Nuuk, Saturday ends at 23:00.
    let zone = TimeZone::posix("<-02>2<-01>,M3.5.0/-1,M10.5.0/0").unwrap();
    for (text, expected) in [
        ("30 23 * * sat", "03-28 00:00, 04-03 23:30, 04-10 23:30"),
        ("0,30 23 27 * *", "03-28 00:00, 04-27 23:00, 04-27 23:30"),
        ("30 23 * * sun", "03-28 23:30, 04-04 23:30, 04-11 23:30"),
        ("*/30 23 * * sat", "04-03 23:00, 04-03 23:30, 04-10 23:00"),
    ] {
        let schedule = Schedule { zone: zone.clone(), ..utc(text) };
        assert_eq!(next_three(&schedule, "2027-03-27T12:00Z", "%m-%d %R"), expected, "{text}");
    }
}

#[test]
fn wildcards_run_in_both_passes_of_an_hour() {
    // As in Asia/Bishkek until 2004, the clock goes back from 02:30 to 01:30.
    let zone = TimeZone::posix("<+05>-5<+06>,M3.5.0/2:30,M10.5.0/2:30").unwrap();
    let schedule = Schedule { zone, ..utc("*/20 2 * * sun") };
    assert_eq!(next_three(&schedule, "2004-10-30T19:59Z", "%R%z"), "02:00+0600, 02:20+0600, 02:00+0500");
}
