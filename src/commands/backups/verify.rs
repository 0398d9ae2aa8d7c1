//! `etcdops backups verify`: reads backups again, and reports the result.

use serde_json::json;

use super::BackupCommands;
use crate::etcd_files::StoredBackup;
use crate::op::{CallError, Fault, LibraryOp, THIS_MACHINE};
use crate::session::{Exit, Failure, signals};
use crate::ui::{backups_view, text};

impl BackupCommands<'_> {
    pub(super) async fn verify(&self, names: &[String], all: bool, boot: bool) -> Result<Exit, Failure> {
        let found = self.shelf().await?;
        let chosen: Vec<&StoredBackup> = if all {
            found.backups.iter().collect()
        } else if names.is_empty() {
            vec![self.find(&found, None)?]
        } else {
            let chosen = names.iter().map(|name| self.find(&found, Some(name)));
            chosen.collect::<Result<_, _>>()?
        };
        let broken = found.broken.iter().filter(|_| all);
        let mut rows: Vec<(String, Option<CallError>)> = broken
            .map(|(name, why)| {
                let error = CallError::new(Fault::Garbage, "read the manifest", THIS_MACHINE, why);
                (name.clone(), Some(error))
            })
            .collect();
        if chosen.is_empty() && rows.is_empty() {
            return Err(self.no_backups());
        }
        for kept in chosen {
            let name = kept.manifest.name.clone();
            self.context.ui.status(Some(&format!("Verifying {name}")));
            let op = LibraryOp::Verify { name: name.clone(), boot, run: None };
            // Dropping the call also ends a temporary etcd and deletes its folder.
            let ended = tokio::select! {
                ended = self.perform(op) => Some(ended),
                () = signals::stop() => None,
            };
            self.context.ui.status(None);
            let Some(ended) = ended else {
                let what = format!("interrupted before {name} was verified");
                return Err(Failure::new(Exit::Declined, what));
            };
            rows.push((name, ended.err()));
        }
        self.report(&rows).await
    }

    async fn report(&self, rows: &[(String, Option<CallError>)]) -> Result<Exit, Failure> {
        let ui = &self.context.ui;
        let after = self.shelf().await?;
        let proved = rows.iter().filter(|(_, error)| error.is_none());
        let proved = proved.filter_map(|(name, _)| after.find(name));
        if ui.is_json() {
            let checked = rows.iter().filter_map(|(name, _)| after.find(name));
            ui.json(&json!({
                "schema": backups_view::LIST,
                "cluster": self.settings.cluster.name,
                "backups": checked.collect::<Vec<_>>(),
            }));
        } else {
            proved.for_each(|kept| ui.say(&backups_view::proved(kept)));
        }
        let failed = rows.iter().filter_map(|(name, error)| Some((name, error.as_ref()?)));
        // The result need not be stored: the library's disk may be full.
        let is_damaged = |(name, error): &(&String, &CallError)| {
            let on_record = after.find(name).is_none_or(|kept| kept.manifest.damage.is_some());
            on_record || error.fault == Fault::Garbage
        };
        let (damaged, unchecked): (Vec<_>, Vec<_>) = failed.partition(is_damaged);
        let (what, hint) = match (damaged.len(), unchecked.len()) {
            (0, 0) => return Ok(Exit::Done),
            (0, open) => (
                format!("cannot verify {}", text::count(open, "backup")),
                "no corruption was found. Fix the error above, then run: etcdops backups verify",
            ),
            (damaged, _) => {
                (format!("{} failed verification", text::count(damaged, "backup")), "take a new backup: etcdops backup")
            }
        };
        let causes = damaged.into_iter().chain(unchecked);
        let failure = causes
            .map(|(name, error)| format!("{name}: {}", error.message))
            .fold(Failure::new(Exit::Failed, what), Failure::cause);
        Err(failure.hint(hint))
    }
}
