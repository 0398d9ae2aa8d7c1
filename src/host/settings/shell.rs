//! Finds etcd's command line and settings if a shell, a script or a program such as `nice` starts it.

pub(super) mod engine;
mod text;
mod variables;

use std::collections::BTreeMap;

use super::container::{file_name, is_engine};
use super::{Doubt, FileLocation, env_var_name, literal_argument};
use crate::host::systemd::env_file::About;
use crate::host::systemd::{Argument, split_words};

/// Shells that take a text with `-c`.
const SHELLS: [&str; 6] = ["sh", "bash", "dash", "ash", "ksh", "zsh"];
/// Programs that run the command in their arguments, with the same environment.
const PREFIXES: [&str; 14] = [
    "env", "nice", "ionice", "taskset", "numactl", "chrt", "setpriv", "sudo", "runuser", "stdbuf", "exec", "command",
    "nohup", "time",
];

/// The command line and environment of etcd.
#[derive(Debug, Default)]
pub(super) struct StartLine {
    /// Program and flags.
    pub(super) arguments: Vec<Argument>,
    /// Variables that are set on the way to etcd.
    pub(super) environment: BTreeMap<String, String>,
    pub(super) doubts: Vec<Doubt>,
}

/// The surroundings of the command line.
pub(super) struct ShellContext<'a> {
    /// Variables of the unit.
    pub(super) environment: &'a BTreeMap<String, String>,
    /// The unit's environment files: a script may read them too.
    pub(super) env_files: &'a [String],
    pub(super) machine: &'a str,
    /// The text of the program, if it is a script.
    pub(super) script: Option<&'a str>,
}

/// Finds the etcd that this command line starts through another program. A direct start has no result.
pub(super) fn find_indirect_start(line: &[Argument], context: &ShellContext<'_>) -> Option<StartLine> {
    let program = line.first()?;
    let name = file_name(&program.text);
    // Some packages call etcd `etcd3`. A script may have such a name too.
    if (name.starts_with("etcd") && context.script.is_none()) || is_engine(name) {
        return None;
    }

    if SHELLS.contains(&name) {
        let is_command_flag =
            |word: &Argument| word.text.starts_with('-') && !word.text.starts_with("--") && word.text.ends_with('c');
        let at = line.iter().position(is_command_flag);
        let text = at.and_then(|at| line.get(at + 1));
        return Some(match text {
            Some(text) => read_script(&text.text, &[], None, context),
            None => unknown_start(&program.text),
        });
    }

    if PREFIXES.contains(&name) {
        return Some(read_prefixed_command(line, context).unwrap_or_else(|| unknown_start(&program.text)));
    }
    Some(match context.script {
        Some(text) => read_script(text, &line[1..], Some(&program.text), context),
        None => unknown_start(&program.text),
    })
}

fn unknown_start(program: &str) -> StartLine {
    let reason = format!("the unit starts {program}, and what that starts etcd with is not known");
    StartLine {
        arguments: vec![literal_argument(program)],
        doubts: vec![Doubt::about_all_settings(reason)],
        ..StartLine::default()
    }
}

/// Reads a command such as `env A=b nice -n 5 /usr/bin/etcd --name x`.
fn read_prefixed_command(line: &[Argument], context: &ShellContext<'_>) -> Option<StartLine> {
    let at = line.iter().position(|word| file_name(&word.text) == "etcd" && !word.text.starts_with('-'))?;
    let mut found = StartLine { arguments: line[at..].to_vec(), ..StartLine::default() };
    for (name, value) in line[..at].iter().filter_map(|word| parse_assignment(&word.text)) {
        found.assign(name, &expand_value(value, context), None);
    }
    Some(found)
}

impl StartLine {
    fn assign(&mut self, name: &str, value: &str, place: Option<FileLocation>) {
        self.environment.insert(name.to_owned(), value.to_owned());
        // Only etcd's own variables are settings.
        if name.starts_with("ETCD_") {
            self.doubts.push(doubt_about(name, place));
        }
    }
}

fn doubt_about(variable: &str, place: Option<FileLocation>) -> Doubt {
    let reason = match place {
        Some(_) => format!("sets {variable}"),
        None => format!("ExecStart= sets {variable} before it starts etcd"),
    };
    Doubt { place, reason, about: About::Variable(variable.to_owned()) }
}

