//! `recover --from-copy`: backs up the database of one host, with its WAL applied if that is intact, and restores all
//! members from it.

use serde_json::json;

use super::chain::{Agreement, Restore, name_stopped_sources};
use super::disable_auth::describe_stopped;
use super::{RecoverArgs, Restorer, RunbookCall, survey};
use crate::backup_list::StoredBackup;
use crate::base::hint::Hint;
use crate::engine::plan::types::Plan;
use crate::etcd_files::Manifest;
use crate::op::data_dir::DataDirState;
use crate::procedures::recovery::assess::text::menu_hint;
use crate::procedures::recovery::assess::{Assessment, Loss, LossLimit, OtherLoss, ReplayBase, Restorable};
use crate::procedures::recovery::planner::Findings;
use crate::session::act::non_empty_parameters;
use crate::session::input::hosts::select_hosts;
use crate::session::last_known::remembered::read_last_known_state;
use crate::session::{Exit, Failure};

/// How the data of the host becomes a backup.
enum Capture {
    Database,
    /// For `--manual`, which has no commands for a replay. The restore applies the WAL in the archive.
    Archive,
    /// The data of `hosts` is read, and the WAL is replayed onto the database that `base` describes.
    Replay {
        hosts: Vec<String>,
        base: String,
        etcd_hosts: Vec<String>,
    },
}

impl Capture {
    fn of(host: &str, restorable: &Restorable, assessment: &Assessment<'_>, is_manual: bool) -> Self {
        if !restorable.replays_wal() {
            return Self::Database;
        }

        // Up to 3.4 an archive is a v2 backup, which is restored in another way.
        let has_v2_archive = restorable.data.version.is_some_and(|version| !version.v2_backup_keeps_ids());
        let can_etcd_apply_wal = restorable.base == ReplayBase::Own && restorable.data.wal_span.is_none();
        if is_manual && can_etcd_apply_wal && !has_v2_archive {
            return Self::Archive;
        }

        let mut hosts = vec![host.to_owned()];
        if let ReplayBase::Host(other) = &restorable.base
            && other != host
        {
            hosts.push(other.clone());
        }
        Self::Replay {
            hosts,
            base: restorable.describe_base(),
            etcd_hosts: assessment.list_etcd_hosts(&restorable.data),
        }
    }
}

/// The data directory that all members are restored from.
pub(super) struct ChosenDataDir {
    pub(super) host: String,
    pub(super) data_dir: DataDirState,
    capture: Capture,
    /// A backup below this revision loses more than `loss`.
    promised_revision: u64,
    /// The hosts of its voters.
    pub(super) members: Vec<String>,
    /// All hosts on which etcd could start, including those of learners.
    pub(super) with_data: Vec<String>,
    /// The hosts on which etcd runs.
    pub(super) running: Vec<String>,
    pub(super) loss: Loss,
}

pub(super) async fn run(restorer: &Restorer<'_>, args: &RecoverArgs, host: Option<&str>) -> Result<Exit, Failure> {
    let Restorer { context, settings, .. } = *restorer;
    context.ensure_key_for_new_backups(settings).await?;
    let chosen = ChosenDataDir::of(restorer, &survey::read_data_dirs(restorer).await?, host, &[])?;
    chosen.recover(Restore::new(restorer, args, &chosen.members)?).await
}

impl ChosenDataDir {
    /// Chooses the data directory on `host`, or else the newest. `shut_down`: the hosts on which this command has
    /// stopped etcd.
    pub(super) fn of(
        restorer: &Restorer<'_>,
        found: &Findings,
        host: Option<&str>,
        shut_down: &[String],
    ) -> Result<Self, Failure> {
        let selected = host.map(|host| select_hosts(restorer.settings, &[host.to_owned()])).transpose()?;
        let named = selected.as_ref().and_then(|hosts| hosts.first()).map(|host| host.name.as_str());
        let assessment = survey::assess(restorer, found, named);
        let data_dirs = assessment.data_dirs();

        let flushed = assessment.database_after_shutdown(shut_down);
        let chosen = match named {
            Some(host) => data_dirs.on(host).map(|data_dir| (host, data_dir)),
            None => flushed.or_else(|| assessment.data_dir_to_restore()),
        };
        let (host, on_disk) = chosen.ok_or_else(|| refuse_without_database(named))?;
        let mut restorable = assessment.restorable(on_disk).ok_or_else(|| refuse_without_database(named))?;
        if restorable.data.members.is_empty() {
            restorable.data.members = read_last_known_state(&restorer.settings.cluster.name).members;
            restorable.data.members.retain(|member| on_disk.voters.contains(&member.id));
        }
        let data_dir = &restorable.data;

        // Only the operator may choose between histories, which naming a host does.
        if named.is_none()
            && let Some(choice) = assessment.history_choice(host, data_dir, &restorer.options.dead)
        {
            return Err(Failure::refused(format!("cannot choose a database: {}", choice.saw))
                .cause("nothing was changed")
                .hint(choice.hint));
        }

        let has_all_writes_in_database = flushed.is_some_and(|(flushed_host, _)| flushed_host == host);
        let capture = if has_all_writes_in_database {
            Capture::Database
        } else {
            Capture::of(host, &restorable, &assessment, restorer.options.manual)
        };

        let loss = assessment.restore_loss(on_disk);
        let kept_revision = assessment.highest_revision_for(data_dir.cluster).saturating_sub(loss.revisions);

        let is_dead = |host: &str| restorer.options.dead.iter().any(|dead| dead == host);
        let live_hosts = |wanted: fn(&DataDirState) -> bool| -> Vec<String> {
            let hosts = data_dirs.hosts(|host, data_dir| wanted(data_dir) && !is_dead(host));
            hosts.into_iter().map(str::to_owned).collect()
        };
        Ok(Self {
            host: host.to_owned(),
            data_dir: data_dir.clone(),
            capture,
            promised_revision: if data_dir.wal_span.is_some() { kept_revision } else { 0 },
            members: data_dirs.voter_hosts(data_dir, &restorer.settings.cluster),
            with_data: live_hosts(|data_dir| data_dir.has_unit && (data_dir.has_data || data_dir.running)),
            running: live_hosts(|data_dir| data_dir.running),
            loss,
        })
    }

