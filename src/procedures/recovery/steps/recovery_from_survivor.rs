//! The action `recovery.from_survivor`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::briefing::{AFTERWARDS, Briefing, DATA_LOSS, LOSS, NEXT_STEPS, WARNINGS};
use super::leases::{LeasePlan, REVOKE, Revoke};
use super::patroni::LastState;
use super::remains::{HostRemains, Remains};
use super::{recovery_dead, revisions};
use crate::cluster::observed::Remembered;
use crate::host::service::cold_copy;
use crate::op::{CopySeen, Observations};
use crate::procedures::recovery::assess::{Assessment, Loss};
use crate::step::{Action, ActionKind, Output, Probe, Risk, Site, conflict};

/// The room for what a run notes on a host, in bytes.
const NOTES: u64 = 1 << 20;

/// Selects the survivor, assigns the other hosts their roles, and computes the data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromSurvivor {
    /// The surviving host. Default: the host with the newest data.
    #[serde(default)]
    pub survivor: Option<String>,
    /// Add the other members again afterwards.
    #[serde(default = "crate::step::yes")]
    pub grow: bool,
    /// Raise the revision if the survivor has keys under `/registry/` and may lack writes.
    #[serde(default)]
    pub raise: bool,
    /// The command that continues afterwards, if this is the first part of a recovery.
    #[serde(default)]
    pub then: String,
    /// The leases to revoke if writes may be lost: `locks` (the default), `all` or `none`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub leases: Revoke,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: Remembered,
}

pub const KIND: ActionKind = ActionKind::of::<RecoveryFromSurvivor>("recovery.from_survivor").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("survivor", "The host from which the cluster is rebuilt."),
    Output::list("stopped", "The hosts on which etcd is stopped."),
    Output::list("joiners", "The hosts that join the survivor, in order."),
    Output::object("next", "For each joining host, a list with the host that joins next."),
    Output::list("empty", "The hosts without data."),
    Output::number("latest", "The highest known revision under any cluster ID."),
    Output::number("missing", "The number of revisions that clients saw but the survivor lacks."),
    Output::number("size", "The size of the survivor's database in bytes."),
    Output::number("copy_size", "The bytes that an offline backup of the survivor needs."),
    Output::bool("log_may_be_short", "The database may have entries that the WAL does not mark as committed."),
    Output::number("raise_to", "The revision to which the survivor is raised. 0: it is not raised."),
    Output::bool("has_unapplied", "The WAL has committed requests that the database has not applied."),
    REVOKE,
    DATA_LOSS,
    WARNINGS,
    NEXT_STEPS,
    LOSS,
    AFTERWARDS,
];

impl Action for RecoveryFromSurvivor {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        "find the member with the newest data, and what a recovery from it loses".to_owned()
    }

    fn probe(&self, site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let remains = Remains::ask(site, seen)?;
        let assessment = remains.assess(site, &self.known);
        let newest = assessment.survivor().map(|(host, _)| host);
        // Without a usable copy any host will do: the condition `newest` gives the reason.
        let any = || remains.hosts.last().map(|host| host.name);
        let Some(name) = self.survivor.as_deref().or(newest).or_else(any) else {
            return conflict("every host is declared dead");
        };
        let Some(survivor) = remains.hosts.iter().find(|host| host.name == name) else {
            return conflict(recovery_dead::cannot_take_part(name));
        };
        let unread = CopySeen::default();
        let last = LastState::of(&assessment, false, survivor.copy.ok());
        Ok(Rebuild::new(self, site, &remains, &assessment, survivor, survivor.copy.unwrap_or(&unread)).output(&last))
    }
}

struct Rebuild<'a> {
    wanted: &'a RecoveryFromSurvivor,
    site: &'a Site<'a>,
    remains: &'a Remains<'a>,
    survivor: &'a HostRemains<'a>,
    copy: &'a CopySeen,
    stopped: Vec<&'a str>,
    /// The stopped hosts, besides the survivor, that carry a member according to its copy.
    members: Vec<&'a str>,
    /// The highest known revision.
    highest: u64,
    loss: Loss,
}

