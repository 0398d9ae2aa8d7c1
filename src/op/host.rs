//! Operations on a host. Each submodule defines an operation's parameters, script, response parser and equivalent
//! manual commands.

pub mod any_response;
pub mod append_journal;
pub mod append_wal;
pub mod archive_data_dir;
pub mod arm_revert_timer;
pub mod certificates;
pub mod check_flags;
pub mod clear_marker;
pub mod clock;
pub mod command;
pub mod delete_data;
pub mod detached;
pub mod disarm_revert_timer;
pub mod discard;
pub mod disk;
pub mod drop_override;
pub mod estimate_upload;
pub mod fence;
pub mod find_ca;
pub mod freeze;
pub mod freeze_check;
pub mod inspect_control_plane;
pub mod inspect_for_upgrade;
pub mod inspect_pod;
pub mod inspect_service;
mod inspect_sudo;
pub mod inspect_unit;
pub mod inspect_with_links;
pub mod issue_certificate;
pub mod keep_files;
pub mod leftovers;
pub mod log;
pub mod make_certificates;
pub mod make_directories;
pub mod move_aside;
pub mod old_data;
pub mod old_data_dirs;
pub mod peer;
pub mod peer_listen;
mod peer_probe;
pub mod peer_reach;
pub mod probe_port;
pub mod put_back_file;
pub mod put_file;
pub mod raise_revision;
pub mod read_certificates;
pub mod read_config;
pub mod read_data_dir;
pub mod read_files;
pub mod read_journal;
pub mod read_marker;
pub mod read_part;
pub mod reboot;
pub mod reconfigure;
pub mod reload;
pub mod remove_old_data_dirs;
pub mod renew_certificates;
pub mod restart;
pub mod restart_without;
pub mod restore;
pub mod restore_files;
pub mod retired;
pub mod run;
pub mod run_query;
pub mod sample;
pub mod script;
pub mod search_events;
pub mod search_log;
pub mod send_data;
pub mod served_certificates;
pub mod service_records;
pub mod set_override;
pub mod start;
pub mod start_control_plane;
pub mod stat;
pub mod stop;
pub mod stop_control_plane;
pub mod swap;
pub mod tag;
pub mod thaw;
pub mod upgrade;
pub mod upgrade_backups;
pub mod write_file;
pub mod write_marker;

use crate::base::frame::Frame;
use crate::base::id::RunId;
use crate::cluster::host::Host;
use crate::host::service::{Intent, ServiceState, manager_for_host};

use self::script::{Script, ScriptVariables};
use super::Response;
pub use super::response::HostResponse;
pub use crate::cluster::runs::marker::{self, Marker, RunAttempt};
pub use crate::host::service::LeftoversState;

pub use certificates::{CertificateState, CertificatesState};
pub use clock::ClockState;
pub use command::{Command, RunOutput};
pub use detached::DetachedState;
pub use estimate_upload::UploadEstimate;
pub use find_ca::{CaKey, CaState};
pub use inspect_pod::{PodExit, PodState};
pub use inspect_sudo::SudoIoLog;
pub use log::LogState;
pub use old_data::OldDataState;
pub use old_data_dirs::{OldDataDir, OldDataDirList};
pub use peer::{PeerState, PeerVerification};
pub use probe_port::{PortReply, PortState};
pub use read_certificates::PemFiles;
pub use read_part::FilePart;
pub use reboot::BOOT_ID;
pub use renew_certificates::{Issuer, Renewed};
pub use search_log::RecentLog;
pub use served_certificates::{ServedCertificate, certificate_mismatch};
pub use stat::PathState;
pub use tag::Tag;
pub use write_file::FileState;

/// A query or a change on a host.
pub trait Op: Sync {
    /// The operation in a few words, for errors and progress.
    fn description(&self) -> String;

    /// Builds the script for this host. Multi-step operations have no script, and are implemented by the transport.
    fn script(&self, _host: &Host) -> Result<Script, String> {
        Err(format!("to {} takes several steps", self.description()))
    }

    /// Whether this is a query that waits for nothing, so that it can share a request with others.
    fn is_brief(&self) -> bool {
        false
    }

    /// The service inspection that `script_variables` needs, if any.
    fn inspection(&self) -> Option<Inspection> {
        None
    }

    /// The variables of the script that depend on the service. An error refuses the operation.
    fn script_variables(&self, _host: &Host, _service: &ServiceState) -> Result<ScriptVariables, String> {
        Ok(ScriptVariables::new())
    }

    /// The text that the script reads from its input.
    fn stdin(&self) -> Result<Option<String>, String> {
        Ok(None)
    }

    /// The run whose files the operation accesses, if it specifies one.
    fn run_id(&self) -> Option<&RunId> {
        None
    }

    /// The commands that a person would type on the host, one per line; `None`: there is no short command.
    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        None
    }
}

/// A read-only operation with a typed response.
pub trait HostQuery: Op + Into<HostOp> {
    type Response: Response + Clone + Into<HostResponse>;

    /// Parses the script's output. For a multi-step query, the transport builds the response instead.
    fn parse_response(_records: &Frame) -> Result<Self::Response, String> {
        Err("this query needs several steps".to_owned())
    }
}

