//! The options that restore a backup.

use jiff::Timestamp;

use super::states::{Service, Situation};
use super::{Choice, Findings, Obstacle, Planner};
use crate::backup_list::{BackupList, Lineage};
use crate::base::hint::etcdops;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::member_lookup::list_hosts_to_restore;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::Replayed;
use crate::etcd_files::v2_export::V2Summary;
use crate::observe::lookups::sample_backup;
use crate::op::{DataDirState, Fault};
use crate::procedures::recovery::assess::text::{dead_args, list};
use crate::procedures::recovery::assess::{
    Assessment, BackupCandidate, BackupRevision, BackupStanding, DataDirs, LaterWrites, RestoredBackup,
};
use crate::procedures::recovery::checks::strangers::UnmanagedVoters;
use crate::procedures::recovery::method::Method;
use crate::procedures::recovery::source::RestoreSource;
use crate::transport::Transport;

/// A verified backup, as far as it matters here.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BackupFound {
    pub name: String,
    pub taken: Timestamp,
    /// The formatted age of the backup.
    pub age: String,
    pub revision: BackupRevision,
    /// Set if it ends with a write that the follower has stored.
    pub replayed: Option<Replayed>,
    /// It restores data of the v2 API from a data directory.
    pub v2: bool,
    /// The v2 keys of a snapshot.
    pub v2_keys: Option<V2Summary>,
    /// The v2 API had keys, or may have had some, but they could not be saved.
    pub misses_v2_keys: bool,
    /// Why it may be another cluster's.
    pub doubt: Option<String>,
    /// Why only the operator can choose it.
    pub passed_over: Option<&'static str>,
    pub later: LaterWrites,
    /// A warning, if it has far fewer keys than the backup before it.
    pub fell: Option<String>,
    /// What is missing compared with the data directory from which it was extracted.
    pub lacks: Option<String>,
    /// The members that it contains.
    pub members: Vec<Member>,
    /// For the comparison with data directories.
    pub data: DataDirState,
}

impl BackupFound {
    /// The backups to choose from: see [`BackupCandidate::all`].
    pub fn of(backup_list: &BackupList, cluster: &ClusterConfig, known: &LastKnownState, now: Timestamp) -> Vec<Self> {
        let lineage = Lineage::of(backup_list, cluster, known);

        let mut found = Vec::new();
        for candidate in BackupCandidate::all(backup_list, cluster, known, now) {
            let backup = candidate.kept;
            let revision = candidate.revision();
            found.push(Self {
                name: backup.manifest.name.clone(),
                taken: backup.manifest.taken,
                age: backup.manifest.format_age(now),
                revision,
                replayed: backup.last_stored_write(),
                v2: backup.manifest.is_v2_backup(),
                v2_keys: backup.manifest.content.v2_keys,
                misses_v2_keys: backup.manifest.source.v2_error.is_some(),
                doubt: candidate.doubt,
                passed_over: candidate.passed_over,
                later: LaterWrites::of(&backup.manifest, backup_list, &lineage, now),
                fell: backup_list.key_loss_warning(backup),
                lacks: backup.manifest.describe_shortcomings(),
                members: backup.manifest.content.members.clone(),
                data: DataDirState::from_backup(&backup.manifest, Vec::new()),
            });
        }
        found
    }

    fn has_keys(&self) -> bool {
        self.v2 || self.v2_keys.is_some() || self.revision.revision > 1
    }

    /// Whether a restore makes a member on this host by default, as its runbook decides that. If the former hosts are
    /// dead or unknown, any other one may get a member. `last`: the last known members.
    fn returns_to(&self, host: &str, cluster: &ClusterConfig, last: &[Member], dead: &[String]) -> bool {
        // Data of the v2 API returns to the hosts that the backup names, if it names any.
        let last: &[Member] = if self.v2 && !self.members.is_empty() { &[] } else { last };
        let mut hosts = list_hosts_to_restore(cluster, last, &self.members);
        hosts.retain(|host| !dead.iter().any(|dead| dead == host));
        hosts.is_empty() || hosts.contains(&host)
    }

