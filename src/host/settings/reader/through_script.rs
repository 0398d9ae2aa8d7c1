//! Reads a unit whose script starts etcd's container. etcd gets what the script passes on: arguments, variables or an environment file.

use std::collections::BTreeMap;

use super::{UnitReader, Variables, parse_flags};
use crate::host::settings::container::{self, ContainerLine, Launcher, Wrapper};
use crate::host::settings::shell::engine::{self, RunCommand, RunWord, ScriptContext, StartScript};
use crate::host::settings::understood::COMPUTED;
use crate::host::settings::{ConfigKind, Doubt, FileLocation, SettingFrom, env_var_name, literal_argument};
use crate::host::systemd::Argument;
use crate::host::systemd::env_file::About;

/// The variables that etcd gets in the container.
#[derive(Default)]
struct ContainerEnvironment {
    variables: Variables,
    /// The variables whose values the script decides, each with its location.
    fixed: BTreeMap<String, Option<FileLocation>>,
}

impl ContainerEnvironment {
    /// Copies a variable from the script's environment.
    fn pass_variable(&mut self, run: &RunCommand, name: &str) {
        if let Some(inherited) = run.inherited.get(name) {
            self.variables.insert(name.to_owned(), inherited.clone());
        }
        if let Some((value, place)) = run.assigned.get(name) {
            self.set_by_script(name, value, place.clone());
        }
    }

    fn set_by_script(&mut self, name: &str, value: &str, place: Option<FileLocation>) {
        self.variables.insert(name.to_owned(), (value.to_owned(), SettingFrom::UnitEnvironment));
        self.fixed.insert(name.to_owned(), place);
    }
}

