//! The action `recovery.from_survivor`.

use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::briefing::{AFTERWARDS, Briefing, DATA_LOSS, LOSS, NEXT_STEPS, WARNINGS};
use super::leases::{LeasePlan, REVOKE, Revoke};
use super::patroni::LastState;
use super::remains::{HostRemains, Remains};
use super::{recovery_dead, revisions};
use crate::cluster::host::Host;
use crate::cluster::observed::LastKnownState;
use crate::host::service::cold_copy;
use crate::op::{self, DataDirState, Observations};
use crate::procedures::recovery::assess::{Assessment, Loss, OtherLoss};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, StepContext, conflict};

/// The disk space for a run's records on a host, in bytes.
const NOTES: u64 = 1 << 20;

/// Selects the survivor, assigns the other hosts their roles, and computes the data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromSurvivor {
    /// The surviving host. Default: the host with the newest data.
    #[serde(default)]
    pub survivor: Option<String>,
    /// Add the other members again afterwards.
    #[serde(default = "crate::step::default_true")]
    pub grow: bool,
    /// The hosts of the rebuilt cluster. Default: those of the survivor's members.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub onto: Vec<String>,
    /// Hosts whose data does not count toward a quorum, unless it is newer. Hosts outside `onto` never count.
    #[serde(default)]
    #[schemars(extend("x-host" = true))]
    pub overrule: Vec<String>,
    /// Hosts that are abandoned, even if their data cannot be read.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// Leave out the next steps that grow the cluster and take a backup.
    #[serde(default)]
    pub followed: bool,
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
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::new::<RecoveryFromSurvivor>("recovery.from_survivor").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::text("survivor", "The host from which the cluster is rebuilt."),
    Output::list("stopped", "The hosts on which etcd is stopped."),
    Output::list("joiners", "The hosts that join the survivor, in order."),
    Output::object("next", "For each joining host, a list with the host that joins next."),
    Output::list("empty", "The hosts without data."),
    Output::list("discarded", "The hosts whose data does not count, for the condition `newest`."),
    Output::bool("has_room", "The survivor's host has the disk space for an archive of its data directory."),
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
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "find the member with the newest data, and what a recovery from it loses".to_owned()
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let remains = Remains::ask(context, observations)?;
        let assessment = remains.assess(context, &self.known.clone().with_chosen_host(self.survivor.as_deref()));
        let newest = self.default_survivor(&assessment);
        // Without a usable data directory any host will do: the condition `newest` gives the reason.
        let any = || remains.hosts.last().map(|host| host.name);
        let Some(name) = self.survivor.as_deref().or(newest).or_else(any) else {
            return conflict("every host is declared dead");
        };
        let Some(survivor) = remains.hosts.iter().find(|host| host.name == name) else {
            return conflict(recovery_dead::cannot_take_part(name));
        };
        if !self.onto.is_empty() && !self.onto.iter().any(|host| host == name) {
            return conflict(format!("the survivor {name} must be one of the members ({})", self.onto.join(", ")));
        }
        if let Some(dead) = self.onto.iter().find(|host| context.dead_hosts.contains(host)) {
            return conflict(recovery_dead::cannot_take_part(dead));
        }
        let chosen = newest.zip(survivor.data_dir.ok()).filter(|_| self.survivor.is_none());
        if let Some(choice) = chosen.and_then(|chosen| assessment.history_choice(chosen, context.dead_hosts)) {
            return conflict(format!("{}\n{}", choice.saw, choice.hint));
        }
        // If this read fails, the plan announces the unverified pages as a possible loss.
        if survivor.data_dir.is_ok_and(|data_dir| data_dir.is_intact_voter() && data_dir.unread_reason.is_some()) {
            let _replaces_the_partial_read = observations.query_host(name, op::VerifyDataDir);
        }
        let state_root = context.cluster.host(name).map(Host::state_root).unwrap_or_default();
        let free = observations.query_host(name, op::Disk { path: state_root }).map(|disk| disk.free);
        let unread = DataDirState::default();
        let last = LastState::of(&assessment, false, survivor.data_dir.ok());
        let rebuild =
            Rebuild::new(self, context, &remains, &assessment, survivor, survivor.data_dir.unwrap_or(&unread));
        let has_free_space = free.ok().is_none_or(|free| free >= rebuild.archive_size());
        Ok(rebuild.output(&last, has_free_space))
    }
}

