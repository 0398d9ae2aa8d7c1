//! A point in the past as an operator types it.

use std::fmt;

use jiff::civil::{DateTime, Time};
use jiff::tz::TimeZone;
use jiff::{Timestamp, ZonedDateTime};

use super::clock;
use super::duration::Span;

const EXAMPLES: &str = "examples: 2027-01-05T14:32:05Z, '2027-01-05 14:32', 14:32:05, '10m ago'";

/// A time, with the zone in which it is shown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Moment(ZonedDateTime);

impl Moment {
    /// Parses RFC 3339, a local date and time, the last occurrence of a local time of day, or a duration with `ago`.
    pub fn parse(text: &str) -> Result<Self, String> {
        Self::parse_at(text, &clock::now().to_zoned_datetime(TimeZone::system()))
    }

    fn parse_at(text: &str, now: &ZonedDateTime) -> Result<Self, String> {
        let text = text.trim();
        let moment = if let Some(length) = text.strip_suffix("ago") {
            let length = length.trim().parse::<Span>().map_err(|error| error.to_string())?;
            now.checked_sub(length.0).map_err(|error| error.to_string())?
        } else if let Ok(time) = text.parse::<Timestamp>() {
            time.to_zoned_datetime(now.time_zone().clone())
        } else if let Some(in_utc) = text.strip_suffix("UTC") {
            parse_civil(in_utc.trim(), &now.with_time_zone(TimeZone::UTC))?
        } else {
            parse_civil(text, now)?
        };

        let moment = Self(moment);
        if moment.0 > *now { Err(format!("{moment} is in the future")) } else { Ok(moment) }
    }

    pub fn timestamp(&self) -> Timestamp {
        self.0.timestamp()
    }

    /// Formats another time in the same zone.
    pub fn format_other(&self, time: Timestamp) -> String {
        Self(time.to_zoned_datetime(self.0.time_zone().clone())).to_string()
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.strftime("%Y-%m-%d %H:%M:%S %Z").fmt(out)
    }
}

/// Parses a time without a zone in the zone of `now`.
fn parse_civil(text: &str, now: &ZonedDateTime) -> Result<ZonedDateTime, String> {
    let civil = match (text.parse::<DateTime>(), text.parse::<Time>()) {
        (Ok(civil), _) => civil,
        // Without a colon, `10` could be meant as a duration. With an offset, jiff would ignore it.
        (_, Ok(time)) if text.contains(':') && !text.contains(['+', '-']) => {
            let day = if time <= now.time() { Ok(now.date()) } else { now.date().yesterday() };
            day.map_err(|error| error.to_string())?.to_datetime(time)
        }
        _ => return Err(format!("it is not a time ({EXAMPLES})")),
    };

    let zoned = now.time_zone().to_ambiguous_zoned_datetime(civil).unambiguous();
    zoned.map_err(|_| "a change of the clocks makes it ambiguous. Add the UTC offset, such as +02:00".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(text: &str) -> Result<String, String> {
        let zone = TimeZone::posix("CET-1CEST,M3.5.0,M10.5.0/3").unwrap();
        let now = "2027-01-10T12:00:00Z".parse::<Timestamp>().unwrap().to_zoned_datetime(zone);
        Moment::parse_at(text, &now).map(|moment| format!("{} = {moment}", moment.timestamp()))
    }

    #[test]
    fn each_form_gives_its_time_and_zone() {
        for (text, expected) in [
            ("2027-01-05T14:32:05Z", "2027-01-05T14:32:05Z = 2027-01-05 15:32:05 CET"),
            ("2027-01-05T14:32:05.25-05:00", "2027-01-05T19:32:05.25Z = 2027-01-05 20:32:05 CET"),
            ("2027-01-05 14:32", "2027-01-05T13:32:00Z = 2027-01-05 14:32:00 CET"),
            ("2026-07-05 14:32:05 UTC", "2026-07-05T14:32:05Z = 2026-07-05 14:32:05 UTC"),
            ("12:30", "2027-01-10T11:30:00Z = 2027-01-10 12:30:00 CET"),
            ("23:58:01", "2027-01-09T22:58:01Z = 2027-01-09 23:58:01 CET"),
            (" 1h10m ago", "2027-01-10T10:50:00Z = 2027-01-10 11:50:00 CET"),
        ] {
            assert_eq!(parse(text).unwrap(), expected, "{text}");
        }
    }

    #[test]
    fn a_time_that_could_be_misread_is_refused() {
        for (text, reason) in [
            ("2027-01-10 13:01", "is in the future"),
            ("2026-10-25 02:30", "ambiguous"),
            ("2026-03-29 02:30", "ambiguous"),
            ("10", "not a time"),
            ("10m", "not a time"),
            ("11:00+05:00", "not a time"),
            ("", "not a time"),
            ("10 ago", "not a duration"),
        ] {
            assert!(parse(text).is_err_and(|error| error.contains(reason)), "{text}: {:?}", parse(text));
        }
    }
}
