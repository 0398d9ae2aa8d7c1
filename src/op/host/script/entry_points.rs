//! Every command that ends a script on a host, and the fragments that define it.

use super::fragments::{Fragment, strip_comments};
use crate::host::service::ServiceManager;

macro_rules! entry_points {
    ($($(#[$doc:meta])* $name:ident: $command:literal => [$($fragment:ident),*],)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq)]
        pub enum EntryPoint {
            $($(#[$doc])* $name,)*
        }

        impl EntryPoint {
            pub const ALL: &[Self] = &[$(Self::$name,)*];

            pub fn command(self) -> &'static str {
                match self {
                    $(Self::$name => $command,)*
                }
            }

            /// The fragments of the script, each after its dependencies.
            pub fn list_fragments(self) -> Vec<Fragment> {
                Fragment::resolve(match self {
                    $(Self::$name => &[$(Fragment::$fragment),*],)*
                })
            }
        }
    };
}

entry_points! {
    // Control the service.
    ArmRevertTimer: "op_arm_lease" => [Service],
    DisarmRevertTimer: "op_disarm_lease" => [Service],
    DropOverride: "op_drop_override" => [Service],
    Fence: "op_fence" => [Service],
    Reconfigure: "op_reconfigure" => [Reconfigure],
    Reload: "op_reload" => [Service],
    Restart: "op_restart" => [Service],
    RestartWithout: "op_drop_override\nop_restart" => [Service],
    RestoreConfiguration: "op_restore_configuration" => [Reconfigure],
    /// The script that a revert timer runs. Its fragment ends with its commands.
    RevertTimer: "" => [RevertTimer],
    SetOverride: "op_override" => [Service],
    Start: "op_start" => [Service],
    Stop: "op_stop" => [Service],
    Upgrade: "op_upgrade" => [UpgradeSettings, ReadDataDir],

    // Inspect the service.
    Certificates: "op_certificates" => [Certificates],
    CheckFlagsInUse: "op_check_in_use" => [Container, CheckFlags, Upgrade],
    CheckInstalledFlags: "op_check_installed" => [CheckFlags, Upgrade],
    CheckUploadedFlags: "op_check_sent" => [CheckFlags],
    Inspect: "op_inspect" => [FullInspection],
    InspectUnit: "op_inspect_unit" => [InspectUnit],
    InspectWithLeftovers: "op_inspect" => [FullInspection, Leftovers],
    InspectWithLinks: "op_inspect_with_links" => [InspectWithLinks],
    InspectWithLinksAndLeftovers: "op_inspect_with_links" => [InspectWithLinks, Leftovers],
    Log: "op_log" => [Service],
    ReadConfig: "op_read_config" => [ReadConfig],
    Sample: "op_sample" => [Sample],
    SearchEvents: "op_search_events" => [SearchEvents],
    SearchLog: "op_search_log" => [SearchLog],

    // Read a data directory.
    ApplyWal: "op_apply_wal" => [ApplyWal],
    ArchiveDataDir: "op_cold_copy" => [ArchiveDataDir],
    FindSetAsideData: "op_old_data" => [Owner, ReadDataDir],
    FindUpgradeBackups: "op_upgrade_backups" => [UpgradeBackups],
    ListDataFiles: "op_list" => [Service, ReadDataDir, TemporaryEtcd],
    ResolveAddresses: "op_addresses" => [ReadDataDir],
    RunReader: "eval \"op_judge $words\"" => [ReadDataDir, Compression],

    // Change a data directory.
    AppendWal: "op_append_wal" => [AppendWal],
    DeleteData: "op_delete_data" => [DeleteData],
    Discard: "op_discard" => [Discard],
    MoveAside: "op_move_aside" => [MoveAside],
    PatchDatabase: "op_patch_database" => [RaiseRevision],
    Restore: "op_restore" => [Restore],
    Swap: "op_swap" => [Swap],

    // Old data.
    DeleteMovedData: "op_delete_moved" => [MoveOldDataDir],
    DiscardArchive: "let_go" => [SendData],
    KeepArchive: "keep_archive" => [SendData],
    ListOldDataDirs: "op_old_copies" => [ListOldDataDirs],
    OldData: "op_old_data" => [OldData],
    PackData: "op_pack_data" => [SendData, Data, Compression],
    PackOldDataDir: "op_pack_copy" => [MoveOldDataDir, Compression],
    ReceiveArchive: "take_in" => [SendData, Compression],
    RemoveOldDataDirs: "op_remove_copies" => [RemoveOldDataDirs],

    // Files.
    Disk: "op_disk" => [Disk],
    KeepFiles: "op_keep" => [KeepFiles],
    MakeDirectories: "op_make_directories" => [MakeDirectories],
    PutBackFile: "op_put_back_file" => [PutBackFile],
    PutFile: "op_put" => [PutFile],
    ReadFiles: "op_read_files" => [ReadFiles],
    Rename: "op_rename" => [Rename],
    RestoreFiles: "op_put_back" => [RestoreFiles],
    SetOwner: "op_own" => [SetOwner],
    Stat: "op_stat" => [Stat],
    WriteFile: "op_write" => [WriteFile],

    // Transfers.
    DiscardInput: "cat >/dev/null" => [],
    ListCodecs: "list_codecs" => [Compression],
    ReadRange: "op_range" => [ReadDataDir, Compression],
    ReceiveFile: "receive" => [Receive],
    StreamFile: "op_stream" => [ReadDataDir, Compression],

    // The records of runs.
    AppendJournal: "op_append_journal" => [AppendJournal],
    ClearMarker: "op_clear_marker" => [ClearMarker],
    Leftovers: "all_leftovers own" => [Leftovers],
    LeftoversWithAnyFreeze: "all_leftovers any" => [Leftovers],
    ReadJournal: "op_read_journal" => [ReadJournal],
    ReadMarker: "op_read_marker" => [ReadMarker],
    ReportDetached: "tell" => [Detached],
    StartDetached: "begin" => [Detached],
    WriteMarker: "op_write_marker" => [WriteMarker],

    // The commands of runbooks and inventories.
    Freeze: "op_freeze" => [Freeze],
    FreezeCheck: "op_freeze_check" => [FreezeCheck],
    Run: "cd /; as_asked sh -c \"$command\"" => [Run],
    RunQuery: "op_run_look" => [RunQuery],
    RunWithSecrets: "op_run_secretly" => [Run],
    Thaw: "op_thaw" => [Thaw],

    // The Kubernetes control plane.
    InspectControlPlane: "op_inspect_control_plane" => [InspectControlPlane],
    /// The script that starts the pods again if the run is lost. The host runs it without the transport.
    ReturnControlPlane: "return_unattended \"$1\"" => [Common, ControlPlane],
    StartControlPlane: "op_start_control_plane" => [StartControlPlane],
    StopControlPlane: "op_stop_control_plane" => [StopControlPlane],

    // The host and its network.
    Clock: "op_clock" => [Clock],
    InspectSudo: "op_inspect_sudo" => [InspectSudo],
    PeerListen: "op_peer_listen" => [PeerListen],
    PeerReach: "op_peer_reach" => [PeerReach],
    ProbePort: "op_probe_port" => [ProbePort],
    Reboot: "op_reboot" => [Reboot],
}

impl EntryPoint {
    pub fn assemble(self, manager: &dyn ServiceManager) -> String {
        format!("{}{}\n", self.assemble_functions(manager), self.command())
    }

    pub fn assemble_functions(self, manager: &dyn ServiceManager) -> String {
        let mut text = String::new();
        for fragment in self.list_fragments() {
            text.extend(strip_comments(fragment.text_for(manager)));
        }
        text
    }
}