impl RecoveryFromSurvivor {
    /// The newest intact voter, preferably among `onto`.
    fn default_survivor<'a>(&self, assessment: &'a Assessment<'_>) -> Option<&'a str> {
        let (newest, data_dir) = assessment.survivor()?;
        let is_listed = |host: &str, other: &DataDirState| {
            other.is_intact_voter()
                && other.cluster == data_dir.cluster
                && self.onto.iter().any(|listed| listed == host)
        };
        Some(assessment.data_dirs().most_advanced(is_listed).map_or(newest, |(host, _)| host))
    }

    /// Whether the data on this host is given up in favor of the survivor's.
    fn discards(&self, host: &HostRemains<'_>, survivor: &DataDirState, is_rolled_back: bool) -> bool {
        let is_in = |hosts: &[String]| hosts.iter().any(|listed| listed == host.name);
        let is_overruled = is_rolled_back || is_in(&self.overrule) || !self.onto.is_empty() && !is_in(&self.onto);
        host.data_dir.map_or(is_in(&self.without), |data_dir| {
            let has_no_more =
                data_dir.committed() <= survivor.committed() || data_dir.revision_after_replay() < survivor.revision;
            !data_dir.damage.is_empty() || is_overruled && has_no_more
        })
    }
}

struct Rebuild<'a> {
    wanted: &'a RecoveryFromSurvivor,
    context: &'a StepContext<'a>,
    remains: &'a Remains<'a>,
    survivor: &'a HostRemains<'a>,
    data_dir: &'a DataDirState,
    stopped: Vec<&'a str>,
    /// The hosts of the rebuilt cluster, besides the survivor.
    members: Vec<&'a str>,
    discarded: Vec<&'a str>,
    /// The highest known revision.
    highest: u64,
    loss: Loss,
}

