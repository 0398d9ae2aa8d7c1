//! Reads a script that starts etcd's container with `docker run` or `podman run`.

use std::collections::BTreeMap;

use super::text::{self, ShellCommand};
use super::variables::{Origin, Scope, Variable, parse_variable_reference};
use super::{SHELLS, parse_assignment};
use crate::base::sort::CollectMap;
use crate::host::settings::container::{file_name, is_engine};
use crate::host::settings::reader::Variables;
use crate::host::settings::understood::COMPUTED;
use crate::host::settings::{ConfigKind, ConfigText, Doubt, FileLocation, literal_argument};
use crate::host::systemd::Argument;

/// The script that a unit starts.
pub(in crate::host::settings) struct StartScript<'l> {
    /// `None`: the text is on the unit's command line, after `sh -c`.
    pub path: Option<String>,
    /// It begins with `#!`.
    pub text: String,
    pub arguments: &'l [Argument],
}

/// One word of the `run` command.
pub(in crate::host::settings) struct RunWord {
    pub argument: Argument,
    /// The unit provides it, as an argument of the script or in a variable.
    pub is_from_unit: bool,
    /// Its offset in the script, if an option can be inserted there.
    pub start: Option<usize>,
}

/// The command with which a script starts a container.
pub(in crate::host::settings) struct RunCommand {
    /// From the engine's name on.
    pub words: Vec<RunWord>,
    pub place: Option<FileLocation>,
    /// The offset after its last word.
    pub end: usize,
    /// Its last word is `"$@"`.
    pub ends_with_arguments: bool,
    /// The exported variables that come from the unit.
    pub inherited: Variables,
    /// The exported variables that the script sets, each with its place.
    pub assigned: BTreeMap<String, (String, Option<FileLocation>)>,
    /// Variables that the script removes under a condition.
    pub maybe_unset: Vec<String>,
    /// The files that the script redirects output to.
    pub written_files: Vec<String>,
    /// The script uses its own path, so a copy would behave differently.
    pub uses_own_path: bool,
    pub doubts: Vec<Doubt>,
}

/// The option with which podman passes its whole environment on. `--env-file <(env)` is read as this.
const WHOLE_ENVIRONMENT: &str = "--env-host";

impl<'l> StartScript<'l> {
    /// The script of a command line such as `/opt/etcd.sh ARGS`, `bash /opt/etcd.sh ARGS` or `sh -c TEXT`.
    pub(in crate::host::settings) fn find(
        line: &'l [Argument],
        file: &dyn Fn(&str, ConfigKind) -> ConfigText,
    ) -> Option<Self> {
        let is_launcher = |word: &str| file_name(word) == "env" || SHELLS.contains(&file_name(word));
        let at = line.iter().position(|word| !is_launcher(&word.text) && !word.text.starts_with('-'))?;
        let before: Vec<&str> = line[..at].iter().map(|word| word.text.as_str()).collect();
        if let Some((flag, shell)) = before.split_last()
            && let Some(others) =
                flag.strip_suffix('c').filter(|others| others.starts_with('-') && !others.starts_with("--"))
        {
            let flags = if others == "-" { String::new() } else { format!(" {others}") };
            let text = format!("#!{}{flags}\n{}\n", shell.join(" "), line[at].text);
            return Some(Self { path: None, text, arguments: line.get(at + 2..).unwrap_or_default() });
        }
        let text = file(&line[at].text, ConfigKind::Script).text.filter(|text| text.starts_with("#!"))?;
        Some(Self { path: Some(line[at].text.clone()), text, arguments: &line[at + 1..] })
    }
}

/// The surroundings of a script.
pub(in crate::host::settings) struct ScriptContext<'a> {
    pub environment: &'a Variables,
    /// The unit's environment files.
    pub env_files: &'a [String],
    pub machine: &'a str,
    pub file: &'a dyn Fn(&str, ConfigKind) -> ConfigText,
}

