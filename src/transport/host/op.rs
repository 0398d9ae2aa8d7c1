//! The operations on a host. Each has one function with its script, its values, the reader of its answer, and the commands to type.

mod data;
mod files;
mod peer;
mod record;
mod run;
mod service;

use std::fmt::Display;

use super::frame::Frame;
use crate::cluster::host::Host;
use crate::op::host::{HostAnswer, HostOp};

pub(super) use data::{Folders, on_old_data};
pub(super) use record::{held_by, state};

/// Shell variables with their values.
pub(super) type Values = Vec<(&'static str, String)>;

/// One operation on one host, or one step of an operation that takes several.
pub(super) struct Operation {
    /// The shell functions that its script needs.
    pub(super) functions: Vec<&'static str>,
    /// The shell command that calls them.
    pub(super) call: &'static str,
    pub(super) values: Values,
    /// Reads the answer from the records that the script reports.
    pub(super) read: fn(&Frame) -> Result<HostAnswer, String>,
    /// The commands that a person would type for it, one per line; none if there is no short command.
    pub(super) typed: Vec<String>,
}

impl Operation {
    pub(super) fn new(functions: &[&'static str], call: &'static str) -> Self {
        Self {
            functions: functions.to_vec(),
            call,
            values: Values::new(),
            read: |_| Ok(HostAnswer::Done),
            typed: Vec::new(),
        }
    }

    pub(super) fn with(mut self, name: &'static str, value: impl Display) -> Self {
        self.values.push((name, value.to_string()));
        self
    }

    pub(super) fn flag(self, name: &'static str, value: bool) -> Self {
        self.with(name, if value { "yes" } else { "no" })
    }

    /// An empty value if there is none.
    fn maybe(self, name: &'static str, value: Option<impl Display>) -> Self {
        self.with(name, value.map_or_else(String::new, |value| value.to_string()))
    }

    fn read(self, read: fn(&Frame) -> Result<HostAnswer, String>) -> Self {
        Self { read, ..self }
    }

    fn typed(self, typed: Vec<String>) -> Self {
        Self { typed, ..self }
    }
}

/// The operation on this host. An error says why it cannot be carried out there in one step.
pub(super) fn of(op: &HostOp, host: &Host) -> Result<Operation, String> {
    Ok(match op {
        HostOp::Log { since, lines, contains } => service::log(host, since.as_ref(), *lines, contains.as_ref()),
        HostOp::Leftovers => service::leftovers(host),
        HostOp::Start { enable, unfence } => service::start(host, *enable, *unfence),
        HostOp::Stop { disable, start_again } => service::stop(host, *disable, start_again.as_ref()),
        HostOp::Restart => service::plain(host, "op_restart"),
        HostOp::RestartWithout { name } => service::named(host, "op_drop_override\nop_restart", name)?,
        HostOp::Reboot { boot } => run::reboot(boot),
        HostOp::Upgrade { version, from } => service::upgrade(host, version, from),
        HostOp::Reload => service::plain(host, "op_reload"),
        HostOp::Fence { last } => service::fence(host, *last),
        HostOp::Override { name, .. } => service::named(host, "op_override", name)?,
        HostOp::DropOverride { name } => service::named(host, "op_drop_override", name)?,
        HostOp::ArmLease { name, after, .. } => service::arm_lease(host, name, after)?,
        HostOp::DisarmLease { name } => service::named(host, "op_disarm_lease", name)?,
        HostOp::Stat { path } => files::stat(path),
        HostOp::Disk { path } => files::disk(path),
        HostOp::WriteFile { path, content, mode, owner, was } => {
            files::write(path, content, (mode.as_ref(), owner.as_ref()), was.as_ref())
        }
        HostOp::PutFile { path, sha256, mode, owner, .. } => files::put(path, sha256, (mode.as_ref(), owner.as_ref())),
        HostOp::Carry { path, sha256, .. } => files::carry(path, sha256),
        HostOp::Discard { path } => files::discard(host, path),
        HostOp::Rename { from, to } => files::rename(from, to),
        HostOp::MoveAside { path, to } => files::move_aside(path, to),
        HostOp::Own { path, owner, mode } => files::own(path, owner, mode.as_ref()),
        HostOp::ColdCopy { data_dir, wal_dir, to, v2 } => data::cold_copy(host, (data_dir, wal_dir.as_ref()), to, *v2),
        HostOp::Restore(restore) => data::restore(host, restore),
        HostOp::Swap { path, new, old } => data::swap(path, new, old),
        HostOp::OldData { data_dir, wal_dir } => data::old(host, (data_dir, wal_dir.as_ref())),
        HostOp::DeleteData { data_dir, wal_dir, kept_on, kept, sha256, .. } => {
            data::delete(host, (data_dir, wal_dir.as_ref()), (kept_on, kept), sha256)
        }
        HostOp::OldCopies { whole } => data::old_copies(host, *whole),
        HostOp::RemoveCopies { paths } => data::remove_copies(host, paths),
        HostOp::ReadMarker => record::read_marker(),
        HostOp::WriteMarker { marker, adopt } => record::write_marker(marker, *adopt)?,
        HostOp::ClearMarker { life, .. } => record::clear_marker(host, life.as_ref())?,
        HostOp::ReadJournal { .. } => record::read_journal(),
        HostOp::AppendJournal { from_seq, life, held, .. } => record::append_journal(*from_seq, life.as_ref(), *held)?,
        HostOp::Detached { .. } => record::detached(),
        HostOp::Run { command, become_root, look } => run::run(command, *become_root, *look),
        HostOp::Freeze { at_most } => run::freeze(host, at_most.as_ref())?,
        HostOp::Thaw => run::thaw(host)?,
        HostOp::FreezeCheck => run::freeze_check(host)?,
        HostOp::Clock => run::clock(),
        HostOp::Certificates => run::certificates(),
        HostOp::KeepFiles { paths } => files::keep(paths, "op_keep"),
        HostOp::PutBack { paths } => files::keep(paths, "op_put_back"),
        HostOp::PeerListen { port, connections, .. } => peer::listen(*port, connections.as_ref()),
        HostOp::PeerReach { address, port, patient, .. } => peer::reach(address, *port, *patient),
        HostOp::InspectService
        | HostOp::ReadConfig
        | HostOp::ReadCopy
        | HostOp::ReadPart { .. }
        | HostOp::SendData { .. }
        | HostOp::ShownCertificates
        | HostOp::FindAuthority(_)
        | HostOp::IssueCertificate(_)
        | HostOp::RenewCertificates(_)
        | HostOp::MakeCertificates(_)
        | HostOp::ServiceRecords { .. } => return Err(format!("to {} takes several steps", op.what())),
    })
}