impl<'a> Rebuild<'a> {
    fn new(
        wanted: &'a RecoveryFromSurvivor,
        site: &'a Site<'a>,
        remains: &'a Remains<'a>,
        assessment: &Assessment<'_>,
        survivor: &'a HostRemains<'a>,
        copy: &'a CopySeen,
    ) -> Self {
        let homes = copy.members.iter().filter_map(|member| site.cluster.host_of_member(member));
        let homes: Vec<&str> = homes.map(|host| host.name.as_str()).collect();
        // On an empty host that carries no member there is nothing to keep from serving.
        let is_idle = |host: &HostRemains<'_>| {
            let carries = homes.contains(&host.name) || remains.model.on_host(host.name).is_some();
            !carries && host.copy.is_ok_and(|copy| copy.is_empty() && !copy.running)
        };
        let stopped = remains.names(|host| !host.lacks_unit() && !is_idle(host));
        let members = stopped.iter().copied().filter(|host| homes.contains(host) && *host != survivor.name).collect();
        let (highest, loss) = (assessment.highest_revision_for(copy.cluster), assessment.survivor_loss(copy));
        Self { wanted, site, remains, survivor, copy, stopped, members, highest, loss }
    }

    fn joiners(&self) -> &[&'a str] {
        if self.wanted.grow { &self.members } else { &[] }
    }

    /// Whether Kubernetes may have cached writes that the survivor lacks. A restore that follows deals with them itself.
    fn has_stale_caches(&self) -> bool {
        let is_unread = self.copy.unread.is_some();
        let is_kubernetes = self.copy.kubernetes || is_unread && self.remains.suggests_kubernetes();
        is_kubernetes && !self.loss.is_nothing() && self.wanted.then.is_empty()
    }

    fn raise_to(&self) -> Option<u64> {
        let raised = || revisions::raised(self.copy.reaches(), self.highest, self.remains, &self.wanted.known);
        (self.wanted.raise && self.has_stale_caches()).then(raised)
    }

    fn output(&self, last: &LastState<'_>) -> Value {
        let joiners = self.joiners();
        let next = joiners
            .iter()
            .zip(1..)
            .map(|(host, after)| ((*host).to_owned(), json!(joiners.get(after..=after).unwrap_or_default())));
        let leases = LeasePlan::new(&self.copy.leased, self.wanted.leases, !self.loss.is_nothing(), last);
        self.briefing(&leases).add_to(json!({
            "revoke": leases.revoke(),
            "survivor": self.survivor.name,
            "stopped": self.stopped,
            "joiners": joiners,
            "next": next.collect::<Map<_, _>>(),
            "empty": self.remains.names(HostRemains::is_empty),
            "latest": self.highest.max(self.wanted.known.revision),
            "missing": self.loss.revisions,
            "size": self.copy.db_size,
            "copy_size": self.survivor.service.map_or(0, cold_copy::needed_space) + NOTES,
            // A member that runs may still be killed.
            "log_may_be_short": self.copy.log_short() || self.copy.running,
            "raise_to": self.raise_to().unwrap_or_default(),
            "has_unapplied": self.copy.has_unapplied(),
        }))
    }

    fn briefing(&self, leases: &LeasePlan) -> Briefing<'_> {
        let (name, then) = (self.survivor.name, self.wanted.then.as_str());
        let mut briefing = Briefing::new(self.site, self.remains, &self.loss);
        if self.loss.revisions > 0 {
            briefing.warn(format!(
                "{name} is at revision {}, but clients have seen {}. A host that is only powered off may have the rest.",
                self.copy.revision_after_start().unwrap_or_default(),
                self.highest
            ));
        }
        briefing.unfenced_hosts(recovery_dead::have_quorum(self.site, &self.wanted.known, None, self.remains.copies()));
        leases.brief(&mut briefing);
        if !then.is_empty() {
            briefing.warn("This is the first part. A backup and a restore of all members follow, and the restore is confirmed separately.");
            briefing.next("Finish the recovery, unless it continues below", then);
            return briefing;
        }
        if self.has_stale_caches() {
            briefing.kubernetes_caches(self.raise_to());
        }
        if self.raise_to().is_some() {
            briefing.check_controllers();
        } else if !self.loss.is_nothing() {
            briefing.restart_clients(self.has_stale_caches());
        }
        let members = [&[name], self.joiners()].concat();
        let fenced: Vec<&str> = self.stopped.iter().copied().filter(|host| !members.contains(host)).collect();
        briefing.grow_back(&members, self.copy.voters.len(), &fenced);
        briefing.next("Take a backup", "etcdops backup");
        briefing.old_data(self.joiners());
        briefing
    }
}
