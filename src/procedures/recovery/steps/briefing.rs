//! What the operator reads before and after a recovery: the loss, warnings and next steps.

use std::fmt::Display;

use super::remains::Remains;
use crate::backup_list::{BackupList, Lineage, StoredBackup};
use crate::base::hint::etcdops;
use crate::base::humanize::{abbreviate_inline, format_count, format_thousands};
use crate::base::quote::join;
use crate::cluster::observed::{Authentication, LastKnownState};
use crate::etcd_files::{ClientData, Manifest};
use crate::findings::login::etcdctl_argv;
use crate::procedures::recovery::assess::Loss;
use crate::procedures::recovery::assess::text::list;
use crate::step::StepContext;
use crate::step::api_server::list_node_replacement_steps;
use crate::step::briefing::{Briefing, NextStep};

/// Collects the texts of one recovery. Every statement about its loss comes from one [`Loss`].
pub(super) struct RecoveryBriefing<'a> {
    context: &'a StepContext<'a>,
    remains: &'a Remains<'a>,
    loss: &'a Loss,
    pub(super) diff: Vec<String>,
    warnings: Vec<String>,
    next_steps: Vec<NextStep>,
    pub(super) has_patroni: bool,
    /// The evidence that authentication is enabled now, if the restore disables it.
    pub(super) lost_authentication: Option<String>,
}

impl<'a> RecoveryBriefing<'a> {
    pub(super) fn new(context: &'a StepContext<'a>, remains: &'a Remains<'a>, loss: &'a Loss) -> Self {
        Self {
            context,
            remains,
            loss,
            diff: Vec::new(),
            warnings: loss.warnings(),
            next_steps: Vec::new(),
            has_patroni: false,
            lost_authentication: None,
        }
    }

    pub(super) fn warn(&mut self, text: impl Into<String>) {
        self.warnings.push(text.into());
    }

    pub(super) fn add_next_step(&mut self, text: impl Into<String>, command: impl Display) {
        self.next_steps.push(NextStep::new(text, command));
    }

    /// `result` is the sentence after a successful run.
    pub(super) fn finish(self, result: String) -> Briefing {
        Briefing {
            data_loss: self.loss.summary(),
            diff: self.diff,
            warnings: self.warnings,
            result,
            next_steps: self.next_steps,
            ..Briefing::default()
        }
    }

    /// The warnings for a backup that replaces all data. `copy_of`: the host from whose data it was just made.
    pub(super) fn warn_of_replaced_data(
        &mut self,
        backup: &StoredBackup,
        known: &LastKnownState,
        copy_of: Option<&str>,
    ) {
        let cluster = self.context.cluster;
        if let Some(store) = self.remains.backup_store {
            let lineage = Lineage::of(store, cluster, known);
            for (reason, names) in
                store.group_newer_by_skip_reason(&backup.manifest, &lineage, self.context.run.reference_time())
            {
                let backups = if names.len() == 1 { "backup" } else { "backups" };
                self.warn(format!("Skips the newer {backups} {} ({reason}).", abbreviate_inline(&names)));
            }
            self.warn_of_higher_revision(store, &backup.manifest, known);
        }

        if self.remains.is_serving {
            self.warn(format!("{} has quorum and is serving. All its data is replaced.", cluster.name));
        }

        self.warn_of_authentication(backup, known, copy_of);
    }

    /// Says how the restore changes who can access the cluster.
    fn warn_of_authentication(&mut self, backup: &StoredBackup, known: &LastKnownState, copy_of: Option<&str>) {
        let cluster = self.context.cluster;
        if backup.manifest.has_auth_disabled() {
            self.warn("Authentication is disabled. The cluster accepts any client until you enable it again.");
        } else if backup.manifest.content.auth {
            let login = cluster.auth.user.as_ref().map_or("without a user".to_owned(), |user| format!("as {user}"));
            let users = match copy_of {
                Some(host) => format!("The users and passwords of {host} are kept"),
                None => "Users and passwords revert to those in the backup".to_owned(),
            };
            self.warn(format!("{users}. etcdops connects {login}."));
        } else if let Some(evidence) = self.find_authentication(backup, known) {
            self.warn("After the restore, any client that can connect has full access.");
            self.lost_authentication = Some(evidence);

            let host = self.remains.hosts.first().map(|host| host.name);
            let command = format!("ETCDCTL_API=3 {} auth enable", join(etcdctl_argv(cluster, host)));
            self.add_next_step("Create the missing users and roles, then enable authentication", command);
        }
    }

