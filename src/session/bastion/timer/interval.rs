//! Asks systemd how long a timer may take to run again.

use std::time::Duration;

use jiff::civil::DateTime;
use jiff::tz::TimeZone;
use jiff::{SpanRelativeTo, Timestamp};

use super::systemd::query;
use crate::base::clock;
use crate::base::duration::Span;
use crate::procedures::jobs::record::Timer;

/// `None` if systemd does not tell, as before version 242.
pub(super) async fn query_interval(timer: &Timer) -> Option<Span> {
    let request = ["show", "--property=TimersCalendar,TimersMonotonic", &timer.timer_unit()];
    let shown = query(&timer.build_argv("systemctl", &request)).await?;

    let calendars = list_values(&shown, "OnCalendar=");
    if calendars.is_empty() {
        return find_period(&shown);
    }

    let mut argv = ["systemd-analyze", "calendar", "--iterations=2"].map(str::to_owned).to_vec();
    argv.extend(calendars.into_iter().map(str::to_owned));
    find_longest_gap(&query(&argv).await?, clock::now())
}

/// Each setting is a line such as `TimersCalendar={ OnCalendar=*-*-* 00:00:00 ; next_elapse=n/a }`.
fn list_values<'a>(shown: &'a str, key: &str) -> Vec<&'a str> {
    shown.lines().filter_map(|line| Some(line.split_once(key)?.1.split_once(" ;")?.0)).collect()
}

fn find_period(shown: &str) -> Option<Span> {
    let periods = [list_values(shown, "OnUnitActiveUSec="), list_values(shown, "OnUnitInactiveUSec=")].concat();
    periods.into_iter().filter_map(parse_period).min()
}

fn parse_period(text: &str) -> Option<Span> {
    let period = text.parse::<jiff::Span>().ok()?.to_duration(SpanRelativeTo::days_are_24_hours()).ok()?;
    Some(Span(period.unsigned_abs()))
}

/// The longer wait of the next two runs, so that a weekend without runs raises no alarm.
fn find_longest_gap(analysis: &str, now: Timestamp) -> Option<Span> {
    let mut times: Vec<Timestamp> = analysis.lines().filter_map(parse_utc_time).collect();
    times.sort_unstable();
    times.dedup();

    let [next, after_next, ..] = times[..] else { return None };
    let gap = next.duration_since(now).max(after_next.duration_since(next));
    Some(Span(Duration::from_secs(gap.as_secs().unsigned_abs())))
}

/// In any time zone, systemd prints each time once in the form `Fri 2027-01-08 18:00:00 UTC`.
fn parse_utc_time(line: &str) -> Option<Timestamp> {
    let words: Vec<&str> = line.split_whitespace().collect();
    let [.., date, time, "UTC"] = words[..] else { return None };

    let local: DateTime = format!("{date}T{time}").parse().ok()?;
    TimeZone::UTC.to_timestamp(local).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_interval_of_a_calendar_covers_the_weekend() {
        let analysis = "Normalized form: Mon..Fri *-*-* 02:00:00
            Next elapse: Fri 2027-01-08 02:00:00 CET
               (in UTC): Fri 2027-01-08 01:00:00 UTC
               From now: 23h left
               Iter. #2: Mon 2027-01-11 02:00:00 CET
               (in UTC): Mon 2027-01-11 01:00:00 UTC";
        let thursday = "2027-01-07T01:03:00Z".parse().unwrap();

        assert_eq!(find_longest_gap(analysis, thursday), "3d".parse().ok());
        assert_eq!(find_longest_gap("Next elapse: never", thursday), None);
    }

    #[test]
    fn the_interval_of_a_monotonic_timer_is_its_period() {
        let shown = "TimersMonotonic={ OnUnitActiveUSec=1w 1h 30min ; next_elapse=0 }
            TimersMonotonic={ OnStartupUSec=15min ; next_elapse=15min }";
        assert_eq!(find_period(shown), "7d1h30m".parse().ok());
        assert_eq!(find_period(""), None);
    }
}