impl UnitReader<'_> {
    /// Returns etcd's arguments in the container, if the unit runs a script that starts one.
    pub(super) fn follow_container_script(&mut self, arguments: &[Argument]) -> Option<Vec<Argument>> {
        let script = StartScript::find(arguments, self.sources.file)?;
        let file = self.sources.file;
        let context = ScriptContext {
            environment: &self.environment,
            env_files: &self.list_env_files(),
            machine: self.sources.machine,
            file,
        };
        let run = engine::find_run_command(&script, &context)?;

        let words: Vec<&str> = run.words.iter().map(|word| word.argument.text.as_str()).collect();
        let line = container::parse_run_command(&words, self.sources.volume)?;
        self.config.doubts.extend(run.doubts.iter().cloned());
        self.config.doubts.extend(
            find_unknown_input(&run, &line)
                .map(|reason| Doubt { place: run.place.clone(), ..Doubt::about_all_settings(reason) }),
        );

        let ContainerEnvironment { mut variables, mut fixed } = self.read_container_environment(&run, &line);
        let program = RunWord { argument: literal_argument("etcd"), is_from_unit: false, start: None };
        let after_image = &run.words[line.after_image..];
        let lacks_program = after_image.first().is_none_or(|word| word.argument.text.starts_with('-'));
        let command: Vec<&RunWord> = lacks_program.then_some(&program).into_iter().chain(after_image).collect();
        for flag in parse_flags(&command, |word| word.argument.text.as_str()) {
            let name = env_var_name(flag.key);
            // etcd rejects a variable beside its flag, which is why a script removes it.
            if run.maybe_unset.contains(&name) {
                variables.remove(&name);
            }
            if flag.words[0].is_from_unit {
                fixed.remove(&name);
            } else {
                fixed.insert(name.clone(), run.place.clone());
            }
            self.add_doubt_if_computed(&name, flag.value, run.place.as_ref());
        }

        for (name, (value, _)) in variables.iter().filter(|(name, _)| name.starts_with("ETCD_")) {
            self.add_doubt_if_computed(name, value, fixed.get(name).and_then(Option::as_ref));
        }
        // A variable with flags for the command line may have any name.
        self.environment.retain(|name, (value, _)| !name.starts_with("ETCD_") || value.starts_with('-'));
        self.environment.extend(variables);

        let wrapper = Wrapper {
            image_start: run.words[line.after_image - 1].start.filter(|_| !run.uses_own_path),
            command_end: run.end,
            // Without a command or an entrypoint, a flag would replace the image's own command.
            takes_flags: run.ends_with_arguments && (line.entrypoint.is_some() || !after_image.is_empty()),
            passes_environment: line.passes_environment,
            has_restart_policy: line.container.restarts,
            fixed_variables: fixed,
            path: script.path,
            text: script.text,
        };
        self.config.launcher = wrapper.path.clone().or_else(|| Some(arguments.first()?.text.clone()));
        self.config.files.extend(wrapper.path.as_ref().map(|path| file(path, ConfigKind::Script)));
        let restarts = line.container.restarts && !line.can_be_kept_stopped();
        let launcher = Launcher::Script(Box::new(wrapper));
        self.config.container = Some(container::Container { restarts, launcher, ..line.container });
        Some(command.into_iter().map(|word| word.argument.clone()).collect())
    }

    /// Applies the sources in the engine's order of precedence.
    fn read_container_environment(&mut self, run: &RunCommand, line: &ContainerLine) -> ContainerEnvironment {
        let mut environment = ContainerEnvironment::default();
        if line.passes_environment {
            for name in run.inherited.keys().chain(run.assigned.keys()) {
                environment.pass_variable(run, name);
            }
        }

        for path in &line.container.env_files {
            let file = (self.sources.file)(path, ConfigKind::EnvFile);
            for (name, value) in container::parse_env_file(file.text.as_deref().unwrap_or_default()) {
                environment.variables.insert(name.to_owned(), (value.to_owned(), SettingFrom::EnvFile(path.clone())));
                environment.fixed.remove(name);
            }
            if !file.exists
                && is_plain_path(path)
                && !run.written_files.contains(path)
                && !self.config.missing_files.contains(path)
            {
                self.config.missing_files.push(path.clone());
            }
            if self.config.files.iter().all(|known| known.path != *path) {
                self.config.files.push(file);
            }
        }

        for name in &line.container.passed {
            environment.pass_variable(run, name);
        }
        for (name, value) in &line.variables {
            environment.set_by_script(name, value, run.place.clone());
        }
        environment
    }

    fn add_doubt_if_computed(&mut self, variable: &str, value: &str, place: Option<&FileLocation>) {
        if value.contains(COMPUTED) {
            let reason = format!("the script computes the value of {variable}");
            self.config.doubts.push(Doubt {
                place: place.cloned(),
                reason,
                about: About::Variable(variable.to_owned()),
            });
        }
    }
}

fn is_plain_path(path: &str) -> bool {
    path.starts_with('/') && !path.contains(COMPUTED)
}

/// Why etcd may get other settings than those that were found.
fn find_unknown_input(run: &RunCommand, line: &ContainerLine) -> Option<String> {
    let text = |at: usize| run.words.get(at).map_or("", |word| word.argument.text.as_str());
    let mut env_files = line.container.env_files.iter();
    if let Some(path) = env_files.find(|path| !is_plain_path(path) || run.written_files.contains(path)) {
        return Some(format!("the script generates the environment file {path}"));
    }

    // A computed word may be any number of options or flags, unless it is the value of the word before it.
    let is_value =
        |at: usize| text(at - 1).starts_with('-') && !text(at - 1).contains('=') && at != line.after_image - 1;
    let is_variable = |at: usize| matches!(text(at - 1), "-e" | "--env");
    if (1..run.words.len()).any(|at| text(at) == COMPUTED && (!is_value(at) || is_variable(at))) {
        return Some("the script computes arguments of the container".to_owned());
    }

    let command = Some(text(line.after_image)).filter(|word| !word.is_empty() && !word.starts_with('-'));
    let program = line.entrypoint.as_deref().or(command).filter(|program| !program.ends_with("etcd"))?;
    Some(format!("the container starts {program}, and what that starts etcd with is not known"))
}