    /// Names an earlier backup that goes further. Only the operator knows whether its date is wrong.
    fn warn_of_higher_revision(&mut self, store: &BackupList, chosen: &Manifest, known: &LastKnownState) {
        let Some(furthest) = store.find_highest_revision_before(chosen.source.cluster_id, chosen.taken) else { return };
        let Manifest { name, taken, source, content, .. } = &furthest.manifest;
        let revision = content.store_revision();
        let is_abandoned = known.accepted.is_some_and(|state| state.abandons(source.cluster_id, *taken, revision));

        let is_in_loss = self.loss.is_in_other_backup();
        if chosen.is_original() && furthest.manifest.has_higher_revision_than(chosen) && !is_abandoned && !is_in_loss {
            let own = chosen.content.store_revision();
            self.warn(format!("Backup {name} is dated earlier, but has a higher revision ({revision}, not {own})."));
        }
    }

    /// The best evidence that the data which `backup` replaces has authentication enabled.
    fn find_authentication(&self, backup: &StoredBackup, known: &LastKnownState) -> Option<String> {
        let cluster = self.context.cluster;
        // The WAL that is still to be replayed may enable it.
        if backup.is_forecast && self.remains.data_dirs().any(|data_dir| data_dir.wal_span.is_some()) {
            return None;
        }

        if self.remains.data_dirs().any(|data_dir| data_dir.auth_enabled) {
            return Some("it is enabled in the current data".to_owned());
        }
        if matches!(known.authentication, Some(Authentication::Enabled)) {
            return Some(format!("it was enabled when {} was last seen", cluster.name));
        }

        // Current data with authentication disabled outweighs the weaker evidence below.
        let has_current_data =
            self.remains.data_dirs().any(|data_dir| data_dir.is_intact() && data_dir.revision >= known.revision.max(2));
        if has_current_data {
            return None;
        }

        if matches!(known.authentication, Some(Authentication::Configured)) {
            return Some(format!("{} had users or roles when it was last seen", cluster.name));
        }

        let store = self.remains.backup_store?;
        let lineage = Lineage::of(store, cluster, known);
        let newest = &store.newest_of_any_form(&lineage, self.context.run.reference_time())?.manifest;
        if newest.content.auth && newest.is_newer_than(&backup.manifest) {
            return Some(format!("it is enabled in the newer backup {}", newest.name));
        }
        None
    }

    /// The hosts that cannot be fenced. `quorum`: the dead hosts alone would have one.
    pub(super) fn warn_of_unfenced_hosts(&mut self, quorum: bool, abandoned: &[String]) {
        let without_unit = self.remains.names(|host| host.lacks_unit() && !host.is_abandoned(abandoned));
        if !without_unit.is_empty() {
            self.warn(format!(
                "The etcd unit is missing or masked on {}, so nothing is fenced there.",
                list(&without_unit)
            ));
        }

        let dead = self.context.dead_hosts;
        if dead.is_empty() {
            return;
        }

        let names = list(dead);
        let is_single = dead.len() == 1;
        if quorum && is_single {
            self.warn(format!("If {names} comes back, it forms a second cluster with stale data."));
        } else if quorum {
            self.warn(format!("If {names} come back, they form a second cluster with stale data."));
        }

        let they_are = if is_single { "it is" } else { "they are" };
        self.add_next_step(format!("Keep {names} off the network until {they_are} wiped."), "");
    }

