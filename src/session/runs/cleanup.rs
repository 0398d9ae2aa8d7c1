//! Deletes the old data directories that runs left on hosts, or moves them to the backup store, after a confirmation.

use crate::base::duration::Span;
use crate::base::files::sanitize_file_name;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::format_count;
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::base::size::format_bytes;
use crate::cluster::host::Host;
use crate::connect::RealTransport;
use crate::engine::run::confirmation::{Question, QuestionKind};
use crate::observe::{Depth, observe};
use crate::op::host::old_data_dirs::{LeavingData, move_command};
use crate::op::{self, BackupStoreOp, BackupStoreResponse, CallError, NoProgress, ProgressSink};
use crate::procedures::maintenance::old_data_dirs::{
    CleanupDecision, Covers, ask, decide, find_put_back, is_for_put_back, list_moves, move_kept_data,
};
use crate::session::connection::calls::{
    build_host_call, call_backup_store, call_backup_store_with_progress, fetch_backup_list,
};
use crate::session::connection::misplaced;
use crate::session::input::confirm::confirm;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;
use crate::ui::can_prompt;
use crate::ui::transfer_progress::TransferProgress;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Long enough to read some pages of each data directory, and the digest of each file.
const QUERY_TIMEOUT: Span = Span(Duration::from_secs(300));

const DELETE_TIMEOUT: Span = Span(Duration::from_secs(600));

const MOVE_TIMEOUT: Span = Span::seconds(12 * 3600);

/// What happens to old data that may exist nowhere else.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UniqueData {
    Keep,
    /// It moves to the backup store.
    Move,
}

/// What happens if a host cannot be inspected.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum OnHostError {
    Warn,
    Ignore,
}

/// The cleanup of some hosts.
pub(crate) struct Cleanup<'a> {
    pub(crate) context: &'a Context,
    pub(crate) settings: &'a Settings,
    pub(crate) transport: &'a RealTransport,
    pub(crate) hosts: &'a [Host],
    pub(crate) unique_data: UniqueData,
}

/// Lists what an abandoned run left on the hosts, and offers to delete it. `yes` confirmed only the abandonment, so it
/// deletes nothing.
pub(crate) async fn offer_cleanup(
    context: &Context,
    settings: &Settings,
    transport: &RealTransport,
    run: &RunId,
    yes: bool,
) -> Result<(), Failure> {
    let hosts = &settings.cluster.hosts;
    if hosts.is_empty() {
        return Ok(());
    }

    let cleanup = Cleanup { context, settings, transport, hosts, unique_data: UniqueData::Keep };
    let mut decisions = cleanup.decide().await?;
    decisions.retain(|decision| decision.data_dir.run.as_deref() == Some(run.as_str()));

    let ui = &context.ui;
    for decision in &decisions {
        let host = &decision.host;
        let data_dir = &decision.data_dir;
        ui.warn(&format!("{host} still has {} ({}): {}", data_dir.path, format_bytes(data_dir.size), decision.reason));
    }

    let removable: Vec<&CleanupDecision> = decisions.iter().filter(|decision| decision.is_removable).collect();
    if removable.is_empty() {
        return Ok(());
    }

    if yes || !can_prompt() {
        let named: BTreeSet<&str> = removable.iter().map(|decision| decision.host.as_str()).collect();
        ui.hint(Hint::when("to delete data that is no longer needed", etcdops("clean").args(named)));
        return Ok(());
    }

    match cleanup.confirm_and_delete(&removable, false).await {
        Err(failure) if failure.exit == Exit::Declined => {
            ui.info("Nothing was removed.");
            Ok(())
        }
        result => result,
    }
}

/// Names the command that frees the disk space of the data that is kept.
pub(crate) fn suggest_move(context: &Context, decisions: &[CleanupDecision]) {
    let movable: Vec<&CleanupDecision> =
        decisions.iter().filter(|decision| !decision.is_removable && decision.data_dir.can_move()).collect();
    if movable.is_empty() {
        return;
    }

    let goal = format!("to move the kept data ({}) to the backup store", format_bytes(sum_sizes(&movable)));
    context.ui.hint(Hint::when(goal, move_command(movable.iter().map(|decision| decision.host.as_str()))));
}

