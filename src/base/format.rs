//! Versions of stored formats, written as `etcdops/NAME/vN`. Older versions are accepted and newer ones are rejected.

/// Returns the version in a schema name, or 1 if there is no name.
///
/// # Errors
///
/// The name is malformed, or its version is above `newest`. In that case the error says which etcdops release to
/// install.
pub fn parse_format_version(schema: Option<&str>, newest: u32, made_by: Option<&str>) -> Result<u32, String> {
    let Some(schema) = schema else { return Ok(1) };
    let number = schema.rsplit_once("/v").and_then(|(_, number)| number.parse().ok());
    match number {
        Some(number) if (1..=newest).contains(&number) => Ok(number),
        Some(number) if number > newest => {
            let version = made_by.map_or_else(|| "a newer etcdops".to_owned(), |by| format!("etcdops {by} or newer"));
            Err(format!(
                "its format is {number}, and this etcdops {} reads formats up to {newest}: install {version}",
                env!("CARGO_PKG_VERSION")
            ))
        }
        _ => Err(format!("`{schema}` is not the name of a format")),
    }
}

#[cfg(test)]
mod tests {
    use super::parse_format_version;

    #[test]
    fn only_known_format_versions_are_accepted() {
        assert_eq!(parse_format_version(None, 2, None), Ok(1));
        assert_eq!(parse_format_version(Some("etcdops/journal/v1"), 2, None), Ok(1));
        assert_eq!(parse_format_version(Some("etcdops/journal/v2"), 2, Some("9.1.0")), Ok(2));
        let refused = parse_format_version(Some("etcdops/journal/v3"), 2, Some("9.1.0")).unwrap_err();
        assert!(refused.contains("format is 3") && refused.ends_with("install etcdops 9.1.0 or newer"), "{refused}");
        for wrong in ["etcdops/journal/v0", "etcdops/journal", "x", ""] {
            assert!(parse_format_version(Some(wrong), 2, None).is_err(), "{wrong}");
        }
    }
}
