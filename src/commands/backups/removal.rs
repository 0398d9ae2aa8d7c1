//! `etcdops backups prune` and `remove`: backups go by the inventory's rules, or by name.

use jiff::Timestamp;

use super::BackupCommands;
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::clock::rfc3339;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::{MAX_LISTED, abbreviate};
use crate::base::ownership::{self, Kind};
use crate::base::quote::quote;
use crate::engine::run::confirmation::{Question, QuestionKind};
use crate::etcd_files::Manifest;
use crate::op::BackupStoreOp;
use crate::procedures::backup::retention;
use crate::session::backups::unknown_backup_error;
use crate::session::input::confirm::{confirm, confirm_yes_no};
use crate::session::{Exit, Failure};
use crate::ui::{backups_view, text};

/// The message after a refusal.
const UNDONE: &str = "nothing was removed";

impl BackupCommands<'_> {
    pub(super) async fn prune(&self, plan: bool, yes: bool) -> Result<Exit, Failure> {
        let found = self.list_backups().await?;
        let keep = &self.settings.cluster.backups.keep;
        let fates = retention::decide(&found.backups, keep, self.context.now());
        let leaving: Vec<String> = fates.iter().filter(|fate| !fate.keep).map(|fate| fate.name.clone()).collect();
        let ui = &self.context.ui;
        if ui.is_json() {
            ui.json(&backups_view::build_prune_document(&self.settings.cluster, &fates));
        } else if fates.is_empty() {
            ui.info("No backups to prune.");
        } else {
            let max_alike = if ui.options.verbose > 0 { usize::MAX } else { MAX_LISTED };
            ui.data(&backups_view::build_prune_table(&fates, max_alike).render(ui.paint(), ui.screen.stdout_columns));
        }
        if plan || leaving.is_empty() {
            return Ok(Exit::Done);
        }
        let question = format!("Permanently delete {}?", text::count(leaving.len(), "backup"));
        confirm_yes_no(self.context, question, abbreviate(&leaving), yes, UNDONE).await?;
        self.delete(leaving).await
    }

    /// Asks separately for each backup that a recovery would take first.
    pub(super) async fn remove(&self, names: &[String], yes: bool) -> Result<Exit, Failure> {
        let found = self.list_backups().await?;
        let mut leaving: Vec<String> = Vec::new();
        for name in names {
            if found.find(name).is_none() && !found.broken.iter().any(|(broken, _)| broken == name) {
                return Err(unknown_backup_error(&self.settings.cluster.name, name));
            }
            self.check_ownership(name)?;
            if let Some(run) = self.transport.backup_store().and_then(|store| store.pinned_by(name)) {
                return Err(Failure::refused(format!("cannot remove {name}: unfinished run {run} needs it"))
                    .cause(UNDONE)
                    .hint(
                        Hint::when("finish the run", etcdops("resume").arg(&run))
                            .or(Hint::when("abandon it", etcdops("runs abandon").arg(&run))),
                    ));
            }
            if !leaving.contains(name) {
                leaving.push(name.clone());
            }
        }
        for question in questions(&self.settings.cluster.name, &found, &leaving, self.context.now()) {
            confirm(self.context, &question, yes, UNDONE).await?;
        }
        self.delete(leaving).await
    }

    /// Refuses a directory whose `manifest.json` is not a manifest of etcdops.
    fn check_ownership(&self, name: &str) -> Result<(), Failure> {
        let Some(store) = self.settings.cluster.backup_store_dir() else { return Ok(()) };
        let directory = store.join(name);
        ownership::claim(&directory, Kind::Backup).map(drop).map_err(|error| {
            let path = quote(&directory.to_string_lossy());
            Failure::refused(format!("cannot remove {name}: {error}"))
                .cause(UNDONE)
                .hint(Hint::text(format!("check its contents, then delete it yourself: rm -r {path}")))
        })
    }

    async fn delete(&self, names: Vec<String>) -> Result<Exit, Failure> {
        let count = text::count(names.len(), "backup");
        self.perform(BackupStoreOp::Remove { names })
            .await
            .map_err(|error| Failure::from_error(Exit::Failed, &error))?;
        self.context.ui.info(&format!("Deleted {count}."));
        Ok(Exit::Done)
    }
}

fn questions(cluster: &str, backup_list: &BackupList, leaving: &[String], now: Timestamp) -> Vec<Question> {
    let described = |name: &String| match backup_list.find(name) {
        Some(StoredBackup { manifest, .. }) => {
            format!("{name}: taken {}, revision {}", rfc3339(manifest.taken), manifest.content.revision)
        }
        None => format!("{name}: unreadable manifest"),
    };
    let mut questions = vec![Question {
        text: format!("Permanently delete {} of {cluster}?", text::count(leaving.len(), "backup")),
        detail: abbreviate(&leaving.iter().map(described).collect::<Vec<_>>()),
        kind: QuestionKind::Typed(cluster.to_owned()),
    }];

    for backup in leaving.iter().filter_map(|name| backup_list.find(name)) {
        if !is_newest(backup_list, backup, now) {
            continue;
        }

        let manifest = &backup.manifest;
        let text = match manifest.source.cluster_id {
            Some(id) => format!("{} is the newest verified backup of cluster {id}. Delete it anyway?", manifest.name),
            None => format!("{} is the newest verified backup without a cluster ID. Delete it anyway?", manifest.name),
        };
        questions.push(Question { text, detail: Vec::new(), kind: QuestionKind::Typed(manifest.name.clone()) });
    }
    questions
}

/// The newest of its cluster's verified ones, or of those that a recovery chooses automatically: not one that is dated after `now`.
fn is_newest(backup_list: &BackupList, backup: &StoredBackup, now: Timestamp) -> bool {
    let cluster = backup.manifest.source.cluster_id;
    let newest = |fits: fn(&Manifest) -> bool| {
        let good = |other: &Manifest| other.source.cluster_id == cluster && other.is_good() && fits(other);
        let good = || backup_list.regular().filter(|other| good(&other.manifest));
        let dated = good().find(|other| !other.manifest.is_dated_in_future(now));
        dated.or_else(|| good().next())
    };
    [newest(|_| true), newest(Manifest::is_restorable), backup_list.default_for_restore(cluster, now)]
        .contains(&Some(backup))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::backup_list::samples::sample;
    use crate::cluster::member::Id;

    #[test]
    fn each_clusters_newest_verified_backup_needs_its_own_confirmation() {
        let at = |second| Timestamp::from_second(second).unwrap();
        let mut damaged = sample("damaged", at(9));
        damaged.manifest.damage = Some("page 3".to_owned());
        let mut past = sample("past", at(2));
        past.manifest.source.cluster_id = Some(Id(0x2b));
        let backup_list = BackupList {
            backups: vec![sample("ahead", at(9999)), damaged, sample("new", at(8)), sample("old", at(7)), past],
            broken: vec![("torn".to_owned(), "no manifest".to_owned())],
        };
        let typed = |names: &[&str]| -> Vec<String> {
            let names: Vec<String> = names.iter().map(|name| (*name).to_owned()).collect();
            let asked = questions("tools", &backup_list, &names, at(10)).into_iter();
            asked
                .map(|question| match question.kind {
                    QuestionKind::Typed(word) | QuestionKind::TypedPlan(word) => word,
                    QuestionKind::YesNo | QuestionKind::Plan => String::new(),
                })
                .collect()
        };
        assert_eq!(typed(&["ahead", "old", "damaged", "torn"]), ["tools"]);
        assert_eq!(typed(&["new", "old", "past"]), ["tools", "new", "past"]);
    }
}
