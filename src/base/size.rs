//! Parses, formats and estimates byte sizes.

use serde_json::Value;

/// The bytes that a JSON value occupies in memory.
pub fn estimate_memory(value: &Value) -> usize {
    /// In addition to the text of a value.
    const OVERHEAD: usize = 32;

    let content = match value {
        Value::String(text) => text.len(),
        Value::Array(items) => items.iter().map(estimate_memory).sum(),
        Value::Object(entries) => entries.iter().map(|(key, value)| key.len() + estimate_memory(value)).sum(),
        _ => 0,
    };
    OVERHEAD + content
}

/// Formats a size such as `20 KiB` or `1.5 GiB`.
#[expect(clippy::cast_precision_loss, reason = "shown with one digit behind the point")]
pub fn format_bytes(count: u64) -> String {
    let mut value = count as f64;
    let mut unit = "B";
    for next in ["KiB", "MiB", "GiB", "TiB"] {
        if value < 1024.0 {
            break;
        }
        value /= 1024.0;
        unit = next;
    }
    if unit == "B" || value >= 100.0 || (value - value.round()).abs() < 0.05 {
        format!("{value:.0} {unit}")
    } else {
        format!("{value:.1} {unit}")
    }
}

/// The bytes in a size with a unit, such as `1GiB`, `1.5 GiB` or `500MB`. Fractions of a byte are dropped.
pub fn parse(text: &str) -> Option<u64> {
    let text = text.trim();
    let (number, unit) = text.split_at(text.find(|c: char| !c.is_ascii_digit() && c != '.')?);
    let unit: u128 = match unit.trim_start() {
        "B" => 1,
        "KiB" | "Ki" => 1 << 10,
        "MiB" | "Mi" => 1 << 20,
        "GiB" | "Gi" => 1 << 30,
        "TiB" | "Ti" => 1 << 40,
        "kB" | "KB" => 1_000,
        "MB" => 1_000_000,
        "GB" => 1_000_000_000,
        "TB" => 1_000_000_000_000,
        _ => return None,
    };
    let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
    let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
    let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
    u64::try_from(digits.checked_mul(unit)? / scale).ok()
}

/// The error for a text that [`parse`] rejects.
pub fn invalid_size_message(text: &str) -> String {
    format!("invalid size `{text}`: expected a number of bytes, or a size such as `512MiB`, `1GiB` or `2GB`")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn sizes_are_parsed_exactly() {
        assert_eq!(["1GiB", "1.5 GiB", "500MB", "0B"].map(parse), [1 << 30, 3 << 29, 500_000_000, 0].map(Some));
        for text in ["", "12", "GiB", ".GiB", "-1GiB", "1G", "1.2.3GiB", "99999999999TiB"] {
            assert_eq!(parse(text), None, "{text}");
        }
    }

    #[test]
    fn sizes_use_binary_units() {
        let shown: Vec<String> = [0, 1023, 1024, 20_480, 1_610_612_736, 1 << 40].map(format_bytes).to_vec();
        assert_eq!(shown, ["0 B", "1023 B", "1 KiB", "20 KiB", "1.5 GiB", "1 TiB"]);
    }
}
