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
pub(super) struct Work {
    pub(super) task: TimerTask,
    /// The unit name without `.service` or `.timer`.
    pub(super) name: String,
    pub(super) of_user: bool,
    pub(super) files: Vec<UnitFile>,
    pub(super) commands: Vec<Vec<String>>,
}

pub(super) struct UnitFile {
    pub(super) path: PathBuf,
    pub(super) now: Option<String>,
    /// The new content, or `None` to remove the file.
    pub(super) wanted: Option<String>,
}

impl UnitFile {
    /// Refuses a unit that etcdops did not write, so that it is neither replaced nor deleted.
    pub(super) fn at(path: PathBuf, wanted: Option<String>) -> Result<Self, Failure> {
        if let Err(error) = ownership::claim(&path, Kind::TimerUnit)
            && path.symlink_metadata().is_ok()
        {
            return Err(Failure::refused(format!("cannot change the timer: {error}"))
                .cause("nothing was changed")
                .hint(format!("review the unit, then rename or delete it: cat {}", quote(&path.to_string_lossy()))));
        }
        let now = std::fs::read_to_string(&path).ok();
        Ok(Self { path, now, wanted })
    }

    fn fate(&self) -> &'static str {
        match (&self.now, &self.wanted) {
            (None, Some(_)) => "write",
            (Some(now), Some(wanted)) if now == wanted => "keep",
            (Some(_), Some(_)) => "change",
            (Some(_), None) => "remove",
            (None, None) => "none",
        }
    }
}

impl Work {
    pub(super) fn text(&self) -> String {
        let mut text = String::new();
        for file in &self.files {
            let path = file.path.display();
            match (file.fate(), &file.wanted) {
                ("keep", _) => text.push_str(&format!("{path} is up to date.\n\n")),
                (fate, Some(wanted)) => {
                    let body: Vec<String> =
                        wanted.lines().map(|line| format!("    {line}").trim_end().to_owned()).collect();
                    text.push_str(&format!("{fate} {path}:\n{}\n\n", body.join("\n")));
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

    pub(super) fn json(&self) -> serde_json::Value {
        let files = self
            .files
            .iter()
            .map(|file| json!({ "path": file.path.display().to_string(), "do": file.fate(), "content": file.wanted }));
        json!({
            "schema": format!("etcdops/{}-timer/v1", self.task.command()),
            "name": self.name,
            "files": files.collect::<Vec<_>>(),
            "commands": self.commands,
        })
    }

    /// New files exist before systemd reloads; old files are removed once their timer has stopped.
    pub(super) async fn carry_out(&self) -> Result<(), Failure> {
        let written =
            |error: files::FileError| Failure::of(Exit::Failed, &error).hint("run the same command again to continue");
        for file in &self.files {
            if let (Some(wanted), true) = (&file.wanted, matches!(file.fate(), "write" | "change")) {
                files::write_public(&file.path, wanted.as_bytes()).map_err(written)?;
            }
        }
        for (nth, command) in self.commands.iter().enumerate() {
            let argv: Vec<&str> = command.iter().map(String::as_str).collect();
            let failed = |reason: String| {
                Failure::new(Exit::Failed, format!("`{}` failed", join(command))).cause(reason).hint(if self.of_user {
                    "if you have no systemd user session, run: loginctl enable-linger"
                } else {
                    "run the same command again to continue"
                })
            };
            let ended = process::run(&argv, &[], COMMAND_TIMEOUT).await.map_err(|error| failed(error.to_string()))?;
            if ended.code != Some(0) {
                return Err(failed(ended.stderr.trim().to_owned()));
            }
            if nth == 0 {
                for file in self.files.iter().filter(|file| file.wanted.is_none() && file.now.is_some()) {
                    let deleted = ownership::delete(&file.path, Kind::TimerUnit);
                    deleted.map_err(|source| {
                        written(files::FileError::Io { action: "remove", path: file.path.clone(), source })
                    })?;
                }
            }
        }
        Ok(())
    }

    pub(super) async fn tell_installed(&self, context: &Context, every: Span, cluster: &str) {
        let ui = &context.ui;
        let done = match self.task {
            TimerTask::Backup => format!("{cluster} is backed up"),
            TimerTask::Rehearse => format!("A recovery of {cluster} is rehearsed"),
        };
        ui.info(&format!("{done} every {every} by {}.timer.", self.name));
        let user = if self.of_user { "--user " } else { "" };
        let service = quote(&format!("{}.service", self.name));
        ui.info(&format!("  run it now:  systemctl {user}start {service}"));
        ui.info(&format!("  view logs:   journalctl {user}-u {service}"));
        ui.info(&format!("  next run:    systemctl {user}list-timers {}", quote(&format!("{}.timer", self.name))));
        let asked = ["loginctl", "show-user", "--property=Linger", "--value"];
        let uid = rustix::process::geteuid().as_raw().to_string();
        let asked = [&asked[..], &[uid.as_str()]].concat();
        let lingers = async {
            let output = process::run(&asked, &[], COMMAND_TIMEOUT).await.ok()?;
            Some(output.stdout.trim() == "yes")
        };
        if self.of_user && lingers.await != Some(true) {
            ui.warn("your timers run only while you are logged in");
            ui.hint("loginctl enable-linger");
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_unit_that_etcdops_did_not_write_is_neither_replaced_nor_removed() {
        let directory = tempfile::tempdir().unwrap();
        let path = directory.path().join("etcdops-backup-prod.service");
        let fate =
            |wanted: Option<&str>| UnitFile::at(path.clone(), wanted.map(str::to_owned)).ok().map(|file| file.fate());
        assert_eq!(fate(Some("new")), Some("write"));
        std::fs::write(&path, "[Service]\nExecStart=/usr/local/bin/nightly-backup\n").unwrap();
        assert_eq!((fate(Some("new")), fate(None)), (None, None));
        std::fs::write(&path, "# Written by `etcdops backup --install-timer`.\n").unwrap();
        assert_eq!((fate(Some("new")), fate(None)), (Some("change"), Some("remove")));
    }
}
