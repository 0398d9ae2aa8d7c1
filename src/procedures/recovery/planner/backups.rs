//! The options that restore a backup.

use jiff::Timestamp;

use super::states::{Service, Situation};
use super::{Choice, Findings, Obstacle, Planner};
use crate::base::quote::quote;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::cluster::member_lookup::restored_hosts;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::BackupList;
use crate::observe::lookups::sample_backup;
use crate::op::{DataDirState, Fault};
use crate::procedures::recovery::assess::text::{dead_flags, list};
use crate::procedures::recovery::assess::{Assessment, BackupCandidate, BackupRevision, DataDirs, RestoredBackup};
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
    /// It restores data of the v2 API.
    pub v2: bool,
    /// Why it may be another cluster's.
    pub doubt: Option<String>,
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
        let found = BackupCandidate::all(backup_list, cluster, known, now).into_iter().map(|candidate| {
            let backup = candidate.kept;
            let revision = candidate.revision();
            Self {
                name: backup.manifest.name.clone(),
                taken: backup.manifest.taken,
                age: backup.manifest.age(now),
                revision,
                v2: backup.manifest.is_v2_backup(),
                doubt: candidate.doubt,
                fell: backup_list.key_loss_warning(backup),
                lacks: backup.manifest.lacks(),
                members: backup.manifest.content.members.clone(),
                data: DataDirState::from_backup(&backup.manifest, Vec::new()),
            }
        });
        found.collect()
    }

    /// Whether a restore makes a member on this host by default, as its runbook decides that. If the former hosts are dead or unknown, any
    /// other one may get a member. `last`: the last known members.
    fn returns_to(&self, host: &str, cluster: &ClusterConfig, last: &[Member], dead: &[String]) -> bool {
        // Data of the v2 API returns to the hosts that the backup names, if it names any.
        let last: &[Member] = if self.v2 && !self.members.is_empty() { &[] } else { last };
        let mut hosts = restored_hosts(cluster, last, &self.members);
        hosts.retain(|host| !dead.iter().any(|dead| dead == host));
        hosts.is_empty() || hosts.contains(&host)
    }

    /// The option that restores this backup without these hosts.
    fn choice(&self, dead: &[String]) -> Choice {
        let mut what = format!("Restore backup {} from {}", self.name, self.taken.strftime("%Y-%m-%d %H:%M UTC"));
        let kind = if self.v2 { "v2 backup" } else { "backup" };
        let label = format!("Restore the {kind} from {}", self.taken.strftime("%b %d %H:%M UTC"));
        if self.v2 {
            what.push_str(", with data of the v2 API");
        }
        if !dead.is_empty() {
            what.push_str(&format!(", without {} (unreachable)", list(dead)));
        }
        let command = format!("etcdops recover --from-backup {}{}", quote(&self.name), dead_flags(dead));
        Choice {
            dead: dead.to_vec(),
            v2: self.v2,
            what,
            ..Choice::new(Method::Backup(RestoreSource::Named(self.name.clone())), label, command)
        }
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
        let has_keys = |backup: &BackupFound| backup.v2 || backup.revision.revision > 1;
        let all = self.findings.backup_choices(
            assessment,
            self.cluster,
            self.backups,
            &self.findings.known(self.record),
            &self.goal.dead,
        );
        let useful = all
            .into_iter()
            .zip(self.backups)
            .filter(|(_, backup)| !is_serving || backup.revision.revision >= self.findings.served_revision());
        let ranked = useful.map(|(choice, backup)| {
            let is_own = situation.includes(&backup.data);
            Choice {
                can_complete: !backup.v2 && backup.doubt.is_none() && (is_own || !is_serving),
                // A timer may have backed up a cluster that had restarted empty.
                is_last_resort: has_data && !is_own || !has_keys(backup) && self.backups.iter().any(has_keys),
                ..choice
            }
        });
        ranked.collect()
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
        let has_v2_data =
            data_dirs.read.iter().any(|(_, data_dir)| data_dir.v2_data) || backups.iter().any(|backup| backup.v2);
        let choice = |backup: &BackupFound| {
            let unmanaged = UnmanagedVoters::of(cluster, &dead, &data_dirs, known, &backup.members);
            let mut choice = backup.choice(&dead);
            let drops_v2_data = has_v2_data && !backup.v2;
            choice.loss = assessment.backup_loss(RestoredBackup {
                rewound: None,
                data: Some(backup.data.clone()),
                revision: backup.revision,
                age: backup.age.clone(),
                empty_hosts: unmanaged.bare.clone(),
                drops_v2_data,
                gaps: backup.fell.iter().chain(&backup.lacks).cloned().collect(),
            });
            if drops_v2_data {
                choice.accept.push("v2_data".to_owned());
                choice.command.push_str(" --accept v2_data");
            }
            choice.refused =
                self.unusable_host(&data_dirs, |host| backup.returns_to(host, cluster, &known.members, &dead));
            if choice.refused.is_none() {
                refuse_if_doubtful(&mut choice, backup, unmanaged);
            }
            choice
        };
        backups.iter().map(choice).collect()
    }

    /// Why no backup can be restored on these hosts. `restored`: whether the backup is restored on a host.
    fn unusable_host(&self, data_dirs: &DataDirs<'_>, restored: impl Fn(&str) -> bool) -> Option<Obstacle> {
        let unusable = data_dirs.unread().into_iter().find(|unread| match unread.error.fault {
            // The host can be stopped and fenced like the others, wherever its data is.
            Fault::Missing => restored(&unread.host),
            Fault::Masked => restored(&unread.host) || self.etcd_responds(&unread.host),
            _ => !unread.is_silent() || self.etcd_responds(&unread.host),
        });
        unusable.map(Obstacle::HostUnusable).or(data_dirs.read.is_empty().then_some(Obstacle::NoHostReachable))
    }

    /// Whether etcd on this host has responded.
    fn etcd_responds(&self, host: &str) -> bool {
        let state = self.evidence.observed.on_host(host);
        state.is_some_and(|state| state.version.is_some() || state.raft_term.is_some())
    }
}

/// Refuses a backup that may be another cluster's, or that unmanaged voters would serve next to. Adds the command that accepts this, if any.
fn refuse_if_doubtful(choice: &mut Choice, backup: &BackupFound, unmanaged: UnmanagedVoters) {
    let unmanaged = Some(unmanaged).filter(UnmanagedVoters::could_serve);
    let guards = [backup.doubt.as_ref().map(|_| "backup"), unmanaged.as_ref().map(|_| "strangers")];
    let flags: String = guards.into_iter().flatten().map(|guard| format!(" --accept {guard}")).collect();
    if flags.is_empty() {
        return;
    }
    // This cluster must never have a second majority.
    if unmanaged.as_ref().is_none_or(|unmanaged| unmanaged.elsewhere) {
        choice.anyway = Some(format!("{}{flags}", choice.command));
    }
    choice.refused = Some(Obstacle::Backup { doubt: backup.doubt.clone(), unmanaged });
}
