//! Deserializes YAML and converts serde errors to diagnostics.

use std::ops::Range;

use serde::de::DeserializeOwned;

use super::diagnostic::{Diagnostic, MAX_DIAGNOSTICS, SourceFile};
use super::positions::{Positions, syntax_error};
use crate::base::sort::StableSort;
use crate::base::suggest::closest_match;

/// Deserializes a single YAML document. `T` is expected to deny unknown fields.
///
/// Reports as many separate problems at once as possible.
pub fn parse<T: DeserializeOwned>(source: &SourceFile) -> Result<T, Vec<Diagnostic>> {
    let positions = Positions::parse(source).map_err(|found| vec![*found])?;
    let mut found = positions.diagnostics().to_vec();

    // Serde stops at the first error. To find more, overwrite an unknown field with spaces, which preserves all
    // offsets, and parse again.
    let mut text = source.text.clone();
    while found.len() < MAX_DIAGNOSTICS {
        let error = match serde_yaml::from_str::<T>(&text) {
            Ok(value) if found.is_empty() => return Ok(value),
            Ok(_) => break,
            Err(error) => error,
        };

        let diagnostic = diagnose(&error, source, &positions);
        // A duplicate key has been reported already. Serde reports it again for the whole mapping.
        let is_repeated = positions.has_duplicate_key() && diagnostic.message.starts_with("duplicate ");
        let is_new = !is_repeated && found.iter().all(|known| known.span != diagnostic.span);
        let blanked = is_new && blank_out_unknown_key(&error, &diagnostic, source, &positions, &mut text);
        if is_new {
            found.push(diagnostic);
        }
        if !blanked {
            break;
        }
    }

    found.stable_sort_by_key(|diagnostic| diagnostic.span.start);
    Err(found)
}

fn diagnose(error: &serde_yaml::Error, source: &SourceFile, positions: &Positions) -> Diagnostic {
    let full_message = error.to_string();
    let message = full_message.rsplit_once(" at line ").map_or(full_message.as_str(), |(message, _)| message);
    let Some(location) = error.location() else {
        return Diagnostic::at(source, 0..0, reword_serde_error(message));
    };

    let byte = source.byte_offset(location.line(), location.column());
    let pointer = positions.pointer_at(byte);
    let (path, message) = split_path(message);
    let is_missing = message.starts_with("missing field");
    let is_unknown = message.starts_with("unknown field");
    let key = pointer.and_then(|pointer| positions.key(pointer));
    let value = pointer.and_then(|pointer| positions.value(pointer));
    let span = match (key, value) {
        (Some(key), _) if key.start == byte => key,
        (key, Some(_)) if is_missing => key.unwrap_or_else(|| first_line(source, byte)),
        (_, Some(value)) if !source.slice(value.clone()).contains('\n') => value,
        _ => first_line(source, byte),
    };

    if message.contains("did not find expected") || message.contains("found character that cannot") {
        return syntax_error(source, byte, message);
    }

    let mut found = Diagnostic::at(source, span, reword_serde_error(message));
    if !path.is_empty() && !is_unknown {
        found.label = Some(format!("in `{path}`"));
    }
    if let Some((wrong, known)) = expected_names(message) {
        let near = closest_match(wrong, known.iter().copied());
        found.hint = Some(
            near.map_or_else(|| format!("known here: {}", known.join(", ")), |near| format!("did you mean `{near}`?")),
        );
    }
    found
}

fn reword_serde_error(message: &str) -> String {
    if let Some(rest) = message.strip_prefix("unknown field ") {
        let name = rest.split(',').next().unwrap_or(rest);
        return format!("unknown key {name}");
    }
    if let Some(rest) = message.strip_prefix("missing field ") {
        return format!("the key {rest} is missing");
    }
    if let Some(rest) = message.strip_prefix("invalid type: ") {
        return format!("wrong type: {rest}");
    }
    message.to_owned()
}

/// `steps[0].ssh: unknown field …` as its path and its message.
fn split_path(message: &str) -> (&str, &str) {
    match message.split_once(": ") {
        Some((path, rest)) if !path.contains([' ', '`']) && !matches!(path, "invalid" | "unknown") => (path, rest),
        _ => ("", message),
    }
}

/// Extracts the unknown name and the valid names from serde's "unknown field, expected one of".
fn expected_names(message: &str) -> Option<(&str, Vec<&str>)> {
    let rest = message.strip_prefix("unknown field ").or_else(|| message.strip_prefix("unknown variant "))?;
    let names: Vec<&str> = rest.split('`').skip(1).step_by(2).collect();
    let (wrong, known) = names.split_first()?;
    (!known.is_empty()).then(|| (*wrong, known.to_vec()))
}

fn first_line(source: &SourceFile, byte: usize) -> Range<usize> {
    let line = source.slice(byte..source.text.len()).lines().next();
    byte..byte + line.unwrap_or_default().trim_end().len()
}

/// Overwrites an unknown key and its value with spaces. Returns false if that fails or the error is of another kind.
fn blank_out_unknown_key(
    error: &serde_yaml::Error,
    diagnostic: &Diagnostic,
    source: &SourceFile,
    positions: &Positions,
    text: &mut String,
) -> bool {
    if !error.to_string().contains("unknown field `") {
        return false;
    }
    let entry = positions
        .pointer_at(diagnostic.span.start)
        .and_then(|pointer| Some((positions.key(pointer)?, positions.value(pointer)?)));
    let Some((key, value)) = entry else {
        return false;
    };

    let end = value.end.max(key.end);
    let mut end = end + usize::from(source.slice(end..end + 1) == ":");
    if source.slice(end..source.text.len()).trim_start_matches(' ').starts_with(',') {
        end += source.slice(end..source.text.len()).find(',').unwrap_or_default() + 1;
    }

    let Some(part) = text.get(key.start..end) else {
        return false;
    };
    let spaces: String = part.bytes().map(|byte| if byte == b'\n' { '\n' } else { ' ' }).collect();
    text.replace_range(key.start..end, &spaces);
    true
}
