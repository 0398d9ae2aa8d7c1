//! The questions that guards ask about effects. Each has one answer here. The safety rules match exhaustively, so a new
//! effect does not compile until they cover it.

use super::{
    BackupEffect, ClusterEffect, DataEffect, DependentEffect, Effects, FileEffect, Message, OpaqueEffect, Pruning,
    ServiceEffect, SettingsEffect,
};
use crate::findings::Change;
use crate::host::service::strip_dir_prefix;
use crate::step::Deferred;

/// How deeply a call changes the etcd on its host, from least to most.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ChangeLevel {
    Nothing,
    /// It starts, stops, fences or reconfigures etcd.
    Service,
    /// It moves, edits or deletes the data of one member.
    Data,
    /// It replaces the cluster's history, as a restore does.
    History,
}

/// How a call replaces the data of the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Replacement {
    /// With a backup.
    Restore,
    /// With the data of one member.
    Survivor,
    /// With nothing. A restore also configures its new hosts in this way.
    Bootstrap,
    /// With other data directories. Only the plan can tell, because it depends on the path and on the quorum.
    Swap,
}

impl Replacement {
    /// Whether the old members cannot join the result, so that they must stay fenced until the run is done.
    pub fn excludes_old_members(self) -> bool {
        match self {
            Self::Restore | Self::Survivor => true,
            Self::Bootstrap | Self::Swap => false,
        }
    }
}

/// Questions about the service.
impl Effects {
    /// Whether the member on the host is down during the call, so that the quorum must be checked.
    pub fn takes_member_down(&self) -> bool {
        self.service.is_some_and(|effect| match effect {
            ServiceEffect::Stops { .. }
            | ServiceEffect::Restarts
            | ServiceEffect::RestartsForChange
            | ServiceEffect::Reboots { .. }
            | ServiceEffect::MayStop => true,
            // The fenced side is not the one that serves.
            ServiceEffect::FencesSide | ServiceEffect::Starts { .. } | ServiceEffect::StartsAlone => false,
        })
    }

    /// Whether an existing member starts. Its data and settings are checked before, and the member list afterwards.
    pub fn starts_member(&self) -> bool {
        self.service.is_some_and(|effect| match effect {
            ServiceEffect::Starts { .. }
            | ServiceEffect::StartsAlone
            | ServiceEffect::Restarts
            | ServiceEffect::RestartsForChange
            | ServiceEffect::Reboots { .. } => true,
            ServiceEffect::Stops { .. } | ServiceEffect::FencesSide | ServiceEffect::MayStop => false,
        })
    }

    /// Whether etcd starts on the data that it has, and looks for its peers. Their leader may then overwrite that data,
    /// or the member may help to elect a leader that overwrites theirs.
    pub fn exposes_data_to_leader(&self) -> bool {
        self.service.is_some_and(|effect| match effect {
            ServiceEffect::Starts { .. }
            | ServiceEffect::Restarts
            | ServiceEffect::RestartsForChange
            | ServiceEffect::Reboots { .. } => true,
            // A forced start has no peers, and the loss of a script is unknown anyway.
            ServiceEffect::StartsAlone
            | ServiceEffect::MayStop
            | ServiceEffect::Stops { .. }
            | ServiceEffect::FencesSide => false,
        })
    }

    /// Whether the call does nothing but start or restart etcd, so that it can be repeated.
    pub fn is_plain_start(&self) -> bool {
        matches!(self.service, Some(ServiceEffect::Starts { .. } | ServiceEffect::Restarts))
    }

    pub fn stops_etcd(&self) -> bool {
        matches!(self.service, Some(ServiceEffect::Stops { .. }))
    }

    /// Whether it stops a member that is fenced or known to be damaged, and that must not be started again.
    pub fn keeps_etcd_stopped(&self) -> bool {
        matches!(self.service, Some(ServiceEffect::Stops { fence, keep_stopped, .. }) if fence || keep_stopped)
    }

    /// Whether it fences a member of the cluster that the plan describes.
    pub fn fences_member(&self) -> bool {
        matches!(self.service, Some(ServiceEffect::Stops { fence: true, .. }))
    }

    pub fn fences_side(&self) -> bool {
        self.service == Some(ServiceEffect::FencesSide)
    }

    pub fn defragments(&self) -> bool {
        matches!(self.cluster, Some(ClusterEffect::Defragments { .. }))
    }

    pub fn reboots(&self) -> bool {
        matches!(self.service, Some(ServiceEffect::Reboots { .. }))
    }

