//! The action `recovery.from_survivor`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::briefing::RecoveryBriefing;
use super::forced_start::ForcedSettings;
use super::leases::LeasePlan;
use super::options::RecoveryOptions;
use super::patroni::LastState;
use super::remains::{HostRemains, Remains, to_owned_names};
use super::survivor_copy::SurvivorCopy;
use super::{recovery_dead, revisions};
use crate::base::hint::etcdops;
use crate::cluster::host::Host;
use crate::cluster::observed::LastKnownState;
use crate::cluster::old_data_place::{OldDataOutputs, OldDataPlace};
use crate::etcd_files::revocation::Revocation;
use crate::host::service::cold_copy;
use crate::op::{self, DataDirState, Observations};
use crate::procedures::recovery::assess::text::{dead_args, without_args};
use crate::procedures::recovery::assess::{Assessment, Loss, OtherLoss};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// The disk space for a run's records on a host, in bytes.
const RUN_RECORDS_SIZE: u64 = 1 << 20;

/// Selects the survivor, assigns the other hosts their roles, and computes the data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromSurvivor {
    /// The surviving host. Default: the host with the newest data.
    #[serde(default)]
    pub survivor: Option<String>,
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
    /// The command of the full recovery, if later steps of this plan grow the cluster and take a backup.
    #[serde(default)]
    pub part_of: Option<String>,
    /// The command that finishes the recovery, if this run only starts the survivor.
    #[serde(default)]
    pub then: Option<String>,
    /// The operator's choices: `bump`, `raise`, `leases` and `old_data_to`.
    #[serde(default)]
    pub options: RecoveryOptions,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryFromSurvivor>("recovery.from_survivor");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct RebuildRoles {
    /// The host from which the cluster is rebuilt.
    survivor: String,
    /// The operator has chosen that host.
    is_named: bool,
    /// The hosts on which etcd is stopped.
    stopped: Vec<String>,
    /// The hosts that join the survivor, in order.
    joiners: Vec<String>,
    /// For each joining host, a list with the host that joins next.
    next: BTreeMap<String, Vec<String>>,
    /// The hosts without data.
    empty: Vec<String>,
    /// The hosts whose data does not count, for the condition `newest`.
    discarded: Vec<String>,
    /// The highest known revision under any cluster ID.
    latest: u64,
    /// The number of revisions that clients saw but the survivor lacks.
    missing: u64,
    /// The size of the survivor's database in bytes.
    size: u64,
    /// The bytes that an offline backup of the survivor needs.
    copy_size: u64,
    /// The revision to which the survivor is raised. 0: it is not raised.
    raise_to: u64,
    /// The WAL has committed requests that the database has not applied.
    has_unapplied: bool,
    /// The survivor and the joiners.
    members: Vec<String>,
    /// The survivor's data directory is archived. Otherwise only its database is saved.
    archives: bool,
    /// The files that are saved, for a title.
    saved: String,
    /// The bytes that the run needs on the survivor's host.
    own_space: u64,
    /// The joiner after which the archive is downloaded, or none.
    downloads_after: Option<String>,
    /// The archive is downloaded after all members are verified.
    downloads_late: bool,
    #[serde(flatten)]
    old_data: OldDataOutputs,
    /// The command of this recovery, for hints.
    command: String,
    /// The settings for the start with force-new-cluster.
    #[schemars(with = "Value")]
    forced_settings: ForcedSettings,
    /// The revocations for `etcd.revoke_leases`, or none if there are none.
    #[schemars(with = "Value")]
    revoke: Option<Revocation>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for RecoveryFromSurvivor {
    type Output = RebuildRoles;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "find the member with the newest data, and what a recovery from it loses".to_owned()
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<RebuildRoles, NotDone> {
        let remains = Remains::query(context, observations)?;
        let assessment = remains.assess(context, &self.known.clone().with_chosen_host(self.survivor.as_deref()));
        let survivor = self.choose_survivor(context, &remains, &assessment)?;
        let name = survivor.name;

        // If this read fails, the plan announces the unverified pages as a possible loss.
        if survivor.data_dir.is_ok_and(|data_dir| data_dir.is_intact_voter() && data_dir.unread_reason.is_some()) {
            let _replaces_the_partial_read = observations.query_host(name, op::VerifyDataDir);
        }
        let state_root = context.cluster.host(name).map_or_default(Host::state_root);
        let disk = observations.query_host(name, op::Disk { path: state_root });

        let unread = DataDirState::default();
        let last = LastState::of(&assessment, false, survivor.data_dir.ok());
        let rebuild =
            Rebuild::new(self, context, &remains, &assessment, survivor, survivor.data_dir.unwrap_or(&unread));
        let has_free_space = disk.ok().is_none_or(|disk| disk.free >= rebuild.archive_size());
        Ok(rebuild.output(&last, has_free_space))
    }
}

impl RecoveryFromSurvivor {
    /// The host from which the cluster is rebuilt, or the reason for a refusal.
    fn choose_survivor<'r, 'a>(
        &self,
        context: &StepContext<'_>,
        remains: &'r Remains<'a>,
        assessment: &Assessment<'_>,
    ) -> Result<&'r HostRemains<'a>, NotDone> {
        let newest = self.default_survivor(assessment);
        // Without a usable data directory any host will do: the condition `newest` gives the reason.
        let any_host = remains.hosts.last().map(|host| host.name);
        let Some(name) = self.survivor.as_deref().or(newest).or(any_host) else {
            return Err(NotDone::Conflict("every host is declared dead".to_owned()));
        };
        let Some(survivor) = remains.hosts.iter().find(|host| host.name == name) else {
            return Err(NotDone::Conflict(recovery_dead::describe_dead_member(name)));
        };

        if self.is_left_out(name) {
            return Err(NotDone::Conflict(format!(
                "the survivor {name} must be one of the members ({})",
                self.onto.join(", ")
            )));
        }
        if let Some(dead) = self.onto.iter().find(|host| context.dead_hosts.contains(host)) {
            return Err(NotDone::Conflict(recovery_dead::describe_dead_member(dead)));
        }

        // If the hosts have rival histories, only the operator can choose the one to keep.
        if self.survivor.is_none()
            && let Some(newest) = newest
            && let Ok(data_dir) = survivor.data_dir
            && let Some(choice) = assessment.history_choice(newest, data_dir, context.dead_hosts)
        {
            return Err(NotDone::Refused { reason: choice.saw, hint: choice.hint });
        }
        Ok(survivor)
    }

    /// Whether `onto` names this host.
    fn is_listed(&self, host: &str) -> bool {
        self.onto.iter().any(|listed| listed == host)
    }

    /// Whether `onto` names only other hosts.
    fn is_left_out(&self, host: &str) -> bool {
        !self.onto.is_empty() && !self.is_listed(host)
    }

    /// The newest intact voter, preferably among `onto`.
    fn default_survivor<'a>(&self, assessment: &'a Assessment<'_>) -> Option<&'a str> {
        let (newest, data_dir) = assessment.survivor()?;
        let is_candidate = |host: &str, other: &DataDirState| {
            other.is_intact_voter() && other.cluster == data_dir.cluster && self.is_listed(host)
        };
        Some(assessment.data_dirs().most_advanced(is_candidate).map_or(newest, |(host, _)| host))
    }

    /// Whether etcd is stopped on this host. `homes`: the hosts of the survivor's members.
    fn must_stop(&self, host: &HostRemains<'_>, remains: &Remains<'_>, homes: &[&str]) -> bool {
        if self.is_listed(host.name) || host.is_abandoned(&self.without) {
            return true;
        }
        if host.lacks_unit() {
            return false;
        }

        // On an empty host that carries no member there is nothing to keep from serving.
        let carries_member = homes.contains(&host.name) || remains.model.on_host(host.name).is_some();
        let is_idle = host.data_dir.is_ok_and(|data_dir| data_dir.is_empty() && !data_dir.running);
        carries_member || !is_idle
    }

    /// Whether the data on this host is abandoned in favor of the survivor's.
    fn discards(&self, host: &HostRemains<'_>, survivor: &DataDirState, is_rolled_back: bool) -> bool {
        // Unreadable data may be newer, so only the operator can abandon it.
        let Ok(data_dir) = host.data_dir else { return self.without.iter().any(|name| name == host.name) };
        if !data_dir.damage.is_empty() {
            return true;
        }

        // Overruled data still counts if it is newer, because its writes would be lost.
        let is_overruled =
            is_rolled_back || self.overrule.iter().any(|name| name == host.name) || self.is_left_out(host.name);
        let has_no_later_writes =
            data_dir.committed() <= survivor.committed() || data_dir.revision_after_replay() < survivor.revision;
        is_overruled && has_no_later_writes
    }
}

/// The roles of the hosts and the data loss, for a chosen survivor.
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
        let stopped = remains.names(|host| wanted.must_stop(host, remains, &homes));
        let is_member =
            |name: &str| if wanted.onto.is_empty() { homes.contains(&name) } else { wanted.is_listed(name) };
        let members = stopped.iter().copied().filter(|host| is_member(host) && *host != survivor.name).collect();

        let is_rolled_back = assessment.is_rolled_back();
        let discarded = remains.names(|host| {
            host.name != survivor.name
                && (assessment.is_superseded_on(host.name) || wanted.discards(host, data_dir, is_rolled_back))
        });

        // Discarded members that still serve may have accepted writes, which are lost as well.
        let mut loss = assessment.survivor_loss(data_dir);
        let is_serving = |host: &str| remains.is_serving && remains.model.on_host(host).is_some_and(|member| member.up);
        let serving: Vec<String> =
            discarded.iter().copied().filter(|host| is_serving(host)).map(str::to_owned).collect();
        if !serving.is_empty() {
            loss.other.push(OtherLoss::SinceRollback(serving));
        }

        let highest = assessment.highest_revision_for(data_dir.cluster);
        Self { wanted, context, remains, survivor, data_dir, stopped, members, discarded, highest, loss }
    }

    fn archive_size(&self) -> u64 {
        self.survivor.service.map_or(0, cold_copy::estimate_copy_space) + RUN_RECORDS_SIZE
    }

    fn joiners(&self) -> &[&'a str] {
        if self.wanted.then.is_none() { &self.members } else { &[] }
    }

    /// Whether clients may have cached writes that the survivor lacks. If a restore follows, it handles the caches.
    fn has_stale_caches(&self) -> bool {
        !self.loss.is_nothing() && self.wanted.then.is_none()
    }

    fn is_kubernetes(&self) -> bool {
        let is_unread = self.data_dir.unread_reason.is_some();
        self.data_dir.kubernetes || (is_unread && self.remains.suggests_kubernetes())
    }

    fn raise_to(&self) -> Option<u64> {
        if !self.wanted.options.allows_raise() || !self.has_stale_caches() {
            return None;
        }
        Some(revisions::raised(self.data_dir.revision_after_replay(), self.highest, self.remains, &self.wanted.known))
    }

    fn output(&self, last: &LastState<'_>, has_free_space: bool) -> RebuildRoles {
        let joiners = self.joiners();
        let mut next = BTreeMap::new();
        for (index, host) in joiners.iter().enumerate() {
            let successor = joiners.get(index + 1).copied();
            next.insert((*host).to_owned(), to_owned_names(successor));
        }

        let leases = LeasePlan::new(&self.data_dir.leased, self.wanted.options.leases, !self.loss.is_nothing(), last);
        let mut briefing = self.briefing(&leases);
        if !has_free_space {
            let name = self.survivor.name;
            briefing
                .warn(format!("{name} lacks the disk space for an archive. Its database is saved, but not its WAL."));
        }

        let copy =
            SurvivorCopy::choose(has_free_space && !self.stopped.is_empty(), joiners.len(), self.data_dir.db_size);
        let downloads_after = if copy == SurvivorCopy::EarlyArchive { joiners.first().copied() } else { None };
        // A member that runs may still be killed.
        let wal_may_be_short = self.data_dir.is_wal_commit_behind() || self.data_dir.running;
        let raise_to = self.raise_to().unwrap_or_default();
        // An interrupted recovery may have raised the revision already.
        let is_raised = raise_to > 0 || self.data_dir.has_more_revisions_than_entries();

        let mut briefing =
            briefing.finish(format!("Recovered {} from {}", self.context.cluster.name, self.survivor.name));
        briefing.data_loss = describe_data_loss(self.loss.summary(), self.wanted.then.is_some());

        RebuildRoles {
            survivor: self.survivor.name.to_owned(),
            is_named: self.wanted.survivor.is_some(),
            stopped: to_owned_names(self.stopped.iter().copied()),
            joiners: to_owned_names(joiners.iter().copied()),
            next,
            empty: to_owned_names(self.remains.names(HostRemains::is_empty)),
            discarded: to_owned_names(self.discarded.iter().copied()),
            latest: self.highest.max(self.wanted.known.revision),
            missing: self.loss.revisions,
            size: self.data_dir.db_size,
            copy_size: self.archive_size(),
            raise_to,
            has_unapplied: self.data_dir.has_unapplied(),
            members: to_owned_names(self.list_members()),
            archives: copy.is_archive(),
            saved: copy.describe_files(self.survivor.name, &self.stopped),
            own_space: if copy.is_archive() { self.archive_size() } else { RUN_RECORDS_SIZE },
            downloads_after: downloads_after.map(str::to_owned),
            downloads_late: copy == SurvivorCopy::LateArchive,
            old_data: self.wanted.options.old_data_to.to_outputs(),
            command: self.wanted.part_of.clone().unwrap_or_else(|| self.format_command()),
            forced_settings: ForcedSettings::choose(wal_may_be_short, is_raised),
            revoke: leases.revoke(),
            briefing,
        }
    }

    /// The hosts of the cluster after this run.
    fn list_members(&self) -> Vec<&'a str> {
        [&[self.survivor.name], self.joiners()].concat()
    }

    fn format_command(&self) -> String {
        let RecoveryFromSurvivor { onto, without, .. } = self.wanted;
        let mut command = etcdops("recover").arg("--force-new-cluster").arg(self.survivor.name);
        if !onto.is_empty() {
            command = command.arg("--hosts").arg(onto.join(","));
        }
        command.args(dead_args(self.context.dead_hosts)).args(without_args(without)).to_string()
    }

    fn briefing(&self, leases: &LeasePlan) -> RecoveryBriefing<'_> {
        let name = self.survivor.name;
        let mut briefing = RecoveryBriefing::new(self.context, self.remains, &self.loss);

        if self.loss.revisions > 0 {
            briefing.warn(format!(
                "{name} is at revision {}, but clients have seen {}. A host that is only powered off may have the rest.",
                self.data_dir.revision_after_start().unwrap_or_default(),
                self.highest
            ));
        }

        let dead_have_quorum =
            recovery_dead::have_quorum(self.context, &self.wanted.known, None, self.remains.data_dirs());
        briefing.warn_of_unfenced_hosts(dead_have_quorum, &self.wanted.without);
        leases.brief(&mut briefing);

        if let Some(then) = &self.wanted.then {
            briefing.warn("A backup and a restore of all members follow, which causes a second outage.");
            briefing.add_next_step("Finish the recovery, unless it continues below", then);
            return briefing;
        }

        if self.has_stale_caches() {
            briefing.warn_of_watchers(self.raise_to(), self.is_kubernetes());
        }
        // The raised revision does not reach v2 watchers, which follow an index of their own.
        let is_noticed = self.raise_to().is_some() && !self.data_dir.v2_data;
        briefing.advise_on_clients(is_noticed, self.is_kubernetes());

        let members = self.list_members();
        let fenced: Vec<&str> = self.stopped.iter().copied().filter(|host| !members.contains(host)).collect();
        if self.wanted.part_of.is_none() {
            briefing.advise_growing_back(&members, self.data_dir.voters.len(), &fenced);
            briefing.add_next_step("Take a backup", etcdops("backup"));
        }
        if self.wanted.options.old_data_to == OldDataPlace::SameDisk {
            briefing.advise_on_old_data(self.joiners());
        }
        briefing
    }
}

/// If a backup and a restore follow, clients can write between them. One confirmation covers both runs, so this plan
/// names that loss too.
fn describe_data_loss(own_loss: String, is_restored_later: bool) -> String {
    const LATER_LOSS: &str = "writes between the backup and the restore";

    if !is_restored_later {
        own_loss
    } else if own_loss.is_empty() {
        LATER_LOSS.to_owned()
    } else {
        format!("{own_loss}; {LATER_LOSS}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_later_restore_is_never_announced_as_lossless() {
        assert_eq!(describe_data_loss(String::new(), false), "");
        assert_eq!(describe_data_loss(String::new(), true), "writes between the backup and the restore");
        assert_eq!(
            describe_data_loss("3 revisions".to_owned(), true),
            "3 revisions; writes between the backup and the restore"
        );
    }
}