    /// Names the keys without which kube-apiserver cannot read the restored data, and does not become ready.
    pub(super) fn warn_of_encryption_keys(&mut self, clients: &ClientData) {
        let keys: Vec<String> = clients.encryption_keys.iter().map(ToString::to_string).collect();
        if !keys.is_empty() {
            self.warn(format!(
                "The backup has encrypted values. kube-apiserver needs {} in its EncryptionConfiguration to read them.",
                list(&keys)
            ));
        }
    }

    /// Says whether watch clients notice that the data has gone back in time. `raised`: the new revision.
    pub(super) fn warn_of_watchers(&mut self, raised: Option<u64>, kubernetes: bool) {
        self.warn(match (raised.map(format_thousands), kubernetes) {
            (Some(revision), true) => {
                format!("The revision is raised to {revision}, so Kubernetes reloads its caches.")
            }
            (Some(revision), false) => format!("The revision is raised to {revision}, so watch clients resync."),
            (None, true) => {
                "The revision is not raised. A kube-apiserver that keeps running serves stale data.".to_owned()
            }
            (None, false) => "The revision is not raised. Watch clients miss changes until they restart.".to_owned(),
        });
    }

    /// A raised revision makes etcd cancel the watches, so no client needs a restart.
    pub(super) fn advise_on_clients(&mut self, is_raised: bool, kubernetes: bool) {
        if !is_raised && !self.loss.is_nothing() {
            self.advise_client_restart(kubernetes);
        } else if is_raised && kubernetes {
            self.advise_controller_check();
        }
    }

    /// These controllers exit when they cannot renew their leases. In static pods, kubelet starts them again.
    fn advise_controller_check(&mut self) {
        if !self.remains.has_static_pods() && !self.remains.has_control_plane {
            self.add_next_step(
                "Check that kube-controller-manager and kube-scheduler are running. They exit when etcd is down.",
                "",
            );
        }
    }

    fn advise_client_restart(&mut self, kubernetes: bool) {
        if self.remains.has_control_plane {
            self.add_next_step(
                "Restart other clients that saw later data, such as kubelet on workers and API servers elsewhere.",
                "",
            );
        } else if kubernetes {
            self.add_next_step("Restart clients that saw later data, such as kube-apiserver.", "");
        } else if self.has_patroni {
            self.add_next_step("Restart other clients that saw later data. Patroni needs no restart.", "");
        } else {
            self.add_next_step("Restart clients that saw later data.", "");
        }
    }

    /// `members`: the hosts of the recovered cluster. `before`: its former number of voters. `fenced`: hosts that can
    /// rejoin.
    pub(super) fn advise_growing_back(&mut self, members: &[&str], before: usize, fenced: &[&str]) {
        let has_former_size = members.len() >= before;
        if has_former_size && fenced.is_empty() {
            return;
        }

        if self.remains.has_control_plane && fenced.is_empty() {
            self.next_steps.extend(list_node_replacement_steps(self.context.dead_hosts));
            return;
        }

        let mut sentences = Vec::new();
        if !fenced.is_empty() {
            sentences.push(format!("etcd stays fenced on {}", list(fenced)));
            sentences
                .push("Freeze configuration management there, or it registers a member that cannot start".to_owned());
        }

        let command = if has_former_size && let Some(host) = fenced.first() {
            sentences.push("To lift a fence, add the host".to_owned());
            etcdops("add-member").arg(host)
        } else {
            sentences.push(format!("Grow back to {}", format_count(before as u64, "member", "members")));
            etcdops("converge").arg("--members").arg(before)
        };
        self.add_next_step(sentences.join(". "), command);
    }

    /// Names the old data directories if any of these hosts has one.
    pub(super) fn advise_on_old_data(&mut self, hosts: &[&str]) {
        let has_old_data = self.remains.hosts.iter().any(|host| hosts.contains(&host.name) && host.has_data());
        if !has_old_data {
            return;
        }

        let data = format!("the old data (*.etcdops-{}.old)", self.context.run);
        if self.loss.is_in_old_data() || self.remains.is_serving {
            self.add_next_step(format!("Keep {data}. It may have the only copy of the lost writes."), "");
        } else {
            self.add_next_step(format!("Later, delete {data}"), etcdops("clean"));
        }
    }
}