    /// Whether it is known only after this call how etcd will start.
    pub fn affects_next_start(&self) -> bool {
        let changes_files = self.files.as_ref().is_some_and(|effect| !effect.is_in_run_dir());
        changes_files
            || matches!(self.settings, Some(SettingsEffect::Configures { .. } | SettingsEffect::Overrides(_)))
            || matches!(self.data, Some(DataEffect::Restores { .. }))
            || matches!(self.opaque, Some(OpaqueEffect::Script { .. }))
    }

    /// Whether the call may repair what keeps etcd from starting.
    pub fn may_fix_startup(&self) -> bool {
        match &self.settings {
            // A new override only adds a setting.
            Some(SettingsEffect::Overrides(temporary)) => temporary.is_removed,
            Some(SettingsEffect::WritesTlsFiles { .. } | SettingsEffect::RenewsCertificates) => true,
            _ => self.affects_next_start(),
        }
    }
}

/// Questions about the data.
impl Effects {
    /// `directories` are the data and WAL directories of the call's host.
    pub fn change_level(&self, directories: &[String]) -> ChangeLevel {
        let changes_service =
            self.service.is_some() || self.settings.is_some() || self.opaque == Some(OpaqueEffect::Undeclared);
        let service = if changes_service { ChangeLevel::Service } else { ChangeLevel::Nothing };
        let data = self.data.as_ref().map_or(ChangeLevel::Nothing, DataEffect::change_level);
        let files = self.files.as_ref().map_or(ChangeLevel::Nothing, |effect| effect.change_level(directories));
        service.max(data).max(files)
    }

    /// The replacement that the call makes on any cluster. `Plan::replacement` adds [`Replacement::Swap`].
    pub fn replacement(&self) -> Option<Replacement> {
        match self.data.as_ref()? {
            DataEffect::Restores { .. } => Some(Replacement::Restore),
            DataEffect::KeepsSurvivor { .. } => Some(Replacement::Survivor),
            DataEffect::Bootstraps => Some(Replacement::Bootstrap),
            DataEffect::Stages { .. }
            | DataEffect::SendsDataDir { .. }
            | DataEffect::DeletesDataDir
            | DataEffect::RaisesRevision { .. }
            | DataEffect::RevokesLeases
            | DataEffect::RestoresKeys { .. }
            | DataEffect::CopiesV2Keys
            | DataEffect::DropsV2Keys => None,
        }
    }

    /// Whether the call replaces the cluster with one that the old members cannot join.
    pub fn rebuilds_cluster(&self) -> bool {
        self.replacement().is_some_and(Replacement::excludes_old_members)
    }

    /// The directory on the call's host into which a backup is restored.
    pub fn staging_dir(&self) -> Option<&str> {
        match &self.data {
            Some(DataEffect::Stages { into, .. }) => into.as_deref(),
            _ => None,
        }
    }

    pub fn stages_data(&self) -> bool {
        matches!(self.data, Some(DataEffect::Stages { .. }))
    }

    pub fn swaps_directory(&self) -> bool {
        matches!(self.files, Some(FileEffect::Swaps { .. }))
    }

    /// Whether the call moves or deletes files that may be the data of a member.
    pub fn displaces_files(&self) -> bool {
        matches!(self.files, Some(FileEffect::Moves { .. } | FileEffect::MovesAside(_) | FileEffect::Swaps { .. }))
            || self.data == Some(DataEffect::DeletesDataDir)
    }

    /// Whether the call leaves the data, the settings and the member list as they are.
    pub fn preserves_cluster(&self) -> bool {
        self.data.is_none()
            && self.settings.is_none()
            && !self.is_unpredictable()
            && self.files.as_ref().is_none_or(FileEffect::is_in_run_dir)
            && matches!(self.cluster, None | Some(ClusterEffect::MovesLeader { .. }))
            && !self.reboots()
            && self.service != Some(ServiceEffect::RestartsForChange)
    }

    /// Whether the action finds the data directory by itself, instead of taking its path as a parameter.
    pub fn finds_data_dir(&self) -> bool {
        matches!(self.backups, Some(BackupEffect::CopiesDataDir | BackupEffect::Salvages { .. }))
            || matches!(self.data, Some(DataEffect::KeepsSurvivor { .. } | DataEffect::RevokesLeases))
    }
}

