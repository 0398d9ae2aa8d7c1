//! Reads a unit whose command starts a container: etcd's command line and variables are arguments of the engine.

use super::{UnitReader, Variables, strip_sources};
use crate::base::hint::etcdops;
use crate::host::settings::container::{self, Container};
use crate::host::settings::understood::COMPUTED;
use crate::host::settings::{Blocked, ConfigKind, Doubt, SettingFrom, literal_argument};
use crate::host::systemd::{self, Argument, ExecStart};

impl UnitReader<'_> {
    /// Returns etcd's arguments in the container. There it has the variables that the engine passes, not the unit's.
    pub(super) fn follow_container(&mut self, mut arguments: Vec<Argument>) -> Vec<Argument> {
        let argv: Vec<&str> = arguments.iter().map(|argument| argument.text.as_str()).collect();
        let Some(line) = container::parse_run_command(&argv, self.sources.volume) else {
            if argv.first().is_some_and(|program| container::is_engine(program)) {
                let reason = format!("`{}` starts a container whose settings are elsewhere", argv.join(" "));
                self.config.doubts.push(Doubt::about_all_settings(reason));
            }
            return arguments;
        };

        let mut container = line.container;
        if let Some(written) = self.find_unexpanded_word(&container.image) {
            container.image_word = written;
        }

        let mut container_variables = Variables::new();
        for path in &container.env_files {
            let file = (self.sources.file)(path, ConfigKind::EnvFile);
            let from = SettingFrom::EnvFile(path.clone());
            let variables = container::parse_env_file(file.text.as_deref().unwrap_or_default());
            container_variables
                .extend(variables.map(|(name, value)| (name.to_owned(), (value.to_owned(), from.clone()))));
            self.config.files.push(file);
        }
        let passed = container.passed.iter();
        container_variables.extend(passed.filter_map(|name| Some((name.clone(), self.environment.get(name)?.clone()))));
        let given = line.variables.into_iter();
        container_variables.extend(given.map(|(name, value)| (name, (value, SettingFrom::UnitEnvironment))));

        // A variable with flags for the command line may have any name.
        self.environment.retain(|name, (value, _)| !name.starts_with("ETCD_") || value.starts_with('-'));
        let mut rest = arguments.split_off(line.after_image);
        for argument in &mut rest {
            argument.variable = argument.variable.take().filter(|name| self.environment.contains_key(name));
        }
        self.environment.extend(container_variables);

        let lacks_program = rest.first().is_none_or(|first| first.text.starts_with('-'));
        if lacks_program {
            rest.insert(0, literal_argument("etcd"));
        } else if !rest[0].text.ends_with("etcd") {
            let reason = format!("the container starts {}, and what that starts etcd with is not known", rest[0].text);
            self.config.doubts.push(Doubt::about_all_settings(reason));
        }
        self.config.container = Some(container);
        rest
    }

    /// The word of the command line that expands to this text.
    fn find_unexpanded_word(&self, text: &str) -> Option<String> {
        let exec = ExecStart::parse(self.config.command.as_ref()?);
        let environment = strip_sources(&self.environment);
        let word = systemd::split_words(exec.command)?.into_iter().find(|word| {
            let command = self.specifiers().expand(&word.text).text;
            let arguments = ExecStart { command: &command, ..exec }.expand_arguments(&environment).unwrap_or_default();
            matches!(arguments.as_slice(), [only] if only.text == text)
        });
        word.map(|word| word.text)
    }
}

/// Blocks changes to a container that the engine restarts on its own.
pub(super) fn check_restart_policy(container: &Container) -> Option<Blocked> {
    let engine = &container.engine;
    container.restarts.then(|| Blocked {
        message: format!(
            "{engine} starts the container again by itself (--restart), so that its unit cannot keep etcd stopped"
        ),
        remedy: match container.wrapper().and_then(|wrapper| wrapper.path.as_ref()) {
            Some(script) => format!("remove --restart from {script}, and use Restart= in the unit"),
            None => {
                "take --restart out of the unit, which has Restart= for this, then: systemctl daemon-reload".to_owned()
            }
        },
    })
}

/// Blocks changes if the container's data directory has no known path on the host.
pub(super) fn check_data_is_mounted(container: &Container, data: &str) -> Option<Blocked> {
    let engine = &container.engine;
    let script = container.wrapper().and_then(|wrapper| wrapper.path.as_deref()).unwrap_or("the unit");
    let outside = container.to_host_path(data);
    let is_computed = match &outside {
        Some(outside) => outside.contains(COMPUTED),
        None => data.contains(COMPUTED) || container.mounts.iter().any(|mount| mount.inside.contains(COMPUTED)),
    };
    if is_computed {
        return Some(Blocked {
            message: format!("the data directory on the host is unknown, because {script} computes its path"),
            remedy: format!("write the data directory and its volume as absolute paths in {script}"),
        });
    }

    if outside.is_some() {
        return None;
    }
    if let Some(standalone) = container.standalone() {
        return Some(Blocked {
            message: format!(
                "the data directory {data} of the container {} is not on a bind mount or local volume",
                standalone.name
            ),
            remedy: format!(
                "take a backup with `etcdops backup`, then recreate the container with a bind mount for {data}"
            ),
        });
    }
    Some(Blocked {
        message: format!(
            "{script} mounts no volume for etcd's data, {data}, and {engine} removes it with the container"
        ),
        remedy: format!(
            "do not restart it. Take a backup first: {}. Then add --volume /var/lib/etcd:{data} to {script}",
            etcdops("backup")
        ),
    })
}