    /// The option that restores this backup without these hosts.
    fn choice(&self, dead: &[String]) -> Choice {
        let kind = if self.v2 { "v2 backup" } else { "backup" };
        let skipped = if self.passed_over.is_some() { "skipped " } else { "" };
        let label = match self.replayed {
            Some(_) => format!("Restore the {skipped}{kind} up to {}", self.taken.strftime("%b %d %H:%M:%S UTC")),
            None => format!("Restore the {skipped}{kind} from {}", self.taken.strftime("%b %d %H:%M UTC")),
        };

        let mut what = format!("Restore backup {} from {}", self.name, self.taken.strftime("%Y-%m-%d %H:%M UTC"));
        if self.v2 || self.v2_keys.is_some() {
            what.push_str(", with data of the v2 API");
        }
        if !dead.is_empty() {
            what.push_str(&format!(", without {} (unreachable)", list(dead)));
        }

        let command = etcdops("recover").args(["--from-backup", &self.name]).args(dead_args(dead));
        let choice = Choice {
            dead: dead.to_vec(),
            v2: self.v2,
            what,
            ..Choice::new(Method::Backup(RestoreSource::Named(self.name.clone())), label, command)
        };
        choice.with_detail(self.passed_over.map(|reason| format!("By default, {} is skipped ({reason}).", self.name)))
    }
}

impl<'a> Planner<'a> {
    pub(super) fn find_backup(self, method: &Method) -> Option<&'a BackupFound> {
        self.backups.iter().find(|backup| matches!(method, Method::Backup(_)) && method.source() == Some(&backup.name))
    }

    /// `has_data`: a recovery is also possible from a data directory.
    pub(super) fn list_backups(
        self,
        assessment: &Assessment<'_>,
        situation: &Situation,
        has_data: bool,
    ) -> Vec<Choice> {
        let is_serving = situation.service == Service::RolledBack;
        let some_backup_has_keys = self.backups.iter().any(BackupFound::has_keys);
        let known = self.findings.known(self.record);
        let all = self.findings.backup_choices(assessment, self.cluster, self.backups, &known, &self.goal.dead);

        let mut choices = Vec::new();
        for (mut choice, backup) in all.into_iter().zip(self.backups) {
            let is_older_than_served_data = is_serving && backup.revision.revision < self.findings.served_revision();
            if is_older_than_served_data {
                continue;
            }

            let is_own = situation.includes(&backup.data);
            let is_default = backup.doubt.is_none() && backup.passed_over.is_none();
            choice.can_complete = !backup.v2 && is_default && (is_own || !is_serving);

            // The revisions of another cluster cannot be compared with those of the data directories.
            let is_incomparable = has_data && !is_own;
            // A timer may have backed up a cluster that had restarted empty.
            let is_suspiciously_empty = !backup.has_keys() && some_backup_has_keys;
            let is_doubted = backup.revision.standing == BackupStanding::Doubted;
            choice.is_last_resort = is_incomparable || is_suspiciously_empty || is_doubted;

            choices.push(choice);
        }
        choices
    }
}

impl Findings {
    /// Samples each backup whose revision does not show whether it includes the data on the hosts.
    pub async fn read_backups(&self, store: &BackupList, backups: &mut [BackupFound], transport: &dyn Transport) {
        let data_dirs: Vec<_> = self.data_dirs.iter().filter_map(|(_, data_dir)| data_dir.as_ref().ok()).collect();
        for backup in backups {
            if let Some(kept) = store.find(&backup.name) {
                backup.data.samples = sample_backup(kept, &data_dirs, transport).await;
            }
        }
    }

