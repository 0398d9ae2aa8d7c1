//! Simulates changes on a host: to its unit, its files, and the markers and journals of runs.

use std::sync::Arc;

use super::hostops::freeze_unsupported;
use super::state::{FileEntry, ScheduledEvent, State};
use etcdops::host::service::find_override_conflict;
use etcdops::op::host::{HostOp, HostResponse, Marker};
use etcdops::op::{self, Fault};

/// In milliseconds.
const REBOOT_TIME: u64 = 40_000;

impl State {
    pub(super) fn change(&mut self, host: usize, op: &HostOp) -> Result<HostResponse, (Fault, String)> {
        match op {
            HostOp::Start(_) | HostOp::Stop(_) | HostOp::ArchiveDataDir(_) | HostOp::Restart(_) | HostOp::Fence(_) => {
                self.change_unit(host, op)?;
            }
            HostOp::RestartWithout(op::RestartWithout { name }) => {
                self.drop_override(host, name);
                self.change_unit(host, &op::Restart.into())?;
            }
            HostOp::SetOverride(op::SetOverride { name, settings, .. }) => {
                if let Some(reason) = find_override_conflict(&self.hosts[host].overrides, name) {
                    return Err((Fault::Refused, reason));
                }
                self.set_override(host, name, settings).map_err(|reason| (Fault::Refused, reason))?;
            }
            HostOp::Reboot(op::Reboot { boot_id }) => {
                if boot_id.trim() == format!("boot-{}", self.hosts[host].boots) {
                    self.transfer_leadership(host, None);
                    self.exit(host, 0, "received signal: terminated; shutting down");
                    self.power_off(host);
                    self.schedule_after(REBOOT_TIME, ScheduledEvent::HostReturns(host));
                }
            }
            // `change_control_plane` has already handled these.
            HostOp::StopControlPlane(_) | HostOp::StartControlPlane(_) => {}
            HostOp::Upgrade(upgrade) => self.upgrade(host, upgrade)?,
            HostOp::Reconfigure(change) => self.reconfigure(host, change)?,
            HostOp::Reload(_) => self.hosts[host].unit.stale = false,
            HostOp::DropOverride(op::DropOverride { name }) => {
                self.drop_override(host, name);
            }
            HostOp::ArmRevertTimer(op::ArmRevertTimer { name, after, turn, .. }) => {
                let length = super::milliseconds(after.0) + super::milliseconds(turn.0);
                self.hosts[host].revert_timers.insert(name.clone(), self.now + length);
                self.schedule_after(length, ScheduledEvent::RevertTimer(host, name.clone()));
            }
            HostOp::DisarmRevertTimer(op::DisarmRevertTimer { name }) => {
                self.hosts[host].revert_timers.remove(name);
            }
            HostOp::Freeze(_) | HostOp::Thaw(_) => {
                if !self.hosts[host].agent {
                    return Err(freeze_unsupported());
                }
                self.hosts[host].frozen = matches!(op, HostOp::Freeze(_));
            }
            HostOp::Run(op::Run { command, .. }) => {
                self.check_copy_is_offline(host, command);
                return Ok(HostResponse::CommandOutput(self.run_command(host, command)));
            }
            HostOp::WriteMarker(op::WriteMarker { marker, adopt }) => self.write_marker(host, marker, *adopt)?,
            HostOp::ClearMarker(op::ClearMarker { run, attempt }) => {
                let is_same_attempt =
                    |marker: &Marker| attempt.as_ref().is_none_or(|attempt| marker.attempt() == *attempt);
                self.hosts[host].marker.take_if(|marker| marker.run == *run && is_same_attempt(marker));
            }
            HostOp::AppendJournal(_) => self.append_journal(host, op)?,
            HostOp::RenewCertificates(renewal) => self.renew_certificates(host, renewal)?,
            HostOp::MakeCertificates(request) => self.make_certificates(host, request)?,
            HostOp::PutBackFile(put_back) => self.put_back_file(host, put_back)?,
            HostOp::AppendWal(append) => self.append_wal(host, append)?,
            HostOp::RaiseRevision(raise) => self.raise_revision(host, raise.to)?,
            HostOp::SendData(_) => self.send_data(host, op)?,
            HostOp::DeleteData(_) => self.delete_data(host, op)?,
            HostOp::RemoveOldDataDirs(op::RemoveOldDataDirs { paths }) => {
                self.hosts[host].files.retain(|path, _| !paths.contains(path));
            }
            files => self.change_files(host, files)?,
        }
        Ok(HostResponse::Done)
    }

