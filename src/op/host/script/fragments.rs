//! The files of shell functions, and what each of them depends on.
//!
//! A fragment lists what all its users need. If only one of its functions calls another fragment, the entry point lists
//! that fragment instead, because the size of a script is limited. The transport begins every script with
//! `Common`, so no fragment lists that.

use crate::host::service::ServiceManager;

macro_rules! fragments {
    ($($name:ident: $($file:literal)+ => [$($dependency:ident),*],)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum Fragment {
            /// The functions of the host's [`ServiceManager`].
            Service,
            $($name,)*
        }

        impl Fragment {
            pub const ALL: &[Self] = &[Self::Service, $(Self::$name,)*];

            /// The content of the fragment's own files. [`Self::Service`] has none.
            pub fn text(self) -> &'static str {
                match self {
                    Self::Service => "",
                    $(Self::$name => concat!($(include_str!($file)),+),)*
                }
            }

            fn dependencies(self) -> &'static [Self] {
                match self {
                    Self::Service => &[],
                    $(Self::$name => &[$(Self::$dependency),*],)*
                }
            }
        }
    };
}

fragments! {
    // Shared by several operations.
    Command: "command.sh" => [],
    Common: "common.sh" => [],
    Compression: "compression.sh" => [],
    Container: "../../../host/service/container.sh" => [],
    ControlPlane: "control_plane.sh" => [Kubelet],
    Data: "data.sh" => [Files, Inspection],
    Files: "folder.sh" "file.sh" => [],
    Inspection: "../inspect_service.sh" "../inspect_start.sh" "../inspect_directories.sh" "../inspect_traces.sh"
        => [Service, LogPatterns, TestListener],
    Kubelet: "../../../host/service/kubelet.sh" => [],
    LogPatterns: "../log_search.sh" => [],
    OldDataDirs: "copies.sh" => [Files, Inspection, Owner],
    Owner: "owner.sh" => [],
    Peer: "peer.sh" => [],
    PeerProbe: "peer_probe.sh" => [],
    Receive: "receive.sh" => [Files, Compression],
    Record: "record.sh" => [],
    Runnable: "runnable.sh" => [],
    TemporaryEtcd: "../temporary_etcd.sh" => [],
    TestListener: "test_listener.sh" => [],

    // Each of these implements an operation.
    AppendJournal: "../append_journal.sh" => [Record],
    AppendWal: "../append_wal.sh" => [Data],
    ApplyWal: "../apply_wal.sh" => [Upgrade, TemporaryEtcd, Compression],
    ArchiveDataDir: "../cold_copy.sh" => [Service],
    Certificates: "../certificates.sh" => [],
    CheckFlags: "../check_flags.sh" => [Runnable, FlagProbe],
    ClearMarker: "../clear_marker.sh" => [Service, Record],
    Clock: "../clock.sh" => [],
    DeleteData: "../delete_data.sh" => [Data],
    Detached: "../detached.sh" => [],
    Discard: "../discard.sh" => [],
    Disk: "../disk.sh" => [Files],
    Extract: "../extract.sh" => [],
    FlagProbe: "../check_flags_probe.sh" => [],
    Freeze: "../freeze.sh" => [Command],
    FreezeCheck: "../freeze_check.sh" => [Command],
    FullInspection: "../identify.sh" "../inspect_storage.sh" "../../../host/service/boot.sh"
        => [Kubelet, Inspection, Files, OldDataDirs],
    InspectControlPlane: "../inspect_control_plane.sh" => [ControlPlane],
    InspectSudo: "../inspect_sudo.sh" => [],
    InspectUnit: "../inspect_unit.sh" => [Inspection],
    InspectWithLinks: "../inspect_with_links.sh" => [FullInspection, PeerProbe],
    KeepFiles: "../keep_files.sh" => [Files],
    Leftovers: "../leftovers.sh" => [Service, ReadMarker, FreezeCheck],
    ListOldDataDirs: "../old_copies.sh" => [OldDataDirs],
    MakeDirectories: "../make_directories.sh" => [Files],
    MoveAside: "../move_aside.sh" => [Files, Rename],
    MoveOldDataDir: "../move_copy.sh" => [OldDataDirs, Data],
    OldData: "../old_data.sh" => [Data],
    PeerListen: "../peer_listen.sh" => [Peer, TestListener],
    PeerReach: "../peer_reach.sh" => [Peer, PeerProbe],
    ProbePort: "../probe_port.sh" => [PeerProbe],
    PutBackFile: "../put_back_file.sh" => [Files],
    PutFile: "../put_file.sh" => [Files],
    RaiseRevision: "../raise_revision.sh" => [Data],
    ReadConfig: "../read_config.sh" => [Inspection],
    ReadDataDir: "../read_copy.sh" => [],
    ReadFiles: "../read_files.sh" => [Files],
    ReadJournal: "../read_journal.sh" => [Record],
    ReadMarker: "../read_marker.sh" => [],
    Reboot: "../reboot.sh" => [],
    Reconfigure: "../reconfigure.sh" => [Inspection, ReadDataDir, WriteFile],
    RemoveOldDataDirs: "../remove_copies.sh" => [OldDataDirs],
    Rename: "../rename.sh" => [Files],
    Restore: "../restore.sh" => [Files, Runnable, Rename, Extract],
    RestoreFiles: "../put_back.sh" => [WriteFile],
    RevertTimer: "../lease.sh" => [Service],
    Run: "../run.sh" => [Command],
    RunQuery: "../run_look.sh" => [Command],
    Sample: "../sample.sh" => [Inspection],
    SearchEvents: "../search_events.sh" => [Service, LogPatterns],
    SearchLog: "../search_log.sh" => [Service, LogPatterns],
    SendData: "../send_data.sh" => [Files],
    SetOwner: "../own.sh" => [Files],
    StartControlPlane: "../start_control_plane.sh" => [ControlPlane],
    Stat: "../stat.sh" => [Files],
    StopControlPlane: "../stop_control_plane.sh" => [ControlPlane],
    Swap: "../swap.sh" => [Files, Rename, MoveAside],
    Thaw: "../thaw.sh" => [Command],
    Upgrade: "../upgrade.sh" => [Files, Inspection],
    UpgradeBackups: "../upgrade_backups.sh" => [Owner, ReadDataDir],
    UpgradeSettings: "../upgrade_settings.sh" => [Upgrade, CheckFlags, WriteFile],
    WriteFile: "../write_file.sh" => [Files],
    WriteMarker: "../write_marker.sh" => [Record],
}

impl Fragment {
    /// These fragments and their dependencies. Each is listed once, and after its dependencies.
    pub(super) fn resolve(fragments: &[Self]) -> Vec<Self> {
        let mut resolved = Vec::new();
        for fragment in fragments {
            fragment.add_to(&mut resolved);
        }
        resolved
    }

    fn add_to(self, resolved: &mut Vec<Self>) {
        if resolved.contains(&self) {
            return;
        }

        for dependency in self.dependencies() {
            dependency.add_to(resolved);
        }
        resolved.push(self);
    }

    pub fn text_for(self, manager: &dyn ServiceManager) -> &'static str {
        if self == Self::Service { manager.script() } else { self.text() }
    }
}

/// Keeps scripts short. A script that another one contains counts several times.
pub fn strip_comments(functions: &str) -> impl Iterator<Item = &str> {
    functions.split_inclusive('\n').filter(|line| !line.trim_start().starts_with("# "))
}
