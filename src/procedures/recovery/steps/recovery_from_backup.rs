//! The action `recovery.from_backup`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::recovery_dead;
use super::remains::{HostRemains, Remains};
use super::revisions::Revisions;
use super::sentences::Sentences;
use crate::base::clock::rfc3339;
use crate::cluster::observed::Remembered;
use crate::etcd_files::StoredBackup;
use crate::host::service::ServiceSeen;
use crate::host::settings::renamed::has_gate;
use crate::op::Observations;
use crate::step::actions::service_inspect::member::{advertised, as_member};
use crate::step::restoring::tool;
use crate::step::{Action, ActionKind, Output, Probe, Risk, Site, conflict};

/// Finds the part of each host in a restore, and says what the restore loses. A look: for `facts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromBackup {
    /// The name of the backup.
    pub backup: String,
    /// The hosts of the new cluster.
    #[schemars(extend("x-host" = true))]
    pub members: Vec<String>,
    /// Raise the revision by this much.
    #[serde(default)]
    pub bump: u64,
    /// Without `bump`: raise it by 1000000000, or by twice the highest known revision if that is more.
    #[serde(default)]
    pub raise: bool,
    /// The host to which old data moves.
    #[serde(default)]
    pub old_data_on: Option<String>,
    /// The folder there.
    #[serde(default)]
    pub old_data_path: Option<String>,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: Remembered,
}

pub const KIND: ActionKind = ActionKind::of::<RecoveryFromBackup>("recovery.from_backup").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("stopped", "The new members, and other hosts that could serve old data."),
    Output::list("other_data", "Those other hosts that have a data directory."),
    Output::list("other_logs", "Those other hosts that have a separate log."),
    Output::list("leaving", "The members whose old data moves to another host."),
    Output::list("able", "The members that restore for themselves."),
    Output::text("helper", "The host that restores for the rest."),
    Output::bool("lent", "No host has the tool, so this machine lends its own."),
    Output::list("newcomers", "The members that must be configured."),
    Output::bool("in_turn", "The members must start one after another."),
    Output::text("initial_cluster", "The `initial-cluster` of the new cluster."),
    Output::number("bump", "The amount by which the restore raises the revision."),
    Output::number("revision", "The revision after the restore."),
    Output::text("loss", "What the restore loses, in words."),
    Output::text("afterwards", "What the operator must know afterwards, in words."),
];

impl Action for RecoveryFromBackup {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        format!("find out what a restore of {} needs and loses", self.backup)
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        if let Some(dead) = self.members.iter().find(|host| site.dead.contains(host)) {
            return conflict(recovery_dead::cannot_take_part(dead));
        }
        let remains = Remains::ask(site, seen)?;
        let backup = remains.backup(&self.backup)?;
        let revisions = Revisions::of(self, site, &remains, backup);
        Ok(Restoration { wanted: self, site, remains, backup, revisions }.output())
    }
}

struct Restoration<'a> {
    wanted: &'a RecoveryFromBackup,
    site: &'a Site<'a>,
    remains: Remains<'a>,
    backup: &'a StoredBackup,
    revisions: Revisions,
}

