//! The values of settings: parses what an operator types, and formats it for etcd and for display.

use std::net::IpAddr;

use super::{Setting, SettingFrom, is_true};
use crate::base::size;
use crate::cluster::inventory::address::parse_url;

const MILLISECOND: u64 = 1_000_000;
const SECOND: u64 = 1000 * MILLISECOND;

/// The units of Go durations in nanoseconds, the largest first.
const UNITS: [(&str, u64); 6] =
    [("h", 3600 * SECOND), ("m", 60 * SECOND), ("s", SECOND), ("ms", MILLISECOND), ("us", 1000), ("ns", 1)];

/// The type of a setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Bool,
    /// With its smallest and largest value.
    Integer(u64, u64),
    /// Bytes.
    Size,
    Milliseconds,
    /// A Go duration. In a configuration file it is a number of nanoseconds.
    Duration,
    /// A duration, or a number of hours or revisions.
    Retention,
    Choice(&'static [&'static str]),
    /// URLs, separated by commas.
    Urls,
    /// Separated by commas. In a configuration file it is a YAML sequence.
    List,
    Text,
}

impl Kind {
    /// Converts typed text to the value of a flag.
    ///
    /// # Errors
    /// A description of the expected values.
    pub fn parse(self, text: &str) -> Result<String, String> {
        let number = text.parse::<u64>().ok();
        let as_typed = |is_valid: bool| is_valid.then(|| text.to_owned());
        let (value, expected) = match self {
            Self::Bool => (parse_bool(text).map(|on| on.to_string()), "true or false".to_owned()),
            Self::Integer(least, most) => (
                number.filter(|number| (least..=most).contains(number)).map(|number| number.to_string()),
                format!("an integer from {least} to {most}"),
            ),
            Self::Size => {
                let bytes = number.or_else(|| size::parse(text)).filter(|bytes| (1024..1 << 62).contains(bytes));
                (bytes.map(|bytes| bytes.to_string()), "a size of at least 1KiB, such as 512MiB or 8GiB".to_owned())
            }
            Self::Milliseconds => {
                let whole = || parse_duration_nanos(text).filter(|length| length.is_multiple_of(MILLISECOND));
                let length = number.or_else(|| Some(whole()? / MILLISECOND)).filter(|length| *length > 0);
                (length.map(|length| length.to_string()), "milliseconds, or a duration such as 2s".to_owned())
            }
            Self::Duration => {
                (as_typed(parse_duration_nanos(text).is_some()), "a duration such as 30s or 1h30m".to_owned())
            }
            Self::Retention => (
                number.map(|number| number.to_string()).or_else(|| as_typed(parse_duration_nanos(text).is_some())),
                "a duration such as 30m or 72h, or a number of revisions".to_owned(),
            ),
            Self::Choice(choices) => (
                choices.iter().find(|choice| choice.eq_ignore_ascii_case(text)).map(|choice| (*choice).to_owned()),
                format!("one of {}", choices.join(", ")),
            ),
            Self::Urls => (as_typed(text.split(',').all(is_listen_url)), "URLs such as http://0.0.0.0:2381".to_owned()),
            Self::List | Self::Text => return Ok(text.to_owned()),
        };
        value.ok_or(expected)
    }

    /// The value of a flag as a configuration file needs it.
    pub fn format_for_config_file(self, value: &str) -> String {
        let length = parse_duration_nanos(value).filter(|_| self == Self::Duration);
        length.map_or_else(|| value.to_owned(), |length| length.to_string())
    }

    /// A value from any source as the value of a flag. Equal booleans, numbers and durations get the same spelling.
    pub fn normalize(self, setting: &Setting) -> String {
        let value = setting.value.trim();
        let is_in_file = matches!(setting.from, SettingFrom::ConfigFile(_));
        let length = match self {
            Self::Bool => return is_true(value, &setting.from).to_string(),
            Self::Integer(..) | Self::Size | Self::Milliseconds => {
                return parse_integer(value, is_in_file).map_or_else(|| value.to_owned(), |number| number.to_string());
            }
            Self::Duration if is_in_file => value.parse().ok(),
            Self::Duration | Self::Retention => parse_duration_nanos(value),
            _ => None,
        };
        length.map_or_else(|| value.to_owned(), format_duration)
    }

    /// The form that etcd expects, if it cannot parse this value. Unlike `parse`, this accepts all that etcd does.
    pub fn find_expected_form(self, setting: &Setting) -> Option<String> {
        const BOOLEANS: [&str; 12] = ["1", "t", "T", "true", "True", "TRUE", "0", "f", "F", "false", "False", "FALSE"];
        let value = setting.value.as_str();
        let is_in_file = matches!(setting.from, SettingFrom::ConfigFile(_));
        let is_duration = || parse_duration_nanos(&value.trim_start_matches(['+', '-']).replace('µ', "u")).is_some();
        let (is_valid, form) = match self {
            Self::Choice(choices) => {
                return (!choices.contains(&value)).then(|| format!("one of {}", choices.join(", ")));
            }
            Self::Integer(..) | Self::Size | Self::Milliseconds => {
                (parse_integer(value, is_in_file).is_some(), "an integer")
            }
            Self::Bool => (is_in_file || BOOLEANS.contains(&value), "true or false"),
            Self::Duration => (is_in_file || is_duration(), "a duration such as 30s"),
            Self::Retention => (value.parse::<i64>().is_ok() || is_duration(), "a number, or a duration such as 24h"),
            Self::Urls => (value.split(',').all(is_url), "URLs of the form SCHEME://HOST:PORT"),
            Self::List | Self::Text => return None,
        };
        (!is_valid).then(|| form.to_owned())
    }