    /// One option for each backup. `known`: the last known state of the cluster.
    pub(super) fn backup_choices(
        &self,
        assessment: &Assessment<'_>,
        cluster: &ClusterConfig,
        backups: &[BackupFound],
        known: &LastKnownState,
        declared_dead: &[String],
    ) -> Vec<Choice> {
        let data_dirs = assessment.data_dirs();
        let dead = [declared_dead, &data_dirs.silent_hosts()].concat();
        let has_v2_data = data_dirs.states().any(|data_dir| data_dir.v2_data) || backups.iter().any(|backup| backup.v2);

        let mut choices = Vec::new();
        for backup in backups {
            let unmanaged = UnmanagedVoters::of(cluster, &dead, &data_dirs, known, &backup.members);
            let drops_v2_data = (has_v2_data || backup.misses_v2_keys) && !backup.v2 && backup.v2_keys.is_none();

            let mut choice = backup.choice(&dead);
            choice.loss = assessment.backup_loss(RestoredBackup {
                rewound: None,
                replayed: backup.replayed.clone(),
                data: Some(backup.data.clone()),
                revision: backup.revision,
                age: backup.age.clone(),
                empty_hosts: unmanaged.empty_hosts.clone(),
                drops_v2_data,
                gaps: backup.fell.iter().chain(&backup.lacks).cloned().collect(),
                later: backup.later.clone(),
            });
            if drops_v2_data || backup.v2_keys.is_some_and(|saved| saved.lacks_accounts) {
                choice.accept.push("v2_data".to_owned());
                choice.add_args(["--accept", "v2_data"]);
            }

            let is_restored_on = |host: &str| backup.returns_to(host, cluster, &known.members, &dead);
            choice.refused = self.find_unusable_host(&data_dirs, is_restored_on);
            if choice.refused.is_none() {
                refuse_if_doubtful(&mut choice, backup, unmanaged);
            }
            choices.push(choice);
        }
        choices
    }

    /// Why no backup can be restored on these hosts.
    fn find_unusable_host(&self, data_dirs: &DataDirs<'_>, is_restored_on: impl Fn(&str) -> bool) -> Option<Obstacle> {
        for unread in data_dirs.unread() {
            let is_unusable = match unread.error.fault {
                // The host can be stopped and fenced like the others, wherever its data is.
                Fault::Missing => is_restored_on(&unread.host),
                Fault::Masked => is_restored_on(&unread.host) || self.etcd_responds(&unread.host),
                _ => !unread.is_silent() || self.etcd_responds(&unread.host),
            };
            if is_unusable {
                return Some(Obstacle::HostUnusable(unread));
            }
        }

        data_dirs.read.is_empty().then_some(Obstacle::NoHostReachable)
    }

    /// Whether etcd on this host has responded.
    fn etcd_responds(&self, host: &str) -> bool {
        let state = self.evidence.observed.on_host(host);
        state.is_some_and(|state| state.version.is_some() || state.raft_term.is_some())
    }
}

/// Refuses a backup that may be another cluster's, or that unmanaged voters would serve next to. Adds the command that
/// accepts this, if there is one.
fn refuse_if_doubtful(choice: &mut Choice, backup: &BackupFound, unmanaged: UnmanagedVoters) {
    let unmanaged = unmanaged.could_serve().then_some(unmanaged);
    if backup.doubt.is_none() && unmanaged.is_none() {
        return;
    }

    // This cluster must never have a second majority, so no flag accepts that.
    let risks_second_majority = unmanaged.as_ref().is_some_and(|unmanaged| !unmanaged.is_only_in_backup);
    if !risks_second_majority {
        let mut command = choice.command.clone();
        if backup.doubt.is_some() {
            command = command.args(["--accept", "backup"]);
        }
        if unmanaged.is_some() {
            command = command.args(["--accept", "strangers"]);
        }
        choice.anyway = Some(command);
    }

    choice.refused = Some(Obstacle::Backup { doubt: backup.doubt.clone(), unmanaged });
}
