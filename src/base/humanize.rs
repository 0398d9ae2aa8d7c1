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

/// The most items that a screen shows of a list that can be long.
pub const MAX_LISTED: usize = 5;

/// The first items, followed by `and 1,204 more` if the list is long.
pub fn abbreviate(items: &[impl AsRef<str>]) -> Vec<String> {
    let shown = if items.len() > MAX_LISTED { MAX_LISTED - 2 } else { items.len() };
    let mut lines: Vec<String> = items[..shown].iter().map(|item| item.as_ref().to_owned()).collect();
    if shown < items.len() {
        lines.push(format!("and {} more", format_thousands((items.len() - shown) as u64)));
    }
    lines
}

/// `a, b`, or `a, b, c, and 1,204 more`.
pub fn abbreviate_inline(names: &[impl AsRef<str>]) -> String {
    abbreviate(names).join(", ")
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
    fn only_a_long_list_is_abbreviated() {
        let names: Vec<String> = (1..=1207).map(|number| format!("b{number}")).collect();
        assert_eq!(abbreviate_inline(&names[..5]), "b1, b2, b3, b4, b5");
        assert_eq!(abbreviate_inline(&names), "b1, b2, b3, and 1,204 more");
    }

    #[test]
    fn formats_counts_and_durations() {
        assert_eq!(format_count(1, "entry", "entries"), "1 entry");
        assert_eq!(format_count(1_204_000, "entry", "entries"), "1,204,000 entries");
        let lengths: Vec<String> = [0, 59, 60, 7199, 172_800].map(format_seconds).to_vec();
        assert_eq!(lengths, ["0 seconds", "59 seconds", "1 minute", "1 hour", "2 days"]);
    }
}