impl Restoration<'_> {
    fn output(&self) -> Value {
        let with_tool = self.with_tool(self.revisions.bump > 0);
        let lent = with_tool.is_empty();
        let (able, lacking): (Vec<&str>, Vec<&str>) = self.members().partition(|host| lent || with_tool.contains(host));
        let others_with = |path: fn(&ServiceSeen) -> bool| {
            self.remains.names(|host| self.is_other(host) && host.service.is_some_and(path))
        };
        let entries = self.units().map(|(service, site)| as_member(service, &site));
        json!({
            "stopped": self.members().chain(self.others()).collect::<Vec<_>>(),
            "other_data": others_with(|service| service.data_dir.is_some()),
            "other_logs": others_with(|service| service.wal_dir.is_some()),
            "leaving": self.leaving(),
            "able": able,
            "helper": able.iter().chain(&with_tool).next().filter(|_| !lacking.is_empty()),
            "lent": lent,
            "newcomers": self.newcomers(),
            "in_turn": self.start_in_turn(),
            "initial_cluster": entries.collect::<Vec<_>>().join(","),
            "bump": self.revisions.bump,
            "revision": self.revisions.after,
            "loss": self.loss(lent),
            "afterwards": self.afterwards(),
        })
    }

    fn members(&self) -> impl Iterator<Item = &str> {
        self.wanted.members.iter().map(String::as_str)
    }

    fn is_member(&self, host: &HostRemains<'_>) -> bool {
        self.members().any(|member| member == host.name)
    }

    /// Whether the host is left out of the new cluster, and must be stopped and fenced.
    fn is_other(&self, host: &HostRemains<'_>) -> bool {
        self.remains.may_serve(host) && !self.is_member(host) && !host.lacks_unit()
    }

    fn others(&self) -> Vec<&str> {
        self.remains.names(|host| self.is_other(host))
    }

    /// The units of the members, each with the site of its host.
    fn units(&self) -> impl Iterator<Item = (&ServiceSeen, Site<'_>)> {
        let members = self.remains.hosts.iter().filter(|host| self.is_member(host));
        members.filter_map(|host| Some((host.service?, Site { host: self.site.cluster.host(host.name), ..*self.site })))
    }

    /// The hosts with a tool that restores. `bump`: it must be able to raise the revision.
    fn with_tool(&self, bump: bool) -> Vec<&str> {
        self.remains.names(|host| {
            let found = host.service.and_then(|service| tool(service, host.name).ok());
            found.is_some_and(|(_, version)| !bump || version.restore_can_bump())
        })
    }

    /// The members that the backup does not know, and those whose unit has no peer URL.
    fn newcomers(&self) -> Vec<&str> {
        let recorded: Vec<&String> = self.backup.manifest.content.peer_urls().collect();
        let is_recorded =
            |name: &str| self.site.cluster.host(name).is_some_and(|host| self.remains.has_peer_url(host, &recorded));
        let unset = self.units().filter(|(service, site)| advertised(service, site).is_none());
        let unset = unset.filter_map(|(_, site)| Some(site.host?.name.as_str()));
        self.members().filter(|host| !is_recorded(host)).chain(unset.filter(|host| is_recorded(host))).collect()
    }

    /// A member that compares its data with the others' at its start waits 7 s for each that starts as well. kubeadm sets all up that way.
    fn start_in_turn(&self) -> bool {
        self.remains.has_static_pods()
            || self.units().any(|(service, _)| has_gate(&service.config, "InitialCorruptCheck"))
    }

    /// The members whose old data moves. That of the host which keeps it stays next to the new data as usual.
    fn leaving(&self) -> Vec<&str> {
        let Some(keeper) = &self.wanted.old_data_on else { return Vec::new() };
        let with_data = self.remains.names(HostRemains::has_data);
        self.members().filter(|host| with_data.contains(host) && host != keeper).collect()
    }

    /// The host and the folder to which old data moves.
    fn old_data_place(&self) -> [&str; 2] {
        [&self.wanted.old_data_on, &self.wanted.old_data_path].map(|word| word.as_deref().unwrap_or_default())
    }

    /// When the backup was taken, and its age.
    fn time(&self) -> (String, String) {
        (rfc3339(self.backup.manifest.taken), self.backup.manifest.age(self.site.run.reference_time()))
    }

    fn loss(&self, lent: bool) -> String {
        let (manifest, (taken, age)) = (&self.backup.manifest, self.time());
        let mut text = Sentences::default();
        text.say(format!(
            "Everything written after backup {} is lost to clients (taken {taken}, {age} ago; revision {}, keys: {}).",
            manifest.name,
            manifest.content.revision,
            manifest.content.readable_keys()
        ));
        self.later_revisions(&mut text);
        text.users(self.site, self.backup);
        text.still_serving(self.site, &self.remains);
        // A disk that is mounted later would hide the restored data.
        text.about(&self.emptied(), "Beware: no data was found on {}; if a disk is not mounted there, mount it first.");
        text.gaps(&self.remains, self.backup);
        let v2 = self
            .remains
            .library
            .and_then(|all| all.newest_v2(self.wanted.known.cluster_id, self.site.run.reference_time()));
        if let Some(v2) = v2 {
            text.say(format!("It does not bring data of the v2 API back; backup {} has some.", v2.manifest.name));
        }
        self.watching_clients(&mut text, lent);
        let [keeper, folder] = self.old_data_place();
        let moves = format!(
            "Nothing is restored before etcd is stopped; the old data of {{}} moves to {keeper}:{folder}, and is deleted from its own host \
             once the copy is complete."
        );
        text.about(&self.leaving(), &moves);
        text.text()
    }

    /// The cluster's own hosts on which no data was found.
    fn emptied(&self) -> Vec<&str> {
        let known = self.wanted.known.members.iter().flat_map(|member| &member.peer_urls);
        let urls: Vec<&String> = self.backup.manifest.content.peer_urls().chain(known).collect();
        let is_own =
            |name: &str| self.site.cluster.host(name).is_some_and(|host| self.remains.has_peer_url(host, &urls));
        self.remains.names(|host| host.is_empty() && is_own(host.name))
    }

    fn later_revisions(&self, text: &mut Sentences) {
        let Revisions { lost, highest, in_logs, is_on_a_host, .. } = self.revisions;
        if lost == 0 && in_logs == 0 {
            text.say(if is_on_a_host {
                "No host that was read has a later revision."
            } else {
                "No later revision is known."
            });
        }
        if in_logs > 0 {
            text.say(format!("The log on a host may have later revisions that its database lacks: up to {in_logs}."));
        }
        if lost > 0 {
            text.say(format!("Revisions lost: at least {lost}; the highest known is {highest}."));
        }
    }

    fn watching_clients(&self, text: &mut Sentences, lent: bool) {
        if self.revisions.bump > 0 {
            text.say(format!("The revision is raised by {}.", self.revisions.bump));
            if !self.revisions.passes_clients() {
                text.say(
                    "Beware: that is not above the highest known revision, so watching clients will miss changes.",
                );
            }
            return;
        }
        text.say("Clients that saw a later revision, such as Kubernetes, must be restarted.");
        let raising = self.with_tool(true);
        if lent || self.members().all(|host| raising.contains(&host)) {
            text.say("With --bump-revision they start over automatically.");
        } else if raising.is_empty() {
            text.say("The tools on the hosts cannot raise the revision, which would avoid that; 3.4.27, 3.5.10 and newer can.");
        }
    }

    fn afterwards(&self) -> String {
        let ((taken, age), [keeper, folder], run) = (self.time(), self.old_data_place(), self.site.run);
        let (leaving, others) = (self.leaving(), self.others());
        let mut text = Sentences::default();
        text.say(format!("Lost: everything written after {taken}, {age} before this run."));
        if let lost @ 1.. = self.revisions.lost {
            text.say(format!("Revisions lost: at least {lost}; the highest known was {}.", self.revisions.highest));
        }
        text.say("The cluster has a new ID: take a backup of it now (etcdops backup).");
        let moved = format!(
            "The old data of {{}} is on {keeper}, in {folder}, as *-HOST-{run}.tar, and nowhere else. To use it, unpack it into an empty \
             data directory of a stopped etcd: tar -C DATA_DIR -xpf FILE."
        );
        text.about(&leaving, &moved);
        if leaving.len() < self.wanted.members.len() + others.len() {
            text.say(format!(
                "Old data is next to each data directory (in a mount point, inside it) as *.etcdops-{run}.old."
            ));
        }
        if self.revisions.passes_clients() {
            text.say("The revision was raised: clients that watch etcd, such as Kubernetes, start over automatically.");
        } else {
            text.restart_clients(&self.remains);
        }
        text.about(&others, "Still stopped and fenced: {}; let them join one by one: etcdops add-member HOST.");
        text.without_unit(&self.remains);
        text.not_fenced(
            self.site,
            recovery_dead::have_quorum(self.site, &self.wanted.known, Some(self.backup), self.remains.copies()),
        );
        text.text()
    }
}
