//! Reads a unit whose script starts etcd's container. etcd gets what the script passes on: arguments, variables or an environment file.

use std::collections::BTreeMap;

use super::{UnitReading, Variables, flags};
use crate::host::settings::container::{self, ContainerLine, Launcher, Wrapper};
use crate::host::settings::shell::engine::{self, RunCommand, RunWord, ScriptContext, StartScript};
use crate::host::settings::understood::COMPUTED;
use crate::host::settings::{ConfigKind, Doubt, FileLocation, SettingFrom, env_var_name, literal_argument};
use crate::host::systemd::Argument;
use crate::host::systemd::env_file::About;

/// The variables whose values the script decides, each with its place.
type Fixed = BTreeMap<String, Option<FileLocation>>;

impl UnitReading<'_> {
    /// Returns etcd's arguments in the container. `None`: the unit starts no such script.
    pub(super) fn through_script(&mut self, arguments: &[Argument]) -> Option<Vec<Argument>> {
        let script = StartScript::of(arguments, self.sources.file)?;
        let env_files = self.config.files.iter().filter(|file| file.kind == ConfigKind::EnvFile);
        let env_files: Vec<String> = env_files.map(|file| file.path.clone()).collect();
        let machine = self.sources.machine;
        let file = self.sources.file;
        let run = engine::read(
            &script,
            &ScriptContext { environment: &self.environment, env_files: &env_files, machine, file },
        )?;

        let words: Vec<&str> = run.words.iter().map(|word| word.argument.text.as_str()).collect();
        let line = container::read(&words, self.sources.volume)?;
        self.config.doubts.extend(run.doubts.iter().cloned());
        self.config.doubts.extend(
            not_understood(&run, &line)
                .map(|reason| Doubt { place: run.place.clone(), ..Doubt::about_all_settings(reason) }),
        );

        let (mut own, mut fixed) = self.passed_variables(&run, &line);
        let program = RunWord { argument: literal_argument("etcd"), of_unit: false, start: None };
        let after_image = &run.words[line.rest..];
        let lacks_program = after_image.first().is_none_or(|word| word.argument.text.starts_with('-'));
        let command: Vec<&RunWord> = lacks_program.then_some(&program).into_iter().chain(after_image).collect();
        for flag in flags(&command, |word| word.argument.text.as_str()) {
            let name = env_var_name(flag.key);
            // etcd rejects a variable beside its flag, which is why a script removes it.
            if run.maybe_unset.contains(&name) {
                own.remove(&name);
            }
            if flag.words[0].of_unit {
                fixed.remove(&name);
            } else {
                fixed.insert(name.clone(), run.place.clone());
            }
            self.note_computed(&name, flag.value, run.place.as_ref());
        }

        for (name, (value, _)) in own.iter().filter(|(name, _)| name.starts_with("ETCD_")) {
            self.note_computed(name, value, fixed.get(name).and_then(Option::as_ref));
        }
        // A variable with flags for the command line may have any name.
        self.environment.retain(|name, (value, _)| !name.starts_with("ETCD_") || value.starts_with('-'));
        self.environment.extend(own);

        let wrapper = Wrapper {
            before_image: run.words[line.rest - 1].start.filter(|_| !run.uses_own_path),
            end: run.end,
            // Without a command or an entrypoint, a flag would replace the image's own command.
            takes_flags: run.ends_with_arguments && (line.entrypoint.is_some() || !after_image.is_empty()),
            passes_environment: line.passes_environment,
            has_restart_policy: line.container.restarts,
            fixed,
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

    /// The container's variables, in the engine's order of precedence.
    fn passed_variables(&mut self, run: &RunCommand, line: &ContainerLine) -> (Variables, Fixed) {
        let mut own = Variables::new();
        let mut fixed = Fixed::new();
        let pass = |own: &mut Variables, fixed: &mut Fixed, name: &String| {
            own.extend(run.inherited.get(name).map(|known| (name.clone(), known.clone())));
            if let Some((value, place)) = run.assigned.get(name) {
                own.insert(name.clone(), (value.clone(), SettingFrom::UnitEnvironment));
                fixed.insert(name.clone(), place.clone());
            }
        };

        for name in run.inherited.keys().chain(run.assigned.keys()).filter(|_| line.passes_environment) {
            pass(&mut own, &mut fixed, name);
        }
        for path in &line.container.env_files {
            let file = (self.sources.file)(path, ConfigKind::EnvFile);
            for (name, value) in container::variables(file.text.as_deref().unwrap_or_default()) {
                own.insert(name.to_owned(), (value.to_owned(), SettingFrom::EnvFile(path.clone())));
                fixed.remove(name);
            }
            if !file.exists
                && is_plain_path(path)
                && !run.written.contains(path)
                && !self.config.missing_files.contains(path)
            {
                self.config.missing_files.push(path.clone());
            }
            if self.config.files.iter().all(|known| known.path != *path) {
                self.config.files.push(file);
            }
        }

        for name in &line.container.passed {
            pass(&mut own, &mut fixed, name);
        }
        for (name, value) in &line.variables {
            own.insert(name.clone(), (value.clone(), SettingFrom::UnitEnvironment));
            fixed.insert(name.clone(), run.place.clone());
        }
        (own, fixed)
    }

    fn note_computed(&mut self, variable: &str, value: &str, place: Option<&FileLocation>) {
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
fn not_understood(run: &RunCommand, line: &ContainerLine) -> Option<String> {
    let text = |at: usize| run.words.get(at).map_or("", |word| word.argument.text.as_str());
    let mut env_files = line.container.env_files.iter();
    if let Some(path) = env_files.find(|path| !is_plain_path(path) || run.written.contains(path)) {
        return Some(format!("the script generates the environment file {path}"));
    }
    // Such a word may be any number of options or flags, unless it is the value of the word before it.
    let is_value = |at: usize| text(at - 1).starts_with('-') && !text(at - 1).contains('=') && at != line.rest - 1;
    let is_variable = |at: usize| matches!(text(at - 1), "-e" | "--env");
    if (1..run.words.len()).any(|at| text(at) == COMPUTED && (!is_value(at) || is_variable(at))) {
        return Some("the script computes arguments of the container".to_owned());
    }
    let command = Some(text(line.rest)).filter(|word| !word.is_empty() && !word.starts_with('-'));
    let program = line.entrypoint.as_deref().or(command).filter(|program| !program.ends_with("etcd"))?;
    Some(format!("the container starts {program}, and what that starts etcd with is not known"))
}
