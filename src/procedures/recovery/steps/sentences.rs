//! The texts that the operator reads before and after a recovery, and the sentences that several recoveries share.

use super::remains::{HostRemains, Remains};
use crate::etcd_files::StoredBackup;
use crate::step::Site;

/// A text that is made sentence by sentence.
#[derive(Default)]
pub(super) struct Sentences(Vec<String>);

impl Sentences {
    pub(super) fn say(&mut self, sentence: impl Into<String>) {
        self.0.push(sentence.into());
    }

    /// A sentence about these hosts, if there are any. `{}` is the place of their names.
    pub(super) fn about(&mut self, hosts: &[impl AsRef<str>], sentence: &str) {
        if !hosts.is_empty() {
            let names: Vec<&str> = hosts.iter().map(AsRef::as_ref).collect();
            self.say(sentence.replacen("{}", &names.join(", "), 1));
        }
    }

    pub(super) fn text(&self) -> String {
        self.0.join(" ")
    }

    pub(super) fn users(&mut self, site: &Site<'_>, backup: &StoredBackup) {
        if backup.manifest.content.auth {
            let login = site.cluster.auth.user.as_deref().unwrap_or("no user");
            self.say(format!("Users and passwords are again those of the backup; etcdops will log in as: {login}."));
        }
    }

    pub(super) fn still_serving(&mut self, site: &Site<'_>, remains: &Remains<'_>) {
        if remains.model.has_quorum() {
            self.say(format!("{} has its quorum now, and all its data is replaced.", site.cluster.name));
        }
    }

    /// What the backup lacks, compared with the one before it and with the copy that it was made from.
    pub(super) fn gaps(&mut self, remains: &Remains<'_>, backup: &StoredBackup) {
        let fewer_keys = remains.library.and_then(|library| library.key_loss_warning(backup));
        for gap in fewer_keys.into_iter().chain(backup.manifest.lacks()) {
            self.say(format!("Beware: {gap}."));
        }
    }

    pub(super) fn restart_clients(&mut self, remains: &Remains<'_>) {
        self.say(
            "Restart the clients that saw later data (Kubernetes: kube-apiserver, then controllers and schedulers).",
        );
        if remains.has_static_pods() {
            self.say(
                "On each control-plane host type: crictl stop $(crictl ps -q --name 'kube-(apiserver|controller-manager|scheduler)'); kubelet \
                 starts them again.",
            );
        }
    }

    pub(super) fn without_unit(&mut self, remains: &Remains<'_>) {
        let sentence = "Nothing was stopped or fenced on hosts without a unit of etcd, or with a masked one: {}.";
        self.about(&remains.names(HostRemains::lacks_unit), sentence);
    }

    /// The dead hosts after a restore. `quorum`: they alone would have one.
    pub(super) fn not_fenced(&mut self, site: &Site<'_>, quorum: bool) {
        self.about(site.dead, "NOT fenced, because they were declared dead: {}; never switch them on with a network.");
        if quorum {
            self.say(
                "If they return together they form the old quorum and serve their own clients: keep their power off, or block them at the \
                 firewall, until they are wiped.",
            );
        }
    }
}