/// `NAME=value`.
fn parse_assignment(word: &str) -> Option<(&str, &str)> {
    let (name, value) = word.split_once('=')?;
    (!name.is_empty() && name.chars().all(variables::is_name_char)).then_some((name, value))
}

/// Expands known variables and the host's name in a value. Inserted text is not expanded again.
fn expand_value(value: &str, context: &ShellContext<'_>) -> String {
    let mut value = value.to_owned();
    for name in ["$(hostname)", "`hostname`", "${HOSTNAME}", "$HOSTNAME", "$(hostname -f)"] {
        value = value.replace(name, context.machine);
    }

    let mut parts = value.split('$');
    let mut expanded = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let (name, rest) = match part.strip_prefix('{').and_then(|inside| inside.split_once('}')) {
            Some(braced) => braced,
            None => part.split_at(part.find(|letter| !variables::is_name_char(letter)).unwrap_or(part.len())),
        };
        match context.environment.get(name) {
            Some(known) => expanded.extend([known, rest]),
            None => expanded.extend(["$", part]),
        }
    }
    expanded
}

/// Finds the command that starts etcd in a shell script.
fn read_script(text: &str, script_arguments: &[Argument], path: Option<&str>, context: &ShellContext<'_>) -> StartLine {
    let mut found = StartLine::default();
    for command in text::split_commands(text) {
        let place = path.map(|path| FileLocation::new(path, Some(command.line)));
        let first = command.words.iter().position(|word| parse_assignment(word).is_none());
        let (assigned, rest) = command.words.split_at(first.unwrap_or(command.words.len()));
        for (name, value) in assigned.iter().filter_map(|word| parse_assignment(word)) {
            found.assign(name, &expand_value(value, context), place.clone());
        }

        match rest.first().map(|program| file_name(program)) {
            Some("export" | "declare" | "typeset" | "readonly") => {
                for (name, value) in rest[1..].iter().filter_map(|word| parse_assignment(word)) {
                    found.assign(name, &expand_value(value, context), place.clone());
                }
            }
            Some("." | "source") => found.check_sourced_file(rest.get(1), place, context),
            Some("eval") => {
                found.doubts.push(Doubt { place, ..Doubt::about_all_settings("an `eval` may set anything") });
            }
            // `docker start etcd` names a container, not the binary.
            Some(_) if rest.iter().take_while(|word| file_name(word) != "etcd").any(|word| is_engine(word)) => {}
            Some(program) if program == "etcd" || PREFIXES.contains(&program) => {
                let at = rest.iter().position(|word| file_name(word) == "etcd" && !word.starts_with('-'));
                if let Some(at) = at {
                    found.read_etcd_command(&rest[at..], script_arguments, place.as_ref(), context);
                }
            }
            _ => {}
        }
    }

    if found.arguments.is_empty() {
        let reason = "no command that starts etcd was found in what the unit starts";
        let place = path.map(|path| FileLocation::new(path, None));
        found.doubts.push(Doubt { place, ..Doubt::about_all_settings(reason) });
    }
    found
}

impl StartLine {
    /// A file that the script sources is a doubt, unless the unit reads it too.
    fn check_sourced_file(&mut self, file: Option<&String>, place: Option<FileLocation>, context: &ShellContext<'_>) {
        let Some(file) = file.map(|file| expand_value(file, context)) else {
            return;
        };
        if !context.env_files.contains(&file) {
            self.doubts
                .push(Doubt { place, ..Doubt::about_all_settings(format!("reads {file}, which may set anything")) });
        }
    }

    fn read_etcd_command(
        &mut self,
        line: &[String],
        script_arguments: &[Argument],
        place: Option<&FileLocation>,
        context: &ShellContext<'_>,
    ) {
        self.arguments.clear();
        for word in line {
            let variable = word.strip_prefix('$').map(|name| name.trim_matches(['{', '}']));
            match variable {
                Some("@" | "*") => self.arguments.extend(script_arguments.iter().cloned()),
                Some(name) if context.environment.contains_key(name) => {
                    let parts = split_words(&context.environment[name]).unwrap_or_default();
                    for part in parts {
                        self.arguments.push(Argument { text: part.text, variable: Some(name.to_owned()) });
                    }
                }
                _ => {
                    if let Some(flag) = word.strip_prefix('-') {
                        let key = flag.trim_start_matches('-').split('=').next().unwrap_or_default();
                        let mut doubt = doubt_about(&env_var_name(key), place.cloned());
                        doubt.reason = match place {
                            Some(_) => format!("sets --{key}"),
                            None => format!("ExecStart= starts etcd through a shell, with --{key}"),
                        };
                        self.doubts.push(doubt);
                    }
                    let word = self.apply_default(word, context).unwrap_or_else(|| word.clone());
                    self.arguments.push(literal_argument(expand_value(&word, context)));
                }
            }
        }
    }

