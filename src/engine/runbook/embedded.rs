//! The built-in runbooks, embedded from the `runbooks` directory.

/// The name and source of each runbook, sorted by name.
pub static EMBEDDED: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/runbooks.rs"));

/// The files in `runbooks/parts`. A part relies on the checks of the runbook that includes it, so it cannot run alone.
pub static PARTS: &[(&str, &str)] = include!(concat!(env!("OUT_DIR"), "/parts.rs"));

/// Whether a runbook of this name is built in. An override has the same name, so a plan is judged by its origin.
pub fn is_built_in(name: &str) -> bool {
    EMBEDDED.iter().any(|(known, _)| *known == name)
}

/// Whether this is the name of a part, and not of a runbook or a condition.
pub fn is_part(name: &str) -> bool {
    name.starts_with("parts/")
}
