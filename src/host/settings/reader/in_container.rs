//! Reads a unit whose command starts a container: etcd's command line and variables are arguments of the engine.

use super::{UnitReading, Variables, values_of};
use crate::host::settings::container::{self, Container};
use crate::host::settings::understood::COMPUTED;
use crate::host::settings::{Blocked, ConfigKind, Doubt, SettingFrom, literal_argument};
use crate::host::systemd::{self, Argument};

impl UnitReading<'_> {
    /// Returns etcd's arguments in the container. There it has the variables that the engine passes, not the unit's.
    pub(super) fn in_container(&mut self, mut arguments: Vec<Argument>) -> Vec<Argument> {
        let argv: Vec<&str> = arguments.iter().map(|argument| argument.text.as_str()).collect();
        let Some(line) = container::read(&argv, self.sources.volume) else {
            if argv.first().is_some_and(|program| container::is_engine(program)) {
                let reason = format!("`{}` starts a container whose settings are elsewhere", argv.join(" "));
                self.config.doubts.push(Doubt::about_all_settings(reason));
            }
            return arguments;
        };

        let mut container = line.container;
        if let Some(written) = self.word_for(&container.image) {
            container.image_word = written;
        }

        let mut own = Variables::new();
        for path in &container.env_files {
            let file = (self.sources.file)(path, ConfigKind::EnvFile);
            let from = SettingFrom::EnvFile(path.clone());
            let variables = container::variables(file.text.as_deref().unwrap_or_default());
            own.extend(variables.map(|(name, value)| (name.to_owned(), (value.to_owned(), from.clone()))));
            self.config.files.push(file);
        }
        let passed = container.passed.iter();
        own.extend(passed.filter_map(|name| Some((name.clone(), self.environment.get(name)?.clone()))));
        let given = line.variables.into_iter();
        own.extend(given.map(|(name, value)| (name, (value, SettingFrom::UnitEnvironment))));

        // A variable with flags for the command line may have any name.
        self.environment.retain(|name, (value, _)| !name.starts_with("ETCD_") || value.starts_with('-'));
        let mut rest = arguments.split_off(line.rest);
        for argument in &mut rest {
            argument.variable = argument.variable.take().filter(|name| self.environment.contains_key(name));
        }
        self.environment.extend(own);

        let is_flag = rest.first().is_none_or(|first| first.text.starts_with('-'));
        if is_flag {
            rest.insert(0, literal_argument("etcd"));
        } else if !rest[0].text.ends_with("etcd") {
            let reason = format!("the container starts {}, and what that starts etcd with is not known", rest[0].text);
            self.config.doubts.push(Doubt::about_all_settings(reason));
        }
        self.config.container = Some(container);
        rest
    }

    /// The word of the command line that expands to this text.
    fn word_for(&self, text: &str) -> Option<String> {
        let written = self.config.command.as_ref()?;
        let (command, expand) = systemd::command_of(written);
        let values_of = values_of(&self.environment);
        let mut argv = systemd::split_words(command)?.into_iter();
        let word = argv.find(|word| {
            let (expanded, _) = self.specifiers().expand(&word.text);
            let found = systemd::arguments(&expanded, expand, &values_of).unwrap_or_default();
            matches!(found.as_slice(), [one] if one.text == text)
        });
        word.map(|word| word.text)
    }
}

/// The reason to change nothing in a container that the engine restarts on its own.
pub(super) fn restarts_itself(container: &Container) -> Option<Blocked> {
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

/// Why the container's data directory has no known path on the host.
pub(super) fn unmapped_data(container: &Container, data: &str) -> Option<Blocked> {
    let engine = &container.engine;
    let script = container.wrapper().and_then(|wrapper| wrapper.path.as_deref()).unwrap_or("the unit");
    let outside = container.outside(data);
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
            "do not restart it. Take a backup first: etcdops backup. Then add --volume /var/lib/etcd:{data} to {script}"
        ),
    })
}