/// How fresh an inspection of the service must be.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inspection {
    /// Made together with the operation: other queries that start at that moment share it.
    Simultaneous,
    /// The inspection made by the preceding probe can be reused.
    Recent,
    /// Only the paths in etcd's settings are needed, so an inspection of the last few seconds can be reused.
    Earlier,
}

/// The host details needed to print manual commands.
pub struct ManualContext<'a> {
    pub host: &'a Host,
    /// The file that keeps etcd from starting.
    pub fence: &'a str,
    /// The service, if it was inspected.
    pub service: Option<&'a ServiceState>,
}

impl ManualContext<'_> {
    /// The commands for `intent` under the host's service manager.
    fn service_commands(&self, intent: Intent<'_>) -> Option<Vec<String>> {
        manager_for_host(self.host).manual_commands(self.host, self.fence, intent, self.service)
    }
}

/// Defines the `HostOp` enum and its conversions.
macro_rules! operations {
    (queries { $($query_file:ident::$query:ident,)* } changes { $($change_file:ident::$change:ident,)* }) => {
        /// The type of every operation.
        pub(super) mod all {
            $(pub use super::$query_file::$query;)*
            $(pub use super::$change_file::$change;)*
        }
        pub use all::*;

        /// Any operation on a host.
        #[derive(Clone, Debug, PartialEq)]
        pub enum HostOp {
            $($query($query),)*
            $($change($change),)*
        }

        $(impl From<$query> for HostOp {
            fn from(op: $query) -> Self {
                Self::$query(op)
            }
        })*

        $(impl From<$change> for HostOp {
            fn from(op: $change) -> Self {
                Self::$change(op)
            }
        })*

        impl std::ops::Deref for HostOp {
            type Target = dyn Op;

            fn deref(&self) -> &Self::Target {
                match self {
                    $(Self::$query(op) => op,)*
                    $(Self::$change(op) => op,)*
                }
            }
        }

        impl HostOp {
            /// Changes run detached and are recorded in the journal. Markers and copies of the journal are written directly.
            pub fn is_change(&self) -> bool {
                matches!(self, $(Self::$change(_))|*)
            }

            /// Parses the output of the operation's script.
            pub fn parse_response(&self, records: &Frame) -> Result<HostResponse, String> {
                match self {
                    $(Self::$query(_) => $query::parse_response(records).map(Into::into),)*
                    _ => Ok(HostResponse::Done),
                }
            }
        }
    };
}

operations! {
    queries {
        certificates::Certificates,
        check_flags::CheckFlags,
        clock::Clock,
        detached::Detached,
        disk::Disk,
        estimate_upload::EstimateUpload,
        find_ca::FindCa,
        find_ca::FindLocalCa,
        freeze_check::FreezeCheck,
        inspect_control_plane::InspectControlPlane,
        inspect_for_upgrade::InspectForUpgrade,
        inspect_pod::InspectPod,
        inspect_service::InspectService,
        inspect_sudo::InspectSudo,
        inspect_unit::InspectUnit,
        inspect_with_links::InspectWithLinks,
        issue_certificate::IssueCertificate,
        leftovers::Leftovers,
        log::Log,
        old_data_dirs::ListOldDataDirs,
        old_data::OldData,
        peer_listen::PeerListen,
        peer_reach::PeerReach,
        probe_port::ProbePort,
        read_certificates::ReadCertificates,
        read_config::ReadConfig,
        read_data_dir::LookUpEntries,
        read_data_dir::ReadCurrentData,
        read_data_dir::ReadV2Names,
        read_data_dir::ReadDataDir,
        read_data_dir::SampleKeys,
        read_data_dir::VerifyDataDir,
        read_files::ReadFiles,
        read_journal::ReadJournal,
        read_marker::ReadMarker,
        read_part::ReadPart,
        run_query::RunQuery,
        sample::Sample,
        search_events::SearchEvents,
        search_log::SearchLog,
        service_records::ServiceRecords,
        served_certificates::ServedCertificates,
        stat::Stat,
        upgrade_backups::UpgradeBackups,
    }
    changes {
        append_journal::AppendJournal,
        append_wal::AppendWal,
        arm_revert_timer::ArmRevertTimer,
        clear_marker::ClearMarker,
        archive_data_dir::ArchiveDataDir,
        delete_data::DeleteData,
        disarm_revert_timer::DisarmRevertTimer,
        discard::Discard,
        drop_override::DropOverride,
        fence::Fence,
        freeze::Freeze,
        keep_files::KeepFiles,
        make_certificates::MakeCertificates,
        make_directories::MakeDirectories,
        move_aside::MoveAside,
        restore_files::RestoreFiles,
        put_back_file::PutBackFile,
        put_file::PutFile,
        raise_revision::RaiseRevision,
        reboot::Reboot,
        reconfigure::Reconfigure,
        reload::Reload,
        remove_old_data_dirs::RemoveOldDataDirs,
        renew_certificates::RenewCertificates,
        restart::Restart,
        restart_without::RestartWithout,
        restore::Restore,
        retired::RelayFile,
        retired::Rename,
        retired::SetOwner,
        run::Run,
        send_data::SendData,
        set_override::SetOverride,
        start::Start,
        start_control_plane::StartControlPlane,
        stop::Stop,
        stop_control_plane::StopControlPlane,
        swap::Swap,
        thaw::Thaw,
        upgrade::Upgrade,
        write_file::WriteFile,
        write_marker::WriteMarker,
    }
}