impl DataEffect {
    fn change_level(&self) -> ChangeLevel {
        match self {
            Self::Restores { .. } | Self::KeepsSurvivor { .. } => ChangeLevel::History,
            Self::DeletesDataDir | Self::RaisesRevision { .. } | Self::RevokesLeases => ChangeLevel::Data,
            Self::Bootstraps => ChangeLevel::Service,
            // These leave the data directory alone, or write through etcd.
            Self::Stages { .. }
            | Self::SendsDataDir { .. }
            | Self::RestoresKeys { .. }
            | Self::CopiesV2Keys
            | Self::DropsV2Keys => ChangeLevel::Nothing,
        }
    }
}

impl FileEffect {
    fn is_in_run_dir(&self) -> bool {
        matches!(self, Self::Uploads(None) | Self::Discards)
    }

    fn change_level(&self, directories: &[String]) -> ChangeLevel {
        // A path that an earlier step provides may be any path.
        let may_be_data = |path: &Deferred<String>| path.known().is_none_or(|path| overlaps(path, directories));
        match self {
            Self::Swaps { path } if overlaps(path, directories) => ChangeLevel::History,
            Self::Moves { from, to } if may_be_data(from) || may_be_data(to) => ChangeLevel::Data,
            Self::Uploads(Some(path)) | Self::Writes(path) | Self::MovesAside(path) if may_be_data(path) => {
                ChangeLevel::Data
            }
            Self::Swaps { .. }
            | Self::Moves { .. }
            | Self::MovesAside(_)
            | Self::Uploads(_)
            | Self::Writes(_)
            | Self::Discards
            | Self::ChangesOwner => ChangeLevel::Nothing,
        }
    }
}

/// Whether the path is one of the directories, lies in one, or contains one.
fn overlaps(path: &str, directories: &[String]) -> bool {
    let path = path.trim_end_matches('/');
    directories
        .iter()
        .any(|own| own == path || strip_dir_prefix(path, own).is_some() || strip_dir_prefix(own, path).is_some())
}

/// Questions about the cluster.
impl Effects {
    /// The kind of change, which the findings of `health` can forbid.
    pub fn guarded_change(&self) -> Option<Change> {
        if self.takes_member_down() {
            return Some(Change::Stop);
        }
        if matches!(self.backups, Some(BackupEffect::TakesSnapshot | BackupEffect::Fetches)) {
            return Some(Change::Backup);
        }

        match self.cluster.as_ref()? {
            ClusterEffect::AddsMember { .. } => Some(Change::Join),
            ClusterEffect::RemovesMember { .. } => Some(Change::Remove),
            ClusterEffect::PromotesMember => Some(Change::Promote),
            ClusterEffect::Defragments { .. } => Some(Change::Defragment),
            ClusterEffect::Compacts => Some(Change::Compact),
            ClusterEffect::UpdatesMember
            | ClusterEffect::MovesLeader { .. }
            | ClusterEffect::DisarmsAlarm { .. }
            | ClusterEffect::ChangesVersion
            | ClusterEffect::TestsWrite
            | ClusterEffect::ExpectsMembers => None,
        }
    }

    /// Whether the call can affect how a member serves, although it neither stops nor starts one.
    pub fn alters_running_member(&self) -> bool {
        let is_request = matches!(
            self.cluster,
            Some(
                ClusterEffect::RemovesMember { .. }
                    | ClusterEffect::PromotesMember
                    | ClusterEffect::UpdatesMember
                    | ClusterEffect::Defragments { .. }
            )
        );
        is_request || self.settings == Some(SettingsEffect::RenewsCertificates)
    }

    pub fn changes_member_list(&self) -> bool {
        matches!(
            self.cluster,
            Some(
                ClusterEffect::AddsMember { .. }
                    | ClusterEffect::RemovesMember { .. }
                    | ClusterEffect::PromotesMember
                    | ClusterEffect::UpdatesMember
            )
        )
    }

    pub fn adds_member(&self) -> bool {
        matches!(self.cluster, Some(ClusterEffect::AddsMember { .. }))
    }

    pub fn removed_member(&self) -> Option<&str> {
        match &self.cluster {
            Some(ClusterEffect::RemovesMember { member }) => Some(member),
            _ => None,
        }
    }

    /// The member that hands over leadership.
    pub fn former_leader(&self) -> Option<&str> {
        match &self.cluster {
            Some(ClusterEffect::MovesLeader { away_from }) => Some(away_from),
            _ => None,
        }
    }

