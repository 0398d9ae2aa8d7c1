//! The action `recovery.from_v2_backup`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::recovery_dead;
use super::remains::Remains;
use super::sentences::Sentences;
use crate::base::clock::rfc3339;
use crate::cluster::observed::Remembered;
use crate::etcd_files::{Form, StoredBackup};
use crate::op::Observations;
use crate::step::{Action, ActionKind, Output, Probe, Risk, Site, conflict};

/// Finds the part of each host when data of the v2 API comes back, and says what that loses. A look: for `facts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromV2Backup {
    /// The name of the backup.
    pub backup: String,
    /// The host on which it is unpacked.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// The hosts of the cluster if the backup names none, as the output of `etcdctl backup` does not: `inventory.member_hosts`.
    #[schemars(extend("x-host" = true))]
    pub otherwise: Vec<String>,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: Remembered,
}

pub const KIND: ActionKind = ActionKind::of::<RecoveryFromV2Backup>("recovery.from_v2_backup").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("stopped", "The new members, and other hosts that could serve old data."),
    Output::list("joiners", "The hosts that join the first member."),
    Output::text("loss", "What the recovery loses, in words."),
    Output::text("afterwards", "What the operator must know afterwards, in words."),
];

impl Action for RecoveryFromV2Backup {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        format!("find out what a recovery from {} needs and loses", self.backup)
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        if site.dead.contains(&self.host) {
            return conflict(recovery_dead::cannot_take_part(&self.host));
        }
        let remains = Remains::ask(site, seen)?;
        let backup = remains.backup(&self.backup)?;
        let urls: Vec<&String> = backup.manifest.content.peer_urls().collect();
        let recorded = site.cluster.hosts.iter().filter(|host| remains.has_peer_url(host, &urls));
        let recorded: Vec<String> = recorded.map(|host| host.name.clone()).collect();
        let members = if recorded.is_empty() { &self.otherwise } else { &recorded };
        let is_member = |name: &str| name == self.host || members.iter().any(|member| member == name);
        let joiners = remains.names(|host| !host.lacks_unit() && is_member(host.name) && host.name != self.host);
        Ok(json!({
            "stopped": remains.names(|host| !host.lacks_unit() && (is_member(host.name) || remains.may_serve(host))),
            "joiners": joiners,
            "loss": self.loss(site, &remains, backup, &joiners),
            "afterwards": self.afterwards(site, &remains, backup),
        }))
    }
}

impl RecoveryFromV2Backup {
    fn loss(&self, site: &Site<'_>, remains: &Remains<'_>, backup: &StoredBackup, joiners: &[&str]) -> String {
        let mut text = Sentences::default();
        text.say(format!(
            "Everything written after backup {} (taken {}) is lost to clients, of the v2 API and of the new one.",
            self.backup,
            rfc3339(backup.manifest.taken)
        ));
        text.users(site, backup);
        text.gaps(remains, backup);
        text.still_serving(site, remains);
        text.say(format!("{} alone becomes the cluster.", self.host));
        text.about(joiners, "Then these join it: {}.");
        text.text()
    }

    fn afterwards(&self, site: &Site<'_>, remains: &Remains<'_>, backup: &StoredBackup) -> String {
        let (taken, age) = (rfc3339(backup.manifest.taken), backup.manifest.age(site.run.reference_time()));
        let mut text = Sentences::default();
        text.say(format!("Lost: everything written after {taken}, {age} before this run, through either API."));
        if backup.manifest.form != Form::DataDir {
            text.say("The cluster has a new ID.");
        }
        text.say(
            "Its members are new: take a backup of it now (etcdops backup --offline HOST, for the v2 data). Look at the keys with \
             ETCDCTL_API=2 etcdctl ls --recursive. Restart the clients that watch etcd, because its indexes went back.",
        );
        text.say(format!(
            "The old data is next to each data directory (in a mount point, inside it) as *.etcdops-{}*.",
            site.run
        ));
        text.without_unit(remains);
        text.not_fenced(site, recovery_dead::have_quorum(site, &self.known, Some(backup), remains.copies()));
        text.text()
    }
}
