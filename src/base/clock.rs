//! The only place that reads the time.

use jiff::Timestamp;

/// The present moment, by this machine's clock.
#[expect(clippy::disallowed_methods, reason = "this is the one place that reads the clock")]
pub fn now() -> Timestamp {
    Timestamp::now()
}

/// A moment as RFC 3339 text in UTC with whole seconds, for example `2026-11-20T13:04:05Z`.
pub fn rfc3339(moment: Timestamp) -> String {
    moment.strftime("%Y-%m-%dT%H:%M:%SZ").to_string()
}

/// A moment for a sentence, in a form that `--at` accepts: `2026-11-20 13:04:05 UTC`.
pub fn format_utc(moment: Timestamp) -> String {
    moment.strftime("%Y-%m-%d %H:%M:%S UTC").to_string()
}

/// `in 12 days`, `today`, or how long ago.
pub fn format_days_left(end: Timestamp, now: Timestamp) -> String {
    let days = format_days_until(end, now);
    if end.duration_since(now).as_hours() >= 24 { format!("in {days}") } else { days }
}

/// `12 days`, `today`, or how long ago.
pub fn format_days_until(end: Timestamp, now: Timestamp) -> String {
    match end.duration_since(now).as_hours().div_euclid(24) {
        0 => "today".to_owned(),
        1 => "1 day".to_owned(),
        -1 => "1 day ago".to_owned(),
        days @ 2.. => format!("{days} days"),
        days => format!("{} days ago", -days),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn text_has_whole_seconds_in_utc() {
        let moment: Timestamp = "2026-11-20T14:04:05.999+01:00".parse().unwrap();
        assert_eq!(rfc3339(moment), "2026-11-20T13:04:05Z");
    }
}