    pub fn disarms_alarm(&self) -> bool {
        matches!(self.cluster, Some(ClusterEffect::DisarmsAlarm { .. }))
    }
}

/// Questions about backups, other programs and the operator.
impl Effects {
    /// Whether the call changes neither the cluster nor a host.
    pub fn is_confined_to_backup_store(&self) -> bool {
        matches!(self.backups, Some(BackupEffect::TakesSnapshot | BackupEffect::Verifies(_) | BackupEffect::Prunes(_)))
    }

    /// Whether the call reads the cluster's current data into a backup.
    pub fn takes_backup(&self) -> bool {
        matches!(self.backups, Some(BackupEffect::TakesSnapshot | BackupEffect::CopiesDataDir))
    }

    /// Whether the call copies the data of its host for the backup store.
    pub fn saves_data_dir(&self) -> bool {
        matches!(self.backups, Some(BackupEffect::CopiesDataDir | BackupEffect::Fetches))
    }

    pub fn takes_snapshot(&self) -> bool {
        self.backups == Some(BackupEffect::TakesSnapshot)
    }

    /// Whether the plan names backups that the call deletes.
    pub fn deletes_backups(&self) -> bool {
        self.backups == Some(BackupEffect::Prunes(Pruning::Named))
    }

    /// The existing backup that the call needs.
    pub fn required_backup(&self) -> Option<&str> {
        match self.backups.as_ref()? {
            BackupEffect::Verifies(name) | BackupEffect::Decrypts(name) => name.as_deref(),
            BackupEffect::RefersTo(name) => Some(name),
            BackupEffect::TakesSnapshot
            | BackupEffect::CopiesDataDir
            | BackupEffect::Fetches
            | BackupEffect::MovesOldData
            | BackupEffect::Salvages { .. }
            | BackupEffect::Prunes(_) => None,
        }
    }

    pub fn freezes(&self) -> bool {
        matches!(self.dependents, Some(DependentEffect::Freezes { .. }))
    }

    pub fn only_waits(&self) -> bool {
        self.message == Some(Message::Waits)
    }

    pub fn note(&self) -> Option<&str> {
        match &self.message {
            Some(Message::Note(text)) => Some(text),
            _ => None,
        }
    }

    pub fn reports_members(&self) -> bool {
        self.message == Some(Message::ReportsMembers)
    }

    pub fn runs_local_command(&self) -> bool {
        matches!(self.opaque, Some(OpaqueEffect::LocalCommand { .. }))
    }

    /// Whether the call may change the cluster in a way that the planner cannot predict.
    pub fn is_unpredictable(&self) -> bool {
        self.opaque.is_some() && !self.runs_local_command()
    }

    /// The operator's script that the call runs, on a host or on this machine.
    pub fn script(&self) -> Option<&str> {
        match &self.opaque {
            Some(OpaqueEffect::Script { text, .. } | OpaqueEffect::LocalCommand { text }) => Some(text),
            _ => None,
        }
    }

    /// The instruction of a manual step.
    pub fn instruction(&self) -> Option<&str> {
        match &self.opaque {
            Some(OpaqueEffect::ManualStep { instruction }) => Some(instruction),
            _ => None,
        }
    }
}

/// Questions about hooks.
impl Effects {
    /// What the call does that a hook may not, as the end of that sentence. A hook runs without the planner's checks
    /// of the cluster, also after a failure, and cannot hold anything.
    pub fn forbidden_in_hook(&self) -> Option<&'static str> {
        let Self { service, settings, data, files, cluster, backups, dependents, opaque, message } = self;

        let displaces_files = files.as_ref().is_some_and(|effect| {
            !matches!(effect, FileEffect::Writes(_) | FileEffect::Uploads(_) | FileEffect::Discards)
        });
        let asks = self.instruction().is_some() || matches!(message, Some(Message::Question { .. }));

        let rules = [
            (service.is_some(), "stop or start etcd"),
            (data.is_some(), "change the data of etcd"),
            (settings.is_some(), "change the settings of etcd"),
            (cluster.is_some(), "change the cluster"),
            (displaces_files, "move files or change their owner"),
            (backups.is_some(), "use the backup store"),
            (dependents.is_some(), "stop or start clients or configuration management"),
            (asks, "wait for the operator"),
            (*opaque == Some(OpaqueEffect::Undeclared), "use an action with unknown effects"),
        ];
        rules.into_iter().find(|(applies, _)| *applies).map(|(_, reason)| reason)
    }
}