    /// A value for `settings set`. A size gets a unit if that represents it exactly.
    pub fn format_for_command(self, value: &str) -> String {
        let short = self.display(value).replace(' ', "");
        if self.parse(&short).as_deref() == Ok(value) { short } else { value.to_owned() }
    }

    /// A value for people: `8 GiB` instead of a number of bytes.
    pub fn display(self, value: &str) -> String {
        match (self, value.parse::<u64>()) {
            (Self::Size, Ok(bytes)) => size::format_bytes(bytes),
            (Self::Milliseconds, Ok(length)) => format!("{length} ms"),
            _ => value.to_owned(),
        }
    }
}

fn parse_bool(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "true" | "yes" | "on" | "1" => Some(true),
        "false" | "no" | "off" | "0" => Some(false),
        _ => None,
    }
}

/// An integer in Go's syntax, which has underscores and prefixes for the base. YAML also has forms such as `8e9`.
pub(super) fn parse_integer(text: &str, is_yaml: bool) -> Option<i128> {
    let digits = text.trim_start_matches(['+', '-']).replace('_', "").to_lowercase();
    let prefixed = [("0x", 16), ("0o", 8), ("0b", 2), ("0", 8)]
        .into_iter()
        .find_map(|(prefix, base)| Some((digits.strip_prefix(prefix).filter(|rest| !rest.is_empty())?, base)));
    let (digits, base) = prefixed.unwrap_or((digits.as_str(), 10));
    let sign = if text.starts_with('-') { -1 } else { 1 };
    let float = || text.parse::<f64>().ok().filter(|_| is_yaml)?.to_string().parse().ok();
    u64::from_str_radix(digits, base).ok().map(|number| sign * i128::from(number)).or_else(float)
}

fn is_url(url: &str) -> bool {
    match url.trim().split_once("://") {
        Some(("http" | "https", rest)) => rest.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok()),
        Some(("unix" | "unixs", _)) => true,
        _ => false,
    }
}

/// etcd needs a port, and an IP address or `localhost`.
fn is_listen_url(url: &str) -> bool {
    let has_port = url.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let is_address = |host: &str| host == "localhost" || host.parse::<IpAddr>().is_ok();
    has_port && url.contains("://") && parse_url(url).is_some_and(|address| is_address(&address.host))
}

/// Parses a Go duration that is not negative.
pub fn parse_duration_nanos(text: &str) -> Option<u64> {
    if text == "0" {
        return Some(0);
    }
    let is_numeric = |letter: char| letter.is_ascii_digit() || letter == '.';
    let mut rest = text;
    let mut total = 0_u128;
    loop {
        let (number, tail) = rest.split_at(rest.find(|letter: char| !is_numeric(letter))?);
        let (unit, tail) = tail.split_at(tail.find(is_numeric).unwrap_or(tail.len()));
        let (_, unit) = UNITS.iter().find(|(name, _)| *name == unit)?;
        let (whole, fraction) = number.split_once('.').unwrap_or((number, ""));
        let digits: u128 = format!("{whole}{fraction}").parse().ok()?;
        let scale = 10_u128.checked_pow(u32::try_from(fraction.len()).ok()?)?;
        total = total.checked_add(digits.checked_mul(u128::from(*unit))? / scale)?;
        if tail.is_empty() {
            return u64::try_from(total).ok().filter(|total| i64::try_from(*total).is_ok());
        }
        rest = tail;
    }
}

/// Formats nanoseconds in the largest unit that represents them exactly.
fn format_duration(length: u64) -> String {
    match UNITS.iter().find(|(_, unit)| length > 0 && length.is_multiple_of(*unit)) {
        Some((name, unit)) => format!("{}{name}", length / unit),
        None => "0".to_owned(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn typed_values_become_the_values_of_flags() {
        for (kind, typed, value) in [
            (Kind::Size, "8GiB", "8589934592"),
            (Kind::Milliseconds, "2.5s", "2500"),
            (Kind::Bool, "Yes", "true"),
            // Go would read a leading zero as octal.
            (Kind::Integer(1, 1000), "0100", "100"),
            (Kind::Retention, "1h30m", "1h30m"),
            (Kind::Urls, "http://0.0.0.0:2381,http://[::1]:2381", "http://0.0.0.0:2381,http://[::1]:2381"),
        ] {
            assert_eq!(kind.parse(typed).as_deref(), Ok(value), "{typed}");
        }
        for (kind, typed) in [
            (Kind::Size, "8G"),
            (Kind::Size, "8"),
            (Kind::Size, "-1"),
            (Kind::Milliseconds, "0"),
            (Kind::Milliseconds, "1us"),
            (Kind::Duration, "10"),
            (Kind::Duration, "1h30"),
            (Kind::Duration, "h"),
            (Kind::Duration, "9999999999999999999999999999999999999h"),
            (Kind::Retention, "7d"),
            (Kind::Urls, "http://etcd-1:2381"),
            (Kind::Urls, "0.0.0.0:2381"),
        ] {
            assert!(kind.parse(typed).is_err(), "{typed}");
        }
    }

    #[test]
    fn a_configuration_file_has_durations_in_nanoseconds() {
        let value = Kind::Duration.format_for_config_file("90s");
        assert_eq!(value, "90000000000");
        let setting = Setting { value, from: SettingFrom::ConfigFile("/etc/etcd.yaml".to_owned()) };
        assert_eq!(Kind::Duration.normalize(&setting), "90s");
        assert_eq!(Kind::Retention.format_for_config_file("1h"), "1h");
    }
}