    /// Runs the backup and the restore.
    pub(super) async fn recover(&self, mut restore: Restore<'_>) -> Result<Exit, Failure> {
        restore.parameters.insert("copy_of".to_owned(), json!(self.host));
        if restore.is_left_out() {
            let lost =
                if self.loss.is_nothing() { String::new() } else { format!(" It loses {}.", self.loss.summary()) };
            let notice = format!("This run only takes a backup. The restore of all members has its own plan.{lost}");
            restore.begin(&self.backup_call(&notice), None).await?;
            return Ok(restore.name_rest(restore.command(None)));
        }

        let preview = self.preview(&restore).await?;
        let plan = restore.begin_with_preview(&self.backup_call(""), &preview).await?;
        if restore.args.act.is_dry_run() {
            return Ok(Exit::Done);
        }

        restore.keep_upload_route(&preview);
        self.finish(&restore, &plan, Agreement::ToPreview, preview.loss).await
    }

    pub(super) async fn preview(&self, restore: &Restore<'_>) -> Result<Box<Plan>, Failure> {
        restore.preview(self.forecast(restore.restorer)?).await
    }

    /// The backup that this data directory is expected to give.
    pub(super) fn forecast(&self, restorer: &Restorer<'_>) -> Result<StoredBackup, Failure> {
        let mut expected = restorer.backup_store()?.expected_database(&self.host, &self.data_dir);
        let content = &mut expected.manifest.content;
        content.revision = content.revision.max(self.promised_revision);
        Ok(expected)
    }

    /// The run that backs up this data directory.
    pub(super) fn backup_call(&self, notice: &str) -> RunbookCall {
        // A source that is started again could apply the writes of another history, or accept writes that the copy
        // lacks.
        let keep_stopped = ("keep_stopped", json!(true));

        let Capture::Replay { hosts, base, etcd_hosts } = &self.capture else {
            let runbook = if matches!(self.capture, Capture::Archive) { "backup-offline" } else { "backup-database" };
            let parameters =
                non_empty_parameters([("host", json!(self.host)), ("notice", json!(notice)), keep_stopped]);
            return RunbookCall { runbook, parameters };
        };

        let notice = format!("The WAL of {} is replayed onto {base}. {notice}", self.host);
        let parameters = non_empty_parameters([
            ("hosts", json!(hosts)),
            ("wal_of", json!(self.host)),
            ("etcd_hosts", json!(etcd_hosts)),
            ("notice", json!(notice.trim_end())),
            keep_stopped,
        ]);
        RunbookCall { runbook: "salvage", parameters }
    }

    /// Whether this backup has all the writes that the plan has promised.
    fn is_as_planned(&self, backup: &Manifest) -> bool {
        let is_unplanned_estimate =
            backup.has_estimated_writes() && !self.loss.other.iter().any(OtherLoss::is_estimated_replay);
        let has_promised_revision = backup.content.store_revision() >= self.promised_revision;
        !backup.lacks_writes() && !is_unplanned_estimate && has_promised_revision
    }

    /// Restores the backup that the run of `plan` has taken. If its WAL could not be replayed, the operator is asked
    /// again.
    pub(super) async fn finish(
        &self,
        restore: &Restore<'_>,
        plan: &Plan,
        agreement: Agreement,
        limit: LossLimit,
    ) -> Result<Exit, Failure> {
        let args = restore.args;
        let manifest = restore.backup_of(plan).await?.manifest;
        let name = &manifest.name;
        if let Some(reason) = manifest.replay_error() {
            restore.restorer.context.ui.warn(&format!("no etcd could apply the WAL of {}: {reason}", self.host));
        }

        let is_as_planned = self.is_as_planned(&manifest);
        if args.act.yes && !is_as_planned {
            let mut hint = Hint::when("to restore this backup anyway", restore.command(Some(name)));
            if manifest.replay_error().is_some() {
                hint = Hint::text("to keep every write, fix the error above and repeat this command").line(hint);
            }
            let failure = Failure::new(Exit::Stopped, format!("backup {name} may lack writes from the WAL"))
                .cause("--yes does not cover a loss that was not in the plan. The backup was taken, and no data was replaced.")
                .hint(hint);
            return Err(if args.disable_auth {
                failure.cause(describe_stopped())
            } else {
                name_stopped_sources(failure, plan)
            });
        }

        let done = if args.disable_auth { describe_stopped() } else { format!("backup {name} was taken") };
        let restored = restore.finish(name, agreement.unless(!is_as_planned), limit, &done).await;
        restored.map_err(|failure| name_stopped_sources(failure, plan))
    }
}

/// `named`: the host that the operator has named.
fn refuse_without_database(named: Option<&str>) -> Failure {
    let place = match named {
        Some(host) => format!("{host} does not have"),
        None => "no host has".to_owned(),
    };
    Failure::refused(format!("{place} an intact database; nothing was changed")).hint(menu_hint())
}
