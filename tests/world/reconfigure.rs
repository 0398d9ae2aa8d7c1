//! A change of settings with a restart, and its rollback.

use super::World;
use super::state::{FileEntry, State};
use etcdops::host::service::static_pod::find_replaced_manifest;
use etcdops::op::host::reconfigure::Reconfiguration;
use etcdops::op::host::upgrade::SettingsEdit;
use etcdops::op::{Fault, Reconfigure};

/// The previous content of a file is kept under this prefix, followed by its path.
fn saved_prefix(id: &str) -> String {
    format!("/var/lib/etcdops/kept/settings-{id}")
}

impl State {
    pub(super) fn reconfigure(&mut self, host: usize, change: &Reconfigure) -> Result<(), (Fault, String)> {
        let prefix = saved_prefix(&change.id);
        let reason = match &change.change {
            Reconfiguration::Restore { reason } => reason.clone(),
            Reconfiguration::Apply(edits) => {
                self.write_configuration(host, &prefix, edits)?;
                self.reload_and_restart(host);
                if self.hosts[host].process.is_some() {
                    return Ok(());
                }
                "etcd did not start with the new settings".to_owned()
            }
        };

        let files = &mut self.hosts[host].files;
        let saved = files.range(prefix.clone()..).take_while(|(path, _)| path.starts_with(&prefix));
        let saved: Vec<(String, FileEntry)> = saved.map(|(path, entry)| (path.clone(), entry.clone())).collect();
        if saved.is_empty() {
            return Err((Fault::Refused, format!("{reason}. There is nothing to restore")));
        }

        for (path, entry) in saved {
            files.remove(&path);
            files.insert(path[prefix.len()..].to_owned(), entry);
        }

        self.reload_and_restart(host);
        Err((Fault::Refused, format!("{reason}. The previous configuration was restored")))
    }

    fn write_configuration(
        &mut self,
        host: usize,
        prefix: &str,
        edits: &[SettingsEdit],
    ) -> Result<(), (Fault, String)> {
        let target = &mut self.hosts[host];
        for edit in edits {
            target.check_unchanged(&edit.path, Some(&edit.expected))?;
            let present =
                target.files.get(&edit.path).or_else(|| target.files.get(&find_replaced_manifest(&edit.path)?));
            let present = present.cloned().unwrap_or_else(|| FileEntry::file("", "root:root"));
            target.write_file(&edit.path, &edit.content, Some(&present.mode), None)?;
            target.files.insert(format!("{prefix}{}", edit.path), present);
        }
        Ok(())
    }

    fn reload_and_restart(&mut self, host: usize) {
        self.hosts[host].unit.stale = false;
        self.stop_process(host);
        self.start_unit(host);
    }
}

impl World {
    /// A setting of the running etcd. `None`: it is not set, or etcd does not run.
    pub fn running_setting(&self, host: &str, name: &str) -> Option<String> {
        let state = self.state();
        state.hosts[state.find(host)?].process.as_ref()?.setting(name).map(str::to_owned)
    }
}
