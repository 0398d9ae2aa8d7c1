//! `etcdops backups sync` and `fetch`, and the off-site section of `list`.

use std::collections::BTreeSet;

use super::BackupCommands;
use crate::backup_list::off_site::{Deletions, OffSiteCopies};
use crate::backup_list::{BackupList, StoredBackup};
use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::{abbreviate, format_count};
use crate::op::{BackupStoreOp, BackupStoreResponse, CallError};
use crate::procedures::backup::off_site_choice::add_copies;
use crate::procedures::backup::off_site_retention::{due, list_longer_chains};
use crate::procedures::backup::store::BackupStore;
use crate::session::backups::other_stores;
use crate::session::connection::calls::call_backup_store_with_progress;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::{Exit, Failure};
use crate::ui::transfer_progress::TransferProgress;
use crate::ui::{backups_view, text};

/// Transfers end when they make no progress, not after this time.
const LONGEST: Span = Span::seconds(7 * 86_400);
/// The number of unusable copies that a list names. The others are counted.
const NAMED_UNUSABLE: usize = 3;

impl BackupCommands<'_> {
    /// What every place has; nothing is asked if the inventory names none.
    pub(super) async fn copies(&self) -> Result<Vec<OffSiteCopies>, Failure> {
        if self.settings.cluster.backups.copies.is_empty() {
            return Ok(Vec::new());
        }
        self.context.ui.set_status(Some("Listing off-site copies"));
        let response = self.watched(BackupStoreOp::OffSiteCopies, self.settings.query_timeout()).await;
        match response.map_err(|error| Failure::from_error(Exit::Refused, &error))? {
            BackupStoreResponse::OffSiteCopies(copies) => Ok(copies),
            _ => Ok(Vec::new()),
        }
    }

    /// Below the backup store's table: the number of copies at each place, and the backups that exist only there.
    pub(super) fn show_copies(&self, backup_list: &BackupList, copies: &[OffSiteCopies]) {
        let ui = &self.context.ui;
        let local: BTreeSet<&String> = backup_list.backups.iter().map(|backup| &backup.manifest.name).collect();
        for place in copies {
            let there = match &place.found {
                Ok(there) => there,
                Err(reason) => {
                    ui.warn(&format!("cannot list the off-site copies in {}: {reason}", place.to));
                    ui.hint(etcdops("config check"));
                    continue;
                }
            };

            let is_here = |backup: &&StoredBackup| local.contains(&backup.manifest.name);
            let (here, only): (Vec<&StoredBackup>, Vec<&StoredBackup>) = there.backups.iter().partition(is_here);
            if !backup_list.backups.is_empty() {
                let of = text::count(backup_list.regular().count(), "backup");
                ui.data(&format!("\n{} has copies of {} of {of}.", place.to, here.len()));
            }
            if !only.is_empty() {
                let table = backups_view::render_table(ui, only, self.context.now());
                ui.data(&format!("\nOnly in {}:\n{table}", place.to));
                ui.hint(Hint::when("to download one", etcdops("backups fetch").placeholder("BACKUP")));
            }
            for (name, reason) in &there.broken {
                ui.warn(&format!("cannot use off-site copy {name}: {reason}"));
            }
            for copy in place.unusable.iter().take(NAMED_UNUSABLE) {
                ui.warn(&format!("cannot use off-site copy {}: {}", copy.name, copy.why));
            }
            if place.unusable.len() > NAMED_UNUSABLE {
                let count = format_count((place.unusable.len() - NAMED_UNUSABLE) as u64, "older copy", "older copies");
                ui.warn(&format!("cannot use {count} in {} either", place.to));
                ui.hint(Hint::when("to list them", etcdops("backups list").args(["-o", "json"])));
            }
        }
    }

    /// Shows what will be sent and removed; asks only if something is removed.
    pub(super) async fn sync(&self, plan: bool, yes: bool) -> Result<Exit, Failure> {
        let backups = &self.settings.cluster.backups;
        if backups.copies.is_empty() {
            return Err(self.no_places());
        }

        let backup_list = self.list_backups().await?;
        let copies = self.copies().await?;
        let ui = &self.context.ui;

        let mut pending = 0;
        let mut leaving = Vec::new();
        let mut only = Deletions::new();
        for (place, found) in backups.copies.iter().zip(&copies) {
            let Ok(there) = &found.found else { continue };
            let rules = place.retention_rules(&backups.keep);
            let due = due(&backup_list.backups, &there.backups, &found.unusable, rules, self.context.now());
            let deletions = due.deletions(&found.abandoned);
            let chains = list_longer_chains(&backup_list.backups, &there.backups);
            pending += due.send.len() + chains.len() + deletions.len();

            self.show_changes(due.send.iter().map(|name| format!("upload {name} to {}", place.to)).collect());
            self.show_changes(
                chains.iter().map(|name| format!("upload the changes of {name} to {}", place.to)).collect(),
            );
            for (names, reason) in [(&due.remove, "no rule keeps it"), (&found.abandoned, "its upload was interrupted")]
            {
                let deleted = names.iter().filter(|name| !due.send.contains(name));
                self.show_changes(deleted.map(|name| format!("delete {name} from {}: {reason}", place.to)).collect());
            }

            leaving.extend(deletions.iter().map(|name| format!("{}/{name}", place.to)));
            only.insert(place.to.clone(), deletions);
        }

        let unknown = copies.iter().find_map(|place| Some((&place.to, place.found.as_ref().err()?)));
        if plan {
            if let Some((to, reason)) = unknown {
                return Err(Failure::refused(format!("cannot list the off-site copies in {to}: {reason}"))
                    .hint(etcdops("config check")));
            }
            if pending == 0 {
                ui.info("All off-site copies are up to date.");
            }
            return Ok(Exit::Done);
        }

        if !leaving.is_empty() {
            let question = format!(
                "Permanently delete {}?",
                format_count(leaving.len() as u64, "off-site copy", "off-site copies")
            );
            confirm_yes_no(self.context, question, abbreviate(&leaving), yes, "nothing was copied or removed").await?;
        }

        self.watched(BackupStoreOp::SyncOffSite { only: Some(only) }, LONGEST).await.map_err(|error| {
            Failure::from_error(Exit::Failed, &error)
                .cause("Completed uploads are kept. The next backup or sync uploads the rest.")
                .hint(etcdops("config check"))
        })?;
        ui.info("All off-site copies are up to date.");
        Ok(Exit::Done)
    }

    /// Prints the first lines, or all of them with `-v`.
    fn show_changes(&self, lines: Vec<String>) {
        let ui = &self.context.ui;
        let shown = if ui.options.verbose > 0 { lines } else { abbreviate(&lines) };
        for line in shown {
            ui.info(&line);
        }
    }

    /// Downloads the backup with this name, or else the newest off-site copy.
    pub(super) async fn fetch(&self, name: Option<&str>) -> Result<Exit, Failure> {
        if self.settings.cluster.backups.copies.is_empty() {
            return Err(self.no_places());
        }
        if name.is_none() {
            other_stores::warn_of_newer_backup(self.context, &self.settings).await;
        }

        let name = match self.find_by_full_name(name).await? {
            Some(name) => name,
            None => self.find_in_listing(name).await?,
        };
        let response = self.watched(BackupStoreOp::Download { name }, LONGEST).await;
        let response = response.map_err(|error| {
            Failure::from_error(Exit::Refused, &error).cause("The local backup store is unchanged.")
        })?;
        if let BackupStoreResponse::Found(Some(backup)) = response {
            self.context.ui.info(&format!("Fetched {} to {} (SHA-256 verified).", backup.manifest.name, backup.path));
        }
        Ok(Exit::Done)
    }

    /// Needs no listing, which takes long in a large bucket.
    async fn find_by_full_name(&self, name: Option<&str>) -> Result<Option<String>, Failure> {
        let (Some(name), Some(store)) = (name, BackupStore::for_cluster(&self.settings.cluster)) else {
            return Ok(None);
        };
        let copy = Box::pin(store.find_copy(name, self.settings.query_timeout().0)).await.map_err(|error| {
            Failure::from_error(Exit::Refused, &error).cause("The local backup store is unchanged.")
        })?;

        let Some(copy) = copy else { return Ok(None) };
        if let Some(warning) = copy.manifest.describe_suspicion() {
            self.context.ui.warn(&warning);
        }
        Ok(Some(copy.manifest.name))
    }

    /// The copy whose name begins with `prefix`, or else the newest.
    async fn find_in_listing(&self, prefix: Option<&str>) -> Result<String, Failure> {
        let mut all = BackupList::default();
        let gaps = add_copies(&mut all, self.copies().await?);
        if all.backups.is_empty() {
            let reason = gaps.describe_doubt(None).unwrap_or_else(|| "no off-site copies found".to_owned());
            return Err(Failure::refused(reason).hint(etcdops("config check")));
        }

        for error in &gaps.listing_errors {
            self.context.ui.warn(error);
        }
        let copy = self.find(&all, prefix)?;
        if let (None, Some(warning)) = (prefix, gaps.describe_newer_copy(Some(copy))) {
            self.context.ui.warn(&warning);
        }
        Ok(copy.manifest.name.clone())
    }

    fn no_places(&self) -> Failure {
        let hint = Hint::repair("add this to the cluster in the inventory:")
            .line("backups: {encrypt: {to: age1…}, copies: s3://BUCKET/PREFIX}");
        Failure::usage(format!("no off-site storage is configured for cluster {}", self.settings.cluster.name))
            .hint(hint)
    }

    /// An operation whose progress is shown.
    async fn watched(&self, op: BackupStoreOp, timeout: Span) -> Result<BackupStoreResponse, CallError> {
        let ui = &self.context.ui;
        let response = call_backup_store_with_progress(&self.transport, op, timeout, &TransferProgress::new(ui)).await;
        ui.set_status(None);
        response
    }
}