/// The file that a command is in.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Level {
    Script,
    /// A file that the script sources. Files that this one sources are not followed.
    SourcedFile,
}

struct ScriptReader<'a> {
    context: &'a ScriptContext<'a>,
    scope: Scope<'a>,
    maybe_unset: Vec<String>,
    doubts: Vec<Doubt>,
}

/// Finds the last command of the script that starts a container.
pub(in crate::host::settings) fn find_run_command(
    script: &StartScript<'_>,
    context: &ScriptContext<'_>,
) -> Option<RunCommand> {
    let inherited = context.environment.iter().map(|(name, (value, from))| {
        (name.clone(), Variable { value: value.clone(), origin: Origin::Unit(from.clone()), exported: true })
    });
    let scope = Scope {
        variables: inherited.collect_map(),
        arguments: Some(script.arguments.iter().map(|argument| argument.text.clone()).collect()),
        machine: context.machine,
        exports_all: false,
        place: None,
    };
    let mut reader = ScriptReader { context, scope, maybe_unset: Vec::new(), doubts: Vec::new() };

    let commands = text::split_commands(&script.text);
    // A function has its own arguments, unless its caller passes those of the script.
    let passes_on = |command: &ShellCommand| command.words.len() == 2 && command.words[1] == "$@";
    let may_lose_arguments = script.text.contains("()") && !commands.iter().any(passes_on);

    let mut found: Option<RunCommand> = None;
    let mut written_files = Vec::new();
    for command in &commands {
        reader.scope.place = script.path.as_ref().map(|path| FileLocation::new(path, Some(command.line)));
        written_files.extend(reader.find_redirection_target(command, &script.text));
        if !command.words.iter().any(|word| word == "run") {
            reader.apply_command(command, &script.text, Level::Script);
            continue;
        }

        if command.is_conditional && may_lose_arguments {
            reader.scope.arguments = None;
        }
        let Some(mut run) = reader.read_run_command(command, script) else { continue };
        let is_etcd = |run: &RunCommand| run.words.iter().any(|word| word.argument.text.contains("etcd"));
        if found.as_ref().is_some_and(is_etcd) && command.is_conditional {
            run.doubts.push(reader.doubt("the script chooses between several `run` commands"));
        }
        found = Some(run);
    }

    let uses_own_path = |command: &ShellCommand| {
        let is_message = command.words.first().is_some_and(|word| word == "echo" || word == "printf");
        !is_message
            && command.words.iter().any(|word| ["$0", "${0", "BASH_SOURCE"].iter().any(|own| word.contains(own)))
    };
    found.map(|run| RunCommand { written_files, uses_own_path: commands.iter().any(uses_own_path), ..run })
}

/// The words of a command as they are written.
fn list_raw_words<'t>(command: &ShellCommand, text: &'t str) -> Vec<&'t str> {
    command.spans.iter().map(|span| &text[span.clone()]).collect()
}

fn is_redirection(written: &str) -> bool {
    let rest = written.trim_start_matches(|letter: char| letter.is_ascii_digit());
    rest.starts_with(['<', '>']) && !rest.starts_with("<(")
}