    fn append_journal(&mut self, host: usize, op: &HostOp) -> Result<(), (Fault, String)> {
        let HostOp::AppendJournal(op::AppendJournal { run, attempt, requires_marker, from_seq, text, summary }) = op
        else {
            return Ok(());
        };

        let marker = self.hosts[host].marker.as_ref();
        if *requires_marker && marker.is_none() {
            return Err((Fault::Refused, "the run's marker is gone".to_owned()));
        }
        if let Some(marker) =
            marker.filter(|marker| attempt.as_ref().is_some_and(|attempt| marker.attempt() != *attempt))
        {
            return Err((Fault::Refused, held_by(marker)));
        }

        self.hosts[host].check_disk_space("/var/lib/etcdops")?;
        let lines = self.hosts[host].journals.entry(run.as_str().to_owned()).or_default();
        let before = usize::try_from(from_seq.saturating_sub(1)).unwrap_or(usize::MAX);
        if lines.len() < before {
            let reason = format!("the copy of the journal ends at record {}, before {from_seq}", lines.len());
            return Err((Fault::Refused, reason));
        }

        // Keep the lines that are unchanged, so that forks of the world can go on sharing them.
        let mut kept = before;
        let mut new = text.as_str();
        let after = |text, line: &str| str::strip_prefix(text, line)?.strip_prefix('\n');
        while let Some(rest) = lines.get(kept).and_then(|line| after(new, line)) {
            (kept, new) = (kept + 1, rest);
        }
        if kept < lines.len() || !new.is_empty() {
            lines.truncate(kept);
            lines.extend(new.lines().map(Arc::from));
        }

        self.hosts[host].summaries.insert(run.clone(), summary.clone());
        Ok(())
    }

    fn change_unit(&mut self, host: usize, op: &HostOp) -> Result<(), (Fault, String)> {
        let ignores_mask = self.hosts[host].unit.masked && matches!(op, HostOp::Fence(_));
        if !self.hosts[host].unit.exists && !ignores_mask {
            let unit = &self.hosts[host].unit.name;
            return Err((Fault::Missing, format!("Unit {unit}.service could not be found.")));
        }

        match op {
            HostOp::Start(op::Start { unfence: false, .. }) if self.hosts[host].unit.fenced => {
                let fence = "/etc/systemd/system/etcd.service.d/zz-etcdops-fence.conf";
                return Err((Fault::Refused, format!("etcd is fenced on this host: {fence}")));
            }
            HostOp::Start(op::Start { enable, .. }) => {
                self.hosts[host].unit.fenced = false;
                self.hosts[host].start_again = None;
                self.hosts[host].unit.enabled |= *enable;
                self.start_unit(host);
            }
            HostOp::ArchiveDataDir(op::ArchiveDataDir { data_dir, to, .. }) => {
                self.archive_data_dir(host, data_dir, to)?;
            }
            HostOp::Stop(op::Stop { disable, start_again }) => {
                let after = start_again.map(|after| super::milliseconds(after.0));
                self.hosts[host].start_again = after.map(|after| self.now + after);
                if let Some(after) = after {
                    self.schedule_after(after, ScheduledEvent::RestartTimer(host));
                }
                self.stop_process(host);
                if *disable {
                    self.hosts[host].unit.enabled = false;
                }
            }
            HostOp::Restart(_) => {
                self.stop_process(host);
                self.start_unit(host);
            }
            _ => {
                self.hosts[host].check_disk_space("/etc/systemd/system")?;
                self.hosts[host].unit.fenced = true;
                self.stop_process(host);
            }
        }
        Ok(())
    }

    fn change_files(&mut self, host: usize, op: &HostOp) -> Result<(), (Fault, String)> {
        let target = &mut self.hosts[host];
        match op {
            HostOp::WriteFile(op::WriteFile { path, content, mode, owner, expected }) => {
                target.check_unchanged(path, expected.as_ref())?;
                if let Some(old) = target.files.get(path).filter(|old| !old.dir).cloned() {
                    let kept = format!("/var/lib/etcdops/kept{path}");
                    target.files.entry(kept).or_insert(old);
                }
                target.write_file(path, content, mode.as_deref(), owner.as_deref())?;
                target.update_certificate_file(path, content);
                target.unit.stale |= path.contains("/systemd/system/");
                Ok(())
            }
            HostOp::PutFile(op::PutFile { sha256, path, mode, owner, .. }) => {
                // Content is represented by its digest.
                target.write_file(path, &format!("sha256:{sha256}"), mode.as_deref(), owner.as_deref())
            }
            HostOp::RelayFile(op::RelayFile { from, file, path, sha256 }) => {
                self.relay_file(host, from, file, path, sha256)
            }
            HostOp::Discard(op::Discard { path }) => target.discard(path),
            HostOp::Rename(op::Rename { from, to }) => target.rename(from, to),
            HostOp::MoveAside(op::MoveAside { path, to }) => target.move_aside(path, to),
            HostOp::SetOwner(op::SetOwner { path, owner, mode }) => target.set_owner(path, owner, mode.as_deref()),
            HostOp::Restore(restore) => self.restore(host, restore),
            HostOp::Swap(op::Swap { path, new, old }) => target.swap(path, new, old),
            other => Err((Fault::Unsupported, format!("{} is not simulated", other.description()))),
        }
    }

    fn write_marker(&mut self, host: usize, marker: &Marker, adopt: bool) -> Result<(), (Fault, String)> {
        self.hosts[host].check_disk_space("/var/lib/etcdops")?;
        if let Some(other) = &self.hosts[host].marker
            && (other.run != marker.run || !adopt && other.attempt() != marker.attempt())
        {
            return Err((Fault::Refused, held_by(other)));
        }
        self.hosts[host].marker = Some(marker.clone());
        Ok(())
    }

    /// Creates or replaces a file or directory, without any checks.
    pub(super) fn put_file(&mut self, host: usize, path: &str, entry: FileEntry) {
        self.hosts[host].files.insert(path.to_owned(), entry);
    }
}

fn held_by(marker: &Marker) -> String {
    format!("run {} of {} holds this host since {} ({})", marker.run, marker.who, marker.since, marker.doing)
}
