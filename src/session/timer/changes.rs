//! Shows, writes and removes a timer's unit files.

use std::path::PathBuf;

use serde_json::json;

use super::{COMMAND_TIMEOUT, TimerTask};
use crate::base::duration::Span;
use crate::base::files;
use crate::base::ownership::{self, Kind};
use crate::base::quote::{join, quote};
use crate::session::{Context, Exit, Failure};
use crate::transport::process;

/// The planned changes on this machine.
pub(super) struct TimerChanges {
    pub(super) task: TimerTask,
    /// The unit name without `.service` or `.timer`.
    pub(super) name: String,
    pub(super) is_user_unit: bool,
    pub(super) files: Vec<UnitFile>,
    pub(super) commands: Vec<Vec<String>>,
}

pub(super) struct UnitFile {
    pub(super) path: PathBuf,
    pub(super) current: Option<String>,
    /// The new content, or `None` to remove the file.
    pub(super) wanted: Option<String>,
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
    pub(super) fn load(path: PathBuf, wanted: Option<String>) -> Result<Self, Failure> {
        if let Err(error) = ownership::claim(&path, Kind::TimerUnit)
            && path.symlink_metadata().is_ok()
        {
            return Err(Failure::refused(format!("cannot change the timer: {error}"))
                .cause("nothing was changed")
                .hint(format!("review the unit, then rename or delete it: cat {}", quote(&path.to_string_lossy()))));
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

impl TimerChanges {
    pub(super) fn render_text(&self) -> String {
        let mut text = String::new();
        for file in &self.files {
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
        text.push_str("then:\n");
        for command in &self.commands {
            text.push_str(&format!("    {}\n", join(command)));
        }
        text.trim_end().to_owned()
    }

    pub(super) fn to_json(&self) -> serde_json::Value {
        let files = self.files.iter().map(|file| {
            json!({ "path": file.path.display().to_string(), "do": file.action().name(), "content": file.wanted })
        });
        json!({
            "schema": format!("etcdops/{}-timer/v1", self.task.name()),
            "name": self.name,
            "files": files.collect::<Vec<_>>(),
            "commands": self.commands,
        })
    }

    /// New files exist before systemd reloads; old files are removed once their timer has stopped.
    pub(super) async fn apply(&self) -> Result<(), Failure> {
        let to_failure = |error: files::FileError| {
            Failure::from_error(Exit::Failed, &error).hint("run the same command again to continue")
        };

        for file in &self.files {
            if let Some(wanted) = &file.wanted
                && matches!(file.action(), FileAction::Write | FileAction::Change)
            {
                files::write_public(&file.path, wanted.as_bytes()).map_err(to_failure)?;
            }
        }

        for (index, command) in self.commands.iter().enumerate() {
            let argv: Vec<&str> = command.iter().map(String::as_str).collect();
            let hint = if self.is_user_unit {
                "if you have no systemd user session, run: loginctl enable-linger"
            } else {
                "run the same command again to continue"
            };
            let failed = |reason: String| {
                Failure::new(Exit::Failed, format!("`{}` failed", join(command))).cause(reason).hint(hint)
            };
            let output = process::run(&argv, &[], COMMAND_TIMEOUT).await.map_err(|error| failed(error.to_string()))?;
            if output.code != Some(0) {
                return Err(failed(output.stderr.trim().to_owned()));
            }

            if index == 0 {
                for file in self.files.iter().filter(|file| file.action() == FileAction::Remove) {
                    let deleted = ownership::delete(&file.path, Kind::TimerUnit);
                    deleted.map_err(|source| {
                        to_failure(files::FileError::Io { action: "remove", path: file.path.clone(), source })
                    })?;
                }
            }
        }
        Ok(())
    }

    pub(super) async fn print_installed(&self, context: &Context, every: Span, cluster: &str) {
        let ui = &context.ui;
        let done = match self.task {
            TimerTask::Backup => format!("{cluster} is backed up"),
            TimerTask::Rehearse => format!("A recovery of {cluster} is rehearsed"),
            TimerTask::Repair => format!("{cluster} is checked for broken members"),
        };
        ui.info(&format!("{done} every {every} by {}.timer.", self.name));
        let user = if self.is_user_unit { "--user " } else { "" };
        let service = quote(&format!("{}.service", self.name));
        ui.info(&format!("  run it now:  systemctl {user}start {service}"));
        ui.info(&format!("  view logs:   journalctl {user}-u {service}"));
        ui.info(&format!("  next run:    systemctl {user}list-timers {}", quote(&format!("{}.timer", self.name))));

        if self.is_user_unit && !is_lingering_enabled().await {
            ui.warn("your timers run only while you are logged in");
            ui.hint("loginctl enable-linger");
        }
    }
}

async fn is_lingering_enabled() -> bool {
    let uid = rustix::process::geteuid().as_raw().to_string();
    let argv = ["loginctl", "show-user", "--property=Linger", "--value", &uid];
    process::run(&argv, &[], COMMAND_TIMEOUT).await.is_ok_and(|output| output.stdout.trim() == "yes")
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
        let changes = TimerChanges {
            task: TimerTask::Backup,
            name: "a".to_owned(),
            is_user_unit: false,
            files: vec![file("a.service", Some("[Service]")), file("a.timer", None)],
            commands: Vec::new(),
        };
        assert_eq!(changes.render_text(), "remove a.service\nthen:");
    }
}