impl ScriptReader<'_> {
    fn doubt(&self, reason: impl Into<String>) -> Doubt {
        Doubt { place: self.scope.place.clone(), ..Doubt::about_all_settings(reason) }
    }

    fn find_redirection_target(&mut self, command: &ShellCommand, text: &str) -> Option<String> {
        let words = list_raw_words(command, text);
        let at = words.iter().position(|word| word.starts_with('>'))?;
        let target = Some(words[at].trim_start_matches('>')).filter(|target| !target.is_empty());
        Some(self.scope.expand_value(target.or(words.get(at + 1).copied())?))
    }

    /// Applies what a command does to the variables.
    fn apply_command(&mut self, command: &ShellCommand, text: &str, level: Level) {
        let words = list_raw_words(command, text);
        let Some((first, rest)) = words.split_first() else { return };
        match *first {
            "export" | "declare" | "typeset" | "readonly" | "local" => {
                for word in rest {
                    self.assign(word, command.is_conditional);
                    let known = self.scope.variables.get_mut(word.split('=').next().unwrap_or_default());
                    if let Some(known) = known.filter(|_| *first == "export" || rest.contains(&"-x")) {
                        known.exported = true;
                    }
                }
            }
            "unset" if command.is_conditional => self.maybe_unset.extend(rest.iter().map(|name| (*name).to_owned())),
            "unset" => self.scope.variables.retain(|name, _| !rest.contains(&name.as_str())),
            "read" | "for" => {
                for name in rest.iter().take_while(|word| **word != "in").filter(|word| !word.starts_with('-')) {
                    self.scope.assign(name, COMPUTED.to_owned());
                }
            }
            "shift" => self.scope.arguments = None,
            "set" if rest.contains(&"--") => self.scope.arguments = None,
            "set" => {
                for word in rest.iter().filter(|word| word.starts_with(['-', '+']) && word.contains('a')) {
                    self.scope.exports_all = word.starts_with('-');
                }
                self.scope.exports_all |= rest == ["-o", "allexport"];
            }
            // The idiom `: "${NAME:=default}"`.
            ":" => drop(self.scope.expand_value(&rest.join(" "))),
            "." | "source" => self.source_file(rest.first().copied().unwrap_or_default(), level),
            "eval" => self.doubts.push(self.doubt("an `eval` may set anything")),
            _ if words.iter().all(|word| parse_assignment(&word.replacen("+=", "=", 1)).is_some()) => {
                for word in &words {
                    self.assign(word, command.is_conditional);
                }
            }
            _ => {}
        }
    }

    fn assign(&mut self, written: &str, is_conditional: bool) {
        let appends = written.split_once('=').and_then(|(name, value)| Some((name.strip_suffix('+')?, value)));
        let Some((name, value)) = appends.or_else(|| parse_assignment(written)) else { return };
        let value = match appends {
            _ if is_conditional => COMPUTED.to_owned(),
            Some(_) => self.scope.expand_value(&format!("${{{name}}}{value}")),
            None => self.scope.expand_value(value),
        };
        self.scope.assign(name, value);
    }

    fn source_file(&mut self, written: &str, level: Level) {
        let path = self.scope.expand_value(written);
        if self.context.env_files.contains(&path) {
            return;
        }
        let Some(text) = (self.context.file)(&path, ConfigKind::EnvFile).text.filter(|_| level == Level::Script) else {
            self.doubts.push(self.doubt(format!("reads {path}, which may set anything")));
            return;
        };
        for command in text::split_commands(&text) {
            self.scope.place = Some(FileLocation::new(&path, Some(command.line)));
            self.apply_command(&command, &text, Level::SourcedFile);
        }
    }

    /// Expands a command that may start a container, perhaps behind a helper such as `exec` or `sdnotify-proxy SOCKET`.
    fn read_run_command(&mut self, command: &ShellCommand, script: &StartScript<'_>) -> Option<RunCommand> {
        let written = list_raw_words(command, &script.text);
        let written = &written[..written.iter().position(|word| is_redirection(word)).unwrap_or(written.len())];
        if matches!(*written.first()?, "echo" | "printf" | "logger") {
            return None;
        }

        let mut words = Vec::new();
        for (word, span) in written.iter().zip(&command.spans) {
            self.expand_into(&mut words, word, span.start, script);
        }
        let engine = words.iter().position(|word| is_engine(&word.argument.text))?;
        let run = engine + words[engine..].iter().position(|word| word.argument.text == "run")?;
        if words[engine..run].iter().any(|word| matches!(word.argument.text.as_str(), "compose" | "exec")) {
            return None;
        }

        for (name, value) in words[..engine].iter().filter_map(|word| parse_assignment(&word.argument.text)) {
            let origin = Origin::Script(self.scope.place.clone());
            self.scope.variables.insert(name.to_owned(), Variable { value: value.to_owned(), origin, exported: true });
        }

        let mut inherited = Variables::new();
        let mut assigned = BTreeMap::new();
        for (name, known) in self.scope.variables.iter().filter(|(_, known)| known.exported) {
            match known.origin.clone() {
                Origin::Unit(from) => drop(inherited.insert(name.clone(), (known.value.clone(), from))),
                Origin::Script(place) => drop(assigned.insert(name.clone(), (known.value.clone(), place))),
            }
        }

        Some(RunCommand {
            words: words.split_off(engine),
            place: self.scope.place.clone(),
            end: command.spans[written.len() - 1].end,
            ends_with_arguments: self.scope.arguments.is_some()
                && matches!(parse_variable_reference(written.last()?), Some("@" | "*")),
            inherited,
            assigned,
            maybe_unset: self.maybe_unset.clone(),
            written_files: Vec::new(),
            uses_own_path: false,
            doubts: self.doubts.clone(),
        })
    }

    fn expand_into(&mut self, words: &mut Vec<RunWord>, written: &str, start: usize, script: &StartScript<'_>) {
        let script_word =
            |text: String, start| RunWord { argument: literal_argument(text), is_from_unit: false, start };
        let previous = words.last().map_or("", |word| word.argument.text.as_str());
        let variable = parse_variable_reference(written);
        if matches!(variable, Some("@" | "*")) && self.scope.arguments.is_some() {
            let given = script.arguments.iter().cloned();
            words.extend(given.map(|argument| RunWord { argument, is_from_unit: true, start: None }));
        } else if is_whole_environment(written.trim_start_matches("--env-file=")) {
            if previous == "--env-file" {
                words.pop();
            }
            words.push(script_word(WHOLE_ENVIRONMENT.to_owned(), None));
        } else if let Some(passed) = find_passed_variable(written, previous).filter(|name| self.is_unit_variable(name))
        {
            words.push(script_word(passed.to_owned(), None));
        } else {
            // A variable of the unit can hold flags of etcd, as on the unit's own command line.
            let variable = variable.filter(|name| !written.starts_with('"') && self.is_unit_variable(name));
            for (index, text) in self.scope.expand_fields(written).into_iter().enumerate() {
                let argument = Argument { text, variable: variable.map(str::to_owned) };
                words.push(RunWord {
                    argument,
                    is_from_unit: variable.is_some(),
                    start: (index == 0).then_some(start),
                });
            }
        }
    }

    fn is_unit_variable(&self, name: &str) -> bool {
        self.scope.variables.get(name).is_none_or(|known| matches!(known.origin, Origin::Unit(_)))
    }
}

