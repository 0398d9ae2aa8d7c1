//! What an action changes, as data.
//!
//! Every action declares its effects, and the layers above the registry know an action only by them. Guards, promises,
//! the data loss row and run summaries are derived from these types. Effects follow from an action's parameters, so
//! they are never stored.

mod rules;

use std::collections::BTreeMap;

pub use self::rules::{ChangeLevel, Replacement};
use super::Deferred;
use crate::base::duration::Span;
use crate::cluster::version::Version;

/// The effects of one call, by subject. `None` means that the call leaves that subject alone.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Effects {
    pub service: Option<ServiceEffect>,
    pub settings: Option<SettingsEffect>,
    pub data: Option<DataEffect>,
    pub files: Option<FileEffect>,
    pub cluster: Option<ClusterEffect>,
    pub backups: Option<BackupEffect>,
    pub dependents: Option<DependentEffect>,
    pub opaque: Option<OpaqueEffect>,
    pub message: Option<Message>,
}

impl Effects {
    /// The effects of a query. An action that changes something and declares these is treated as
    /// [`OpaqueEffect::Undeclared`].
    pub const NONE: Self = Self {
        service: None,
        settings: None,
        data: None,
        files: None,
        cluster: None,
        backups: None,
        dependents: None,
        opaque: None,
        message: None,
    };
}

/// What happens to the etcd process on the call's host.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ServiceEffect {
    Stops {
        fence: bool,
        disable: bool,
        keep_stopped: bool,
        start_again_after: Option<Span>,
    },
    /// Stops and fences one side of a split cluster. The plan's model may describe either side.
    FencesSide,
    Starts {
        unfence: bool,
        enable: bool,
    },
    /// Lifts the fence, and starts etcd with `force-new-cluster`.
    StartsAlone,
    Restarts,
    /// A restart that belongs to another change, and that is never repeated on its own.
    RestartsForChange,
    /// `starts_etcd`: the plan relies on a start at boot.
    Reboots {
        starts_etcd: bool,
    },
    /// A script that may stop or restart etcd.
    MayStop,
}

/// What happens to the settings, binaries and certificates of the etcd on the call's host.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SettingsEffect {
    /// Writes the configuration for the next start. `is_self_contained`: no other change depends on it, so the old
    /// file can be restored.
    Configures {
        is_self_contained: bool,
    },
    Overrides(TemporarySettings),
    SetsLogLevel,
    /// Changes settings in a way that the host can roll back.
    Applies,
    /// `None`: the version is invalid, so the step fails.
    InstallsVersion(Option<Version>),
    /// Writes a new key pair or the trusted CAs, which etcd reads at its next start.
    WritesTlsFiles {
        has_key: bool,
    },
    /// Replaces certificates that the running etcd reloads.
    RenewsCertificates,
}

/// An override of settings, or its removal.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TemporarySettings {
    pub name: String,
    pub settings: BTreeMap<String, String>,
    pub revert_after: Option<Span>,
    pub is_removed: bool,
}

/// What happens to the data that etcd stores.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DataEffect {
    /// Builds a data directory that etcd does not use yet. Without `into`, it is packed for another host. Only the
    /// restore of a snapshot assigns new IDs.
    Stages {
        into: Option<String>,
        is_snapshot: bool,
    },
    /// Puts the directory `staged` in place of the data directory.
    Restores {
        staged: String,
        initial_cluster: String,
    },
    /// Continues this cluster with the data of the call's host alone.
    KeepsSurvivor {
        cluster: String,
    },
    /// Configures etcd to start a new, empty cluster.
    Bootstraps,
    /// Copies the data directory to another host.
    SendsDataDir {
        to: String,
    },
    DeletesDataDir,
    RaisesRevision {
        to: u64,
    },
    RevokesLeases,
    RestoresKeys {
        deletes: bool,
    },
    /// Creates keys from those of a v2 store or a backup, and overwrites none.
    CopiesV2Keys,
    DropsV2Keys,
}