impl Cleanup<'_> {
    /// Decides for each data directory on the hosts whether it can be removed.
    pub(crate) async fn decide(&self) -> Result<Vec<CleanupDecision>, Failure> {
        self.inspect_and_decide(OnHostError::Warn).await
    }

    /// Inspects all hosts of the cluster, because one may have entries that another lacks.
    async fn inspect_and_decide(&self, on_host_error: OnHostError) -> Result<Vec<CleanupDecision>, Failure> {
        let Self { context, settings, transport, hosts, unique_data } = *self;
        let cluster = &settings.cluster;
        let all: Vec<&Host> = cluster.hosts.iter().collect();
        let (mut found, observed, listed, services) = tokio::join!(
            ask(&all, transport, QUERY_TIMEOUT, true),
            observe(cluster, transport, settings.query_timeout(), Depth::Thorough),
            fetch_backup_list(transport, QUERY_TIMEOUT),
            misplaced::inspect_services(settings, &cluster.hosts, transport)
        );

        // If two names lead to one host, its only data directory would count as two.
        if let Some(found) = misplaced::filter_misplaced(settings, &cluster.hosts, &observed, &services).first() {
            return Err(misplaced::misplaced_error(&cluster.name, found));
        }

        let backup_list = listed.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
        for (host, state) in &found {
            if on_host_error == OnHostError::Warn
                && let Err(error) = state
            {
                context.ui.warn(&format!("cannot check {host}: {}", error.message));
            }
        }
        if found.iter().all(|(_, state)| state.is_err()) {
            return Err(Failure::new(Exit::Unknown, "cannot check any host for old data").hint(etcdops("config check")));
        }

        let mut covers = Covers::new(&observed, &backup_list);
        covers.read(&mut found, &backup_list, transport, QUERY_TIMEOUT).await;
        let mut decisions = decide(&found, covers, &observed, &backup_list);
        decisions.retain(|decision| hosts.iter().any(|host| host.name == decision.host));

        find_put_back(&mut decisions, &observed, transport, QUERY_TIMEOUT).await;
        if unique_data == UniqueData::Move {
            move_kept_data(&mut decisions);
        }
        Ok(decisions)
    }

    /// Prompts, checks again, and deletes. With `yes`, data directories that a recovery could use are kept, unless
    /// they move to the backup store.
    pub(crate) async fn confirm_and_delete(&self, removable: &[&CleanupDecision], yes: bool) -> Result<(), Failure> {
        let ui = &self.context.ui;
        let keeps_put_back = yes && self.unique_data == UniqueData::Keep;
        let (kept, removable): (Vec<&CleanupDecision>, Vec<&CleanupDecision>) =
            removable.iter().partition(|decision| keeps_put_back && is_for_put_back(decision, removable));

        for decision in kept.iter().chain(&removable).filter(|decision| decision.put_back) {
            let place = format!("{}:{}", decision.host, decision.data_dir.path);
            let consequence = match self.unique_data {
                UniqueData::Keep if yes => "--yes keeps it.",
                UniqueData::Keep => "Deleting it removes that option.",
                UniqueData::Move => "After the move, only a restore of its backup can use that data.",
            };
            ui.warn(&format!("`etcdops recover --put-back` could start etcd from {place}. {consequence}"));
        }
        if !kept.is_empty() {
            let command = move_command(kept.iter().map(|decision| decision.host.as_str()));
            ui.hint(Hint::when("to move it to the backup store", command));
        }
        if removable.is_empty() {
            ui.info("Nothing was removed.");
            return Ok(());
        }

        let (moved, deleted): (Vec<&CleanupDecision>, Vec<&CleanupDecision>) =
            removable.iter().partition(|decision| decision.needs_backup);
        self.check_store_space(&moved).await?;
        confirm(self.context, &self.build_question(&moved, &deleted), yes, "nothing was removed").await?;

        if !yes {
            // A member or a backup may have been lost while the prompt was open.
            let current = self.inspect_and_decide(OnHostError::Ignore).await?;
            if let Some(changed) = removable.iter().find(|decision| !is_still_removable(decision, &current)) {
                let place = format!("{}:{}", changed.host, changed.data_dir.path);
                return Err(Failure::refused(format!("cannot delete {place}: it is no longer safe to delete"))
                    .cause("nothing was removed")
                    .hint(Hint::when("to see why", etcdops("clean").arg("--plan"))));
            }
        }

        // The data that moves may be the only other copy of what is deleted.
        self.move_to_store(&moved).await?;
        self.delete_data_dirs(&deleted).await?;
        ui.info(&format!("Deleted {} ({}).", format_copy_count(&removable), format_bytes(sum_sizes(&removable))));
        Ok(())
    }

    fn build_question(&self, moved: &[&CleanupDecision], deleted: &[&CleanupDecision]) -> Question {
        let name = &self.settings.cluster.name;
        let describe = |copies| format!("{} ({})", format_copy_count(copies), format_bytes(sum_sizes(copies)));
        let text = match (moved, deleted) {
            ([], _) => format!("Permanently delete {} from the hosts of {name}?", describe(deleted)),
            (_, []) => format!("Move {} from the hosts of {name} to the backup store?", describe(moved)),
            _ => format!(
                "Move {} to the backup store, and permanently delete {} from the hosts of {name}?",
                describe(moved),
                describe(deleted)
            ),
        };

        let places = moved.iter().chain(deleted);
        let detail = places.map(|decision| format!("{}: {}", decision.host, decision.data_dir.path)).collect();
        Question { text, detail, kind: QuestionKind::Typed(name.clone()) }
    }

    async fn check_store_space(&self, moved: &[&CleanupDecision]) -> Result<(), Failure> {
        if moved.is_empty() {
            return Ok(());
        }

        let needed = sum_sizes(moved);
        match call_backup_store(self.transport, BackupStoreOp::FreeSpace, QUERY_TIMEOUT).await {
            Ok(BackupStoreResponse::FreeSpace(free)) if free < needed => Err(Failure::refused(format!(
                "cannot move the old data: the backup store has only {} free, {} needed",
                format_bytes(free),
                format_bytes(needed)
            ))
            .cause("nothing was removed")
            .hint(Hint::when("free disk space on this machine, or find backups to remove", etcdops("backups list")))),
            Ok(_) => Ok(()),
            Err(error) => Err(Failure::from_error(Exit::Refused, &error)),
        }
    }

    /// Data that cannot be moved does not hold up the rest.
    async fn move_to_store(&self, moved: &[&CleanupDecision]) -> Result<(), Failure> {
        let mut failures = Vec::new();
        for data in list_moves(moved) {
            if let Err(error) = self.move_data_dir(data).await {
                failures.push(error.to_string());
            }
        }

        if failures.is_empty() {
            return Ok(());
        }
        let failure = Failure::new(Exit::Failed, "failed to move some of the old data to the backup store")
            .hint(Hint::when("to see what is left", etcdops("clean").arg("--plan")));
        Err(failures.into_iter().fold(failure, Failure::cause))
    }

    async fn move_data_dir(&self, data: LeavingData) -> Result<(), CallError> {
        let ui = &self.context.ui;
        let place = format!("{}:{}", data.host, data.path);
        let name = format!("{}-old-data-{}", RunId::new(self.context.now()), sanitize_file_name(&data.host));

        let progress = TransferProgress::new(ui);
        progress.line(&format!("Moving {place}"));
        let op = BackupStoreOp::MoveOldData { data, name };
        let moved = call_backup_store_with_progress(self.transport, op, MOVE_TIMEOUT, &progress).await;
        ui.set_status(None);

        if let BackupStoreResponse::Found(Some(backup)) = moved? {
            ui.info(&format!("Moved {place} to backup {}.", backup.manifest.name));
            if let Some(warning) = backup.manifest.damage_warning() {
                ui.warn(&warning);
            }
        }
        Ok(())
    }

    async fn delete_data_dirs(&self, deleted: &[&CleanupDecision]) -> Result<(), Failure> {
        let mut paths_by_host: BTreeMap<&str, Vec<String>> = BTreeMap::new();
        for decision in deleted {
            paths_by_host.entry(&decision.host).or_default().push(decision.data_dir.path.clone());
        }
        let removals = paths_by_host.into_iter().map(async |(host, paths)| {
            let call = build_host_call(host, op::RemoveOldDataDirs { paths }, DELETE_TIMEOUT);
            self.transport.perform(&call, &NoProgress).await
        });

        let failures: Vec<String> =
            join_all(removals).await.into_iter().filter_map(|result| Some(result.err()?.to_string())).collect();
        if failures.is_empty() {
            return Ok(());
        }
        let failure = Failure::new(Exit::Failed, "failed to delete some of the old data")
            .hint(Hint::when("to see what is left", etcdops("clean").arg("--plan")));
        Err(failures.into_iter().fold(failure, Failure::cause))
    }
}

/// Whether a second inspection still allows the deletion that the operator has confirmed.
fn is_still_removable(confirmed: &CleanupDecision, current: &[CleanupDecision]) -> bool {
    current.iter().any(|now| {
        let is_same_dir = now.host == confirmed.host && now.data_dir.path == confirmed.data_dir.path;
        let newly_needs_backup = now.needs_backup && !confirmed.needs_backup;
        is_same_dir && now.is_removable && !newly_needs_backup
    })
}

fn sum_sizes(decisions: &[&CleanupDecision]) -> u64 {
    decisions.iter().map(|decision| decision.data_dir.size).sum()
}

fn format_copy_count(decisions: &[&CleanupDecision]) -> String {
    format_count(decisions.len() as u64, "old copy", "old copies")
}
