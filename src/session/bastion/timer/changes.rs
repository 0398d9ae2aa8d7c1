//! Shows, writes and removes a timer's unit files.

use std::path::{Path, PathBuf};

use etcetera::BaseStrategy;
use serde_json::{Value, json};

use super::units::UnitTexts;
use crate::base::files::{self, FileError};
use crate::base::hint::{Hint, same_command};
use crate::base::ownership::{self, Kind};
use crate::base::quote::quote;
use crate::procedures::jobs::Task;
use crate::procedures::jobs::record::Timer;
use crate::session::{Exit, Failure};

const SYSTEM_UNIT_DIR: &str = "/etc/systemd/system";

/// The files of a service and its timer.
pub(super) struct UnitFiles {
    service: UnitFile,
    timer: UnitFile,
    /// Only a backup timer can have one.
    follower: Option<UnitFile>,
}

struct UnitFile {
    path: PathBuf,
    current: Option<String>,
    /// The new content, or `None` to remove the file.
    wanted: Option<String>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum FileAction {
    Write,
    Keep,
    Change,
    Remove,
    /// The file is to be removed, but does not exist.
    Nothing,
}

impl FileAction {
    const fn name(self) -> &'static str {
        match self {
            Self::Write => "write",
            Self::Keep => "keep",
            Self::Change => "change",
            Self::Remove => "remove",
            Self::Nothing => "none",
        }
    }
}

impl UnitFile {
    /// Refuses a unit that etcdops did not write, so that it is neither replaced nor deleted.
    fn load(path: PathBuf, wanted: Option<String>) -> Result<Self, Failure> {
        if let Err(error) = ownership::claim(&path, Kind::TimerUnit)
            && path.symlink_metadata().is_ok()
        {
            return Err(Failure::refused(format!("cannot change the timer: {error}"))
                .cause("nothing was changed")
                .hint(Hint::repair(format!(
                    "review the unit, then rename or delete it: cat {}",
                    quote(&path.to_string_lossy())
                ))));
        }
        let current = std::fs::read_to_string(&path).ok();
        Ok(Self { path, current, wanted })
    }

    fn action(&self) -> FileAction {
        match (&self.current, &self.wanted) {
            (None, Some(_)) => FileAction::Write,
            (Some(current), Some(wanted)) if current == wanted => FileAction::Keep,
            (Some(_), Some(_)) => FileAction::Change,
            (Some(_), None) => FileAction::Remove,
            (None, None) => FileAction::Nothing,
        }
    }
}

impl UnitFiles {
    /// Without `wanted`, the files are to be removed.
    pub(super) fn load(task: Task, timer: &Timer, wanted: Option<UnitTexts>) -> Result<Self, Failure> {
        let dir = if timer.is_user_unit {
            etcetera::choose_base_strategy()
                .map_err(|error| Failure::refused("cannot find your home directory").cause(error.to_string()))?
                .config_dir()
                .join("systemd/user")
        } else {
            PathBuf::from(SYSTEM_UNIT_DIR)
        };

        let mut follower = None;
        if task == Task::Backup {
            let text = wanted.as_ref().and_then(|texts| texts.follower.clone());
            let file = UnitFile::load(dir.join(timer.follower_unit()), text)?;
            follower = (file.action() != FileAction::Nothing).then_some(file);
        }

        let (service_text, timer_text) = wanted.map(|texts| (texts.service, texts.timer)).unzip();
        Ok(Self {
            service: UnitFile::load(dir.join(timer.service_unit()), service_text)?,
            timer: UnitFile::load(dir.join(timer.timer_unit()), timer_text)?,
            follower,
        })
    }

    /// Leaves the timer and its service as they are.
    pub(super) fn keep_timer(mut self) -> Self {
        for file in [&mut self.service, &mut self.timer] {
            file.wanted.clone_from(&file.current);
        }
        self
    }

    fn all(&self) -> Vec<&UnitFile> {
        [&self.service, &self.timer].into_iter().chain(&self.follower).collect()
    }

    pub(super) fn has_follower(&self) -> bool {
        self.follower.as_ref().is_some_and(|file| file.current.is_some())
    }

    pub(super) fn has_timer(&self) -> bool {
        self.timer.current.is_some()
    }

    pub(super) fn has_any(&self) -> bool {
        self.all().iter().any(|file| file.current.is_some())
    }

    pub(super) fn render_text(&self) -> String {
        let mut text = String::new();
        for file in self.all() {
            let path = file.path.display();
            match (file.action(), &file.wanted) {
                (FileAction::Keep, _) => text.push_str(&format!("{path} is up to date.\n\n")),
                (FileAction::Nothing, _) => {}
                (action, Some(wanted)) => {
                    let body: Vec<String> =
                        wanted.lines().map(|line| format!("    {line}").trim_end().to_owned()).collect();
                    text.push_str(&format!("{} {path}:\n{}\n\n", action.name(), body.join("\n")));
                }
                (_, None) => text.push_str(&format!("remove {path}\n")),
            }
        }
        text
    }

    pub(super) fn to_json(&self) -> Value {
        let describe = |file: &UnitFile| json!({ "path": file.path.display().to_string(), "do": file.action().name(), "content": file.wanted });
        self.all().into_iter().map(describe).collect()
    }

    /// Gives the files their wanted content, or removes them.
    pub(super) fn write(&self) -> Result<(), Failure> {
        self.list_changed().try_for_each(|file| set_content(&file.path, file.wanted.as_deref()))
    }

    /// Reverts [`Self::write`].
    pub(super) fn restore(&self) -> Result<(), Failure> {
        self.list_changed().try_for_each(|file| set_content(&file.path, file.current.as_deref()))
    }

    fn list_changed(&self) -> impl Iterator<Item = &UnitFile> {
        self.all().into_iter().filter(|file| file.current != file.wanted)
    }
}

fn set_content(path: &Path, content: Option<&str>) -> Result<(), Failure> {
    let result = match content {
        Some(text) => files::write_public(path, text.as_bytes()),
        None => ownership::delete(path, Kind::TimerUnit).map_err(|source| FileError::Io {
            action: "remove",
            path: path.to_owned(),
            source,
        }),
    };
    result.map_err(|error| Failure::from_error(Exit::Failed, &error).hint(Hint::after("run", same_command())))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_etcdops_did_not_write_is_neither_replaced_nor_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcdops-backup-prod.service");
        let action = |wanted: Option<&str>| {
            UnitFile::load(path.clone(), wanted.map(str::to_owned)).ok().map(|file| file.action().name())
        };
        assert_eq!(action(Some("new")), Some("write"));
        std::fs::write(&path, "[Service]\nExecStart=/usr/local/bin/nightly-backup\n").unwrap();
        assert_eq!((action(Some("new")), action(None)), (None, None));
        std::fs::write(&path, "# Written by `etcdops backup --install-timer`.\n").unwrap();
        assert_eq!((action(Some("new")), action(None)), (Some("change"), Some("remove")));
    }

    #[test]
    fn the_plan_of_a_removal_lists_only_the_files_that_exist() {
        let file = |path: &str, current: Option<&str>| UnitFile {
            path: path.into(),
            current: current.map(str::to_owned),
            wanted: None,
        };
        let files =
            UnitFiles { service: file("a.service", Some("[Service]")), timer: file("a.timer", None), follower: None };
        assert_eq!(files.render_text(), "remove a.service\n");
    }
}