    /// Replaces a `${NAME:-default}`, unless the script may have set the variable.
    fn apply_default(&self, word: &str, context: &ShellContext<'_>) -> Option<String> {
        let (before, rest) = word.split_once("${")?;
        let (inside, after) = rest.split_once('}')?;
        let (name, default) = inside.split_once(":-")?;

        let may_be_set = self.environment.contains_key(name) || self.doubts.iter().any(|one| one.about.could_set(name));
        if may_be_set {
            return None;
        }

        let is_set = context.environment.get(name).is_some_and(|value| !value.is_empty());
        Some(if is_set { format!("{before}${{{name}}}{after}") } else { format!("{before}{default}{after}") })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read_start(words: &[&str], script: Option<&str>) -> StartLine {
        let environment = BTreeMap::from([("ETCD_OPTS".to_owned(), "--log-level=info".to_owned())]);
        let context = ShellContext {
            environment: &environment,
            env_files: &["/etc/etcd/etcd.conf".to_owned()],
            machine: "h1",
            script,
        };
        let line: Vec<Argument> = words.iter().map(|word| literal_argument(*word)).collect();
        find_indirect_start(&line, &context).unwrap()
    }

    fn texts(started: &StartLine) -> Vec<&str> {
        started.arguments.iter().map(|one| one.text.as_str()).collect()
    }

    fn list_doubts(started: &StartLine) -> Vec<&About> {
        started.doubts.iter().map(|doubt| &doubt.about).collect()
    }

    #[test]
    fn a_shell_passes_the_environment_on() {
        let shell = read_start(&["/bin/bash", "-c", "GOMAXPROCS=$(nproc) /usr/bin/etcd"], None);
        assert_eq!(texts(&shell), ["/usr/bin/etcd"]);
        assert_eq!(list_doubts(&shell), Vec::<&About>::new());
        let named =
            read_start(&["/bin/sh", "-ec", "ulimit -n 9; exec /usr/bin/etcd --name \"$(hostname)\" $ETCD_OPTS"], None);
        assert_eq!(texts(&named), ["/usr/bin/etcd", "--name", "h1", "--log-level=info"]);
        assert_eq!(named.arguments[3].variable.as_deref(), Some("ETCD_OPTS"));
        assert_eq!(list_doubts(&named), [&About::Variable("ETCD_NAME".to_owned())]);
    }

    #[test]
    fn etcd_is_found_behind_env_and_nice() {
        let nice = read_start(&["/usr/bin/env", "A=b", "nice", "-n", "-5", "/usr/bin/etcd", "--name", "x"], None);
        assert_eq!(texts(&nice), ["/usr/bin/etcd", "--name", "x"]);
        assert_eq!(nice.environment["A"], "b");
    }

    #[test]
    fn settings_in_a_script_are_read_and_reported_as_doubts() {
        let text = "#!/bin/sh\n# --name no\nset -e\nexport ETCD_NAME=a\n. /etc/etcd/etcd.conf\nexec /usr/bin/etcd \\\n  --data-dir /d \"$@\"\n";
        let script = read_start(&["/opt/etcd.sh", "--snapshot-count=5"], Some(text));
        assert_eq!(texts(&script), ["/usr/bin/etcd", "--data-dir", "/d", "--snapshot-count=5"]);
        let message: Vec<String> = script.doubts.iter().map(Doubt::to_string).collect();
        assert_eq!(message, ["/opt/etcd.sh line 4: sets ETCD_NAME", "/opt/etcd.sh line 6: sets --data-dir"]);
    }

    #[test]
    fn an_unknown_command_is_a_doubt_about_every_setting() {
        for (words, script) in [
            (&["/opt/x", "run", "etcd"][..], None),
            (&["/opt/x.sh"], Some("#!/bin/sh\n. /opt/other\nexec etcd\n")),
            (&["/opt/x.sh"], Some("#!/bin/sh\nexec /opt/y\n")),
        ] {
            assert!(list_doubts(&read_start(words, script)).contains(&&About::Anything), "{words:?}");
        }
    }
}