/// The name in `-e NAME=$NAME`, which passes the variable on like `-e NAME`.
fn find_passed_variable<'w>(written: &'w str, previous: &str) -> Option<&'w str> {
    let (name, value) = parse_assignment(written.trim_start_matches('"'))?;
    (matches!(previous, "-e" | "--env") && parse_variable_reference(value) == Some(name)).then_some(name)
}

/// Whether a word such as `<(env | grep ^ETCD_)` yields all of etcd's variables, and no further ones.
fn is_whole_environment(written: &str) -> bool {
    let Some(inner) = written.strip_prefix("<(").and_then(|rest| rest.strip_suffix(')')) else { return false };
    let commands = text::split_commands(inner);
    let words: Vec<Vec<&str>> = commands.iter().map(|one| one.words.iter().map(String::as_str).collect()).collect();
    let keeps_settings = |words: &Vec<&str>| match words.as_slice() {
        ["echo", rest @ ..] => rest.iter().all(|word| !word.contains("ETCD_")),
        ["grep", pattern] | ["grep", "-E" | "-e", pattern] => {
            matches!(pattern.trim_start_matches('^'), "ETCD" | "ETCD_")
        }
        _ => false,
    };
    words.split_first().is_some_and(|(first, rest)| {
        matches!(first.as_slice(), ["env" | "printenv"]) && rest.iter().all(keeps_settings)
    })
}
