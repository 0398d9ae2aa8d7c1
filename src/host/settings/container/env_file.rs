//! Reads and changes the environment files of a container engine. Unlike systemd's, they have no quoting.

/// The variables in an environment file of the engine. Every character after the `=` belongs to the value.
pub(in crate::host::settings) fn parse_env_file(text: &str) -> impl Iterator<Item = (&str, &str)> {
    let lines = text.lines().filter(|line| !line.trim_start().starts_with('#'));
    lines.filter_map(|line| line.trim_start().split_once('='))
}

/// Sets a variable in an environment file of the engine.
pub(in crate::host::settings) fn set_variable(text: &str, name: &str, value: &str) -> Option<String> {
    if value.contains(['\n', '\r']) {
        return None;
    }
    let mut lines: Vec<String> = text.lines().map(str::to_owned).collect();
    let new = format!("{name}={value}");
    match lines.iter_mut().rfind(|line| sets_variable(line, name)) {
        Some(line) => *line = new,
        None => lines.push(new),
    }
    Some(lines.join("\n") + "\n")
}

/// Turns a variable in an environment file of the engine into a comment.
pub(in crate::host::settings) fn comment_out(text: &str, name: &str) -> String {
    let lines = text.split_inclusive('\n');
    lines.map(|line| if sets_variable(line, name) { format!("# {line}") } else { line.to_owned() }).collect()
}

fn sets_variable(line: &str, name: &str) -> bool {
    parse_env_file(line).any(|(other, _)| other == name)
}