/// What happens to files on the call's host. Whether that changes etcd's data depends on the path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FileEffect {
    /// Without a path, the file goes to the run's own directory.
    Uploads(Option<Deferred<String>>),
    /// Removes a file from the run's own directory.
    Discards,
    Writes(Deferred<String>),
    ChangesOwner,
    Moves {
        from: Deferred<String>,
        to: Deferred<String>,
    },
    MovesAside(Deferred<String>),
    Swaps {
        path: String,
    },
}

/// A request to the running cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClusterEffect {
    AddsMember {
        peer_url: String,
    },
    RemovesMember {
        member: String,
    },
    PromotesMember,
    UpdatesMember,
    MovesLeader {
        away_from: String,
    },
    /// Without a host, the runbook has found that SSH is not available.
    Defragments {
        member: String,
        has_host: bool,
    },
    Compacts,
    /// `alarm` is in upper case, as etcd reports it.
    DisarmsAlarm {
        alarm: &'static str,
        of_all_members: bool,
    },
    ChangesVersion,
    /// Sends a proposal that changes no key.
    TestsWrite,
    /// Changes only the members that the plan expects.
    ExpectsMembers,
}

/// How the call uses the backup store. A name is `None` if an earlier step provides it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum BackupEffect {
    TakesSnapshot,
    /// Archives the data directory on its host, for a later `Fetches`.
    CopiesDataDir,
    Fetches,
    /// Stores what the run has moved aside, and deletes it on its host.
    MovesOldData,
    Salvages {
        from: Vec<String>,
    },
    Verifies(Option<String>),
    /// Applies the retention rules to the store, or to the off-site locations after an upload.
    Prunes(Pruning),
    /// Needs the content, and therefore the private key of an encrypted backup.
    Decrypts(Option<String>),
    RefersTo(String),
}

/// Which backups a call deletes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pruning {
    Nothing,
    /// Those that the plan names.
    Named,
    ChosenDuringRun,
}

/// What happens to the programs around etcd.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DependentEffect {
    /// Pauses configuration management. The host reports a freeze that lasts longer than `at_most`.
    Freezes {
        at_most: Option<Span>,
    },
    Thaws,
    StopsClients,
    StartsClients,
    StopsControlPlane,
    StartsControlPlane,
    /// Lets the timers of `converge --repair` act again.
    RearmsRepair,
}

/// Work whose result the planner cannot predict.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum OpaqueEffect {
    /// `declares_downtime`: the runbook says whether the member goes down.
    Script {
        text: String,
        declares_downtime: bool,
    },
    HttpRequest,
    /// Runs a command on this machine. It is assumed to leave etcd alone.
    LocalCommand {
        text: String,
    },
    /// The run stops until a person has followed the instruction.
    ManualStep {
        instruction: String,
    },
    /// The action declares nothing, or this version does not know it.
    Undeclared,
}

/// What a read-only step means to the operator.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Message {
    /// The step only waits for its conditions.
    Waits,
    Note(String),
    /// Asked before the run starts. `typed` is the text to type instead of yes.
    Question {
        text: String,
        typed: Option<String>,
    },
    /// Tells what others must know about the new member list.
    ReportsMembers,
}

/// Implements `From` for an action with a single effect.
macro_rules! single_effects {
    ($($field:ident: $effect:ty,)*) => {$(
        impl From<$effect> for Effects {
            fn from(effect: $effect) -> Self {
                Self { $field: Some(effect), ..Self::NONE }
            }
        }
    )*};
}

single_effects! {
    service: ServiceEffect,
    settings: SettingsEffect,
    data: DataEffect,
    files: FileEffect,
    cluster: ClusterEffect,
    backups: BackupEffect,
    dependents: DependentEffect,
    opaque: OpaqueEffect,
    message: Message,
}
