//! The problems with backups that `health` reports.

use std::time::Duration;

use tokio::task::JoinHandle;

use crate::backup_list::follower::{FollowerRecord, RestorePoint};
use crate::backup_list::off_site::OffSiteRecord;
use crate::backup_list::{BackupList, Lineage};
use crate::base::clock;
use crate::base::duration::Span;
use crate::base::files::free_space;
use crate::base::hint::etcdops;
use crate::cluster::inventory::Origin;
use crate::cluster::observed::{Authentication, Observed};
use crate::findings::login::login_hint;
use crate::findings::problem::{Code, Problem, warning};
use crate::observe::Evidence;
use crate::op::CallError;
use crate::procedures::backup::access::{BackupHistory, find_denial};
use crate::procedures::backup::follower_problems::{find_lag, find_mismatches};
use crate::procedures::backup::space::StoreUsage;
use crate::procedures::backup::store::BackupStore;
use crate::procedures::backup::{off_site_problems, problems, store};
use crate::procedures::health::verdict::Health;
use crate::session::Context;
use crate::session::last_known::remembered::read_last_known_state;
use crate::session::settings::Settings;
use crate::transport::Transport;

/// Short, because it comes after the examination, in which the member has just responded.
const ACCESS_TIMEOUT: Span = Span::seconds(2);

struct StoreContents {
    found: BackupList,
    sent: OffSiteRecord,
    follower: Option<FollowerRecord>,
    read_at: jiff::Timestamp,
    free_bytes: Option<u64>,
}

fn read_contents(backup_store: &BackupStore) -> Result<StoreContents, CallError> {
    let dir = backup_store.directory();
    // Some file servers list files but do not report their free space, which is no fault of the store.
    let free_bytes = free_space(dir).ok();
    // The record comes first, so that the chains go at least as far as it says.
    let read_at = clock::now();
    let follower = store::read_follower_record(dir);
    Ok(StoreContents { found: backup_store.list_protected()?, sent: store::sent(dir), follower, read_at, free_bytes })
}

/// The backup store, read in parallel: it may be on a file server that never responds.
#[derive(Default)]
pub(super) struct BackupStoreReading {
    reading: Option<JoinHandle<Result<StoreContents, CallError>>>,
    /// It did not respond in time before, and is no longer waited for.
    late: bool,
    /// What it has; nothing if there is no backup store. `None`: not known.
    pub(super) found: Option<BackupList>,
    /// When its newest verified backup of the cluster was taken.
    pub(super) newest: Option<jiff::Timestamp>,
    pub(super) restore_point: Option<RestorePoint>,
}

impl BackupStoreReading {
    pub(super) fn query(&mut self, settings: &Settings) {
        let by_default = settings.origins.of("backups.store") == Origin::Default;
        if let (None, Some(backup_store)) = (&self.reading, BackupStore::for_cluster(&settings.cluster)) {
            // The records next to this directory are read in any case. Starting a thread takes longer than finding out
            // that the directory does not exist.
            if by_default && !backup_store.directory().exists() {
                return;
            }
            self.reading = Some(tokio::task::spawn_blocking(move || read_contents(&backup_store)));
        }
    }

    /// None if the inventory names no place for backups and there are none: they may be kept elsewhere.
    pub(super) async fn problems(
        &mut self,
        context: &Context,
        settings: &Settings,
        observed: &Observed,
        remaining: Duration,
    ) -> Vec<Problem> {
        let (Some(reading), Some(dir)) = (&mut self.reading, settings.cluster.backup_store_dir()) else {
            self.found = Some(BackupList::default());
            return Vec::new();
        };

        let timeout = if self.late { Duration::ZERO } else { remaining };
        let response = tokio::time::timeout(timeout, reading).await;
        self.late = response.is_err();

        let Ok(response) = response else {
            return vec![warning(
                Code::BackupStoreUnavailable,
                format!("The backup store {} does not respond.", dir.display()),
                store::CHECK_FILE_SERVER,
            )];
        };

        self.reading = None;
        let by_default = settings.origins.of("backups.store") == Origin::Default;
        self.found = None;
        match response {
            Ok(Ok(StoreContents { found, sent, follower, read_at, free_bytes })) => {
                let mut problems = Vec::new();
                if !by_default || found.regular().next().is_some() {
                    let known = observed.merge_with_last_known(&read_last_known_state(&settings.cluster.name));
                    let lineage = Lineage::of(&found, &settings.cluster, &known);
                    self.newest =
                        found.newest_for_monitoring(&lineage, context.now()).map(|backup| backup.manifest.taken);
                    problems = problems::problems(&found, &lineage, context.now());
                    let cluster = &settings.cluster;
                    problems.extend(problems::find_missing_files(&found, &lineage, cluster, observed, context.now()));
                    let places = &settings.cluster.backups.copies;
                    problems.extend(off_site_problems::problems(places, &sent, context.now()));
                    if let Some(free_bytes) = free_bytes {
                        let settings = &settings.cluster.backups;
                        let usage = StoreUsage { settings, store: &found, free_bytes, now: context.now() };
                        problems.extend(usage.find_problem(observed));
                    }
                }

                let follower = follower.filter(|record| !record.is_ended);
                self.restore_point = follower.as_ref().and_then(|record| record.find_restore_point(&found));
                // Without quorum there are no writes to store.
                if let Some(record) = follower.filter(|_| observed.quorum_verified) {
                    problems.extend(find_lag(&record, &found, &settings.cluster.backups.copies, read_at));
                }
                problems.extend(find_mismatches(&found));

                self.found = Some(found);
                problems
            }
            Ok(Err(error)) => vec![warning(Code::BackupStoreUnavailable, error.to_string(), etcdops("backups list"))],
            Err(broken) => std::panic::resume_unwind(broken.into_panic()),
        }
    }
}

/// Reports credentials that cannot take snapshots, and gives their repair to the problems that they cause.
pub(super) async fn check_access(
    settings: &Settings,
    transport: &dyn Transport,
    evidence: &Evidence,
    health: &mut Health,
    stored: Option<&BackupList>,
) {
    let observed = &evidence.observed;
    let history = stored.map_or(BackupHistory::Empty, BackupHistory::of);
    let is_authenticated = observed.authentication != Some(Authentication::Disabled);
    let may_stop_backups = match history {
        _ if settings.overrides_etcd_user() || !is_authenticated => false,
        // An unknown user cannot read either.
        BackupHistory::Empty => observed.read_revision.is_none(),
        BackupHistory::BeforeAuthentication => true,
        BackupHistory::Authenticated => false,
    };
    let has_login_advice = health.has(Code::AuthenticationFailed);
    if !observed.quorum_verified || evidence.login_failure.is_some() || !may_stop_backups && !has_login_advice {
        return;
    }

    let cluster = &settings.cluster;
    let Some(denial) = find_denial(cluster, observed, transport, ACCESS_TIMEOUT).await else { return };
    if denial.has_user() {
        for problem in health.problems_mut().filter(|problem| problem.hint == login_hint()) {
            problem.hint = denial.suggest_repair(cluster);
        }
    }
    if may_stop_backups && denial.stops_backups(history) {
        health.add_first(denial.to_problem(cluster));
    }
}
