//! Human-readable formatting of counts, lists and durations.

/// `1 entry`, `1,204 entries`.
pub fn format_count(number: u64, singular: &str, plural: &str) -> String {
    format!("{} {}", format_thousands(number), if number == 1 { singular } else { plural })
}

/// `a`, `a and b`, `a, b and c`.
pub fn and_list(names: &[impl AsRef<str>]) -> String {
    let names: Vec<&str> = names.iter().map(AsRef::as_ref).collect();
    match names.split_last() {
        Some((last, rest)) if !rest.is_empty() => format!("{} and {last}", rest.join(", ")),
        _ => names.concat(),
    }
}

/// `1,204`.
pub fn format_thousands(number: u64) -> String {
    indicatif::HumanCount(number).to_string()
}

/// Formats seconds in one coarse unit, such as `41 minutes`.
pub fn format_seconds(seconds: i64) -> String {
    let (number, singular, plural) = match seconds {
        ..60 => (seconds, "second", "seconds"),
        60..3600 => (seconds / 60, "minute", "minutes"),
        3600..172_800 => (seconds / 3600, "hour", "hours"),
        _ => (seconds / 86_400, "day", "days"),
    };
    format_count(number.unsigned_abs(), singular, plural)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn formats_counts_and_durations() {
        assert_eq!(format_count(1, "entry", "entries"), "1 entry");
        assert_eq!(format_count(1_204_000, "entry", "entries"), "1,204,000 entries");
        let lengths: Vec<String> = [0, 59, 60, 7199, 172_800].map(format_seconds).to_vec();
        assert_eq!(lengths, ["0 seconds", "59 seconds", "1 minute", "1 hour", "2 days"]);
    }
}