impl<'a> Rebuild<'a> {
    fn new(
        wanted: &'a RecoveryFromSurvivor,
        context: &'a StepContext<'a>,
        remains: &'a Remains<'a>,
        assessment: &Assessment<'_>,
        survivor: &'a HostRemains<'a>,
        data_dir: &'a DataDirState,
    ) -> Self {
        let homes = assessment.data_dirs().member_hosts(data_dir, context.cluster);
        // On an empty host that carries no member there is nothing to keep from serving.
        let is_idle = |host: &HostRemains<'_>| {
            let carries = homes.contains(&host.name) || remains.model.on_host(host.name).is_some();
            !carries && host.data_dir.is_ok_and(|data_dir| data_dir.is_empty() && !data_dir.running)
        };
        let is_listed = |name: &str| wanted.onto.iter().any(|host| host == name);
        let stopped = remains.names(|host| {
            is_listed(host.name) || host.is_abandoned(&wanted.without) || !host.lacks_unit() && !is_idle(host)
        });
        let is_member = |name: &str| if wanted.onto.is_empty() { homes.contains(&name) } else { is_listed(name) };
        let members = stopped.iter().copied().filter(|host| is_member(host) && *host != survivor.name).collect();
        let is_rolled_back = assessment.is_rolled_back();
        let discarded = remains.names(|host| {
            host.name != survivor.name
                && (assessment.is_superseded_on(host.name) || wanted.discards(host, data_dir, is_rolled_back))
        });
        let highest = assessment.highest_revision_for(data_dir.cluster);
        let mut loss = assessment.survivor_loss(data_dir);
        let serves =
            |host: &&&str| remains.model.has_quorum() && remains.model.on_host(host).is_some_and(|member| member.up);
        let serving: Vec<String> = discarded.iter().filter(serves).map(|host| (*host).to_owned()).collect();
        loss.other.extend((!serving.is_empty()).then_some(OtherLoss::SinceRollback(serving)));
        Self { wanted, context, remains, survivor, data_dir, stopped, members, discarded, highest, loss }
    }

    fn archive_size(&self) -> u64 {
        self.survivor.service.map_or(0, cold_copy::needed_space) + NOTES
    }

    fn joiners(&self) -> &[&'a str] {
        if self.wanted.grow { &self.members } else { &[] }
    }

    /// Whether Kubernetes may have cached writes that the survivor lacks. A restore that follows deals with them itself.
    fn has_stale_caches(&self) -> bool {
        let is_unread = self.data_dir.unread_reason.is_some();
        let is_kubernetes = self.data_dir.kubernetes || is_unread && self.remains.suggests_kubernetes();
        is_kubernetes && !self.loss.is_nothing() && self.wanted.then.is_empty()
    }

    fn raise_to(&self) -> Option<u64> {
        let raised =
            || revisions::raised(self.data_dir.revision_after_replay(), self.highest, self.remains, &self.wanted.known);
        (self.wanted.raise && self.has_stale_caches()).then(raised)
    }

    fn output(&self, last: &LastState<'_>, has_free_space: bool) -> Value {
        let joiners = self.joiners();
        let next = joiners
            .iter()
            .zip(1..)
            .map(|(host, after)| ((*host).to_owned(), json!(joiners.get(after..=after).unwrap_or_default())));
        let leases = LeasePlan::new(&self.data_dir.leased, self.wanted.leases, !self.loss.is_nothing(), last);
        let mut briefing = self.briefing(&leases);
        if !has_free_space {
            let name = self.survivor.name;
            briefing
                .warn(format!("{name} lacks the disk space for an archive. Its database is saved, but not its WAL."));
        }
        briefing.add_to(json!({
            "discarded": self.discarded,
            "has_room": has_free_space,
            "revoke": leases.revoke(),
            "survivor": self.survivor.name,
            "stopped": self.stopped,
            "joiners": joiners,
            "next": next.collect::<Map<_, _>>(),
            "empty": self.remains.names(HostRemains::is_empty),
            "latest": self.highest.max(self.wanted.known.revision),
            "missing": self.loss.revisions,
            "size": self.data_dir.db_size,
            "copy_size": self.archive_size(),
            // A member that runs may still be killed.
            "log_may_be_short": self.data_dir.is_wal_commit_behind() || self.data_dir.running,
            "raise_to": self.raise_to().unwrap_or_default(),
            "has_unapplied": self.data_dir.has_unapplied(),
        }))
    }

    fn briefing(&self, leases: &LeasePlan) -> Briefing<'_> {
        let name = self.survivor.name;
        let then = self.wanted.then.as_str();
        let mut briefing = Briefing::new(self.context, self.remains, &self.loss);
        if self.loss.revisions > 0 {
            briefing.warn(format!(
                "{name} is at revision {}, but clients have seen {}. A host that is only powered off may have the rest.",
                self.data_dir.revision_after_start().unwrap_or_default(),
                self.highest
            ));
        }
        briefing.unfenced_hosts(
            recovery_dead::have_quorum(self.context, &self.wanted.known, None, self.remains.data_dirs()),
            &self.wanted.without,
        );
        leases.brief(&mut briefing);
        if !then.is_empty() {
            briefing.warn("A backup and a restore of all members follow, which causes a second outage.");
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
        if !self.wanted.followed {
            briefing.grow_back(&members, self.data_dir.voters.len(), &fenced);
            briefing.next("Take a backup", "etcdops backup");
        }
        briefing.old_data(self.joiners());
        briefing
    }
}
