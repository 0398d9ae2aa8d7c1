//! The action `recovery.from_v2_backup`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::briefing::RecoveryBriefing;
use super::forced_start::ForcedSettings;
use super::leases::{self, LeasePlan};
use super::options::RecoveryOptions;
use super::patroni::LastState;
use super::remains::{Remains, to_owned_names};
use super::{recovery_dead, revisions};
use crate::backup_list::StoredBackup;
use crate::base::hint::etcdops;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::revocation::Revocation;
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Assigns each host its role in a restore of v2 data, and computes the data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromV2Backup {
    /// The name of the backup.
    pub backup: String,
    /// The host on which the backup is unpacked.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// The hosts to use if the backup lists none, as with `etcdctl backup`.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.member_hosts"))]
    pub otherwise: Vec<String>,
    /// The operator's choices: `bump`, `raise`, `leases` and `old_data_to`.
    #[serde(default)]
    pub options: RecoveryOptions,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryFromV2Backup>("recovery.from_v2_backup");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct V2RestoreRoles {
    /// The new members, and other hosts that could serve old data.
    stopped: Vec<String>,
    /// The hosts that join the first member.
    joiners: Vec<String>,
    /// The member's own data directory is restored, not the output of `etcdctl backup`.
    packed: bool,
    /// The member ID of the restored data, in hex.
    member: String,
    /// The cluster ID of the restored data, in hex.
    cluster: String,
    /// The first member's host and the joiners.
    members: Vec<String>,
    /// The revision to which the first member is raised. 0: it is not raised.
    raise_to: u64,
    /// The evidence that the restore disables authentication, or none.
    lost_authentication: Option<String>,
    /// The settings for the start with force-new-cluster.
    #[schemars(with = "Value")]
    forced_settings: ForcedSettings,
    /// The revocations for `etcd.revoke_leases`, or none if there are none.
    #[schemars(with = "Value")]
    revoke: Option<Revocation>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for RecoveryFromV2Backup {
    type Output = V2RestoreRoles;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("find out what a recovery from {} needs and loses", self.backup)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<V2RestoreRoles, NotDone> {
        if context.dead_hosts.contains(&self.host) {
            return Err(NotDone::Conflict(recovery_dead::describe_dead_member(&self.host)));
        }

        let remains = Remains::query(context, observations)?;
        let backup = remains.backup(&self.backup)?;

        let recorded = list_recorded_hosts(context, &remains, backup);
        let members = if recorded.is_empty() { &self.otherwise } else { &recorded };
        let is_member = |name: &str| name == self.host || members.iter().any(|member| member == name);
        let joiners = remains.names(|host| !host.lacks_unit() && is_member(host.name) && host.name != self.host);
        let stopped = remains.names(|host| !host.lacks_unit() && (is_member(host.name) || remains.may_serve(host)));
        let recovered = [&[self.host.as_str()][..], &joiners].concat();
        let fenced: Vec<&str> = stopped.iter().copied().filter(|host| !recovered.contains(host)).collect();

        let loss = remains.backup_loss(context, &self.known, backup);
        let mut briefing = RecoveryBriefing::new(context, &remains, &loss);
        briefing.warn_of_replaced_data(backup, &self.known, None);
        let dead_have_quorum = recovery_dead::have_quorum(context, &self.known, Some(backup), remains.data_dirs());
        briefing.warn_of_unfenced_hosts(dead_have_quorum, &[]);

        let assessment = remains.assess(context, &self.known);
        let last = LastState::of(&assessment, remains.is_serving, None);
        let leased = leases::read_from_backup(observations, backup, self.options.leases, &last)?;
        let lease_plan = LeasePlan::new(&leased, self.options.leases, !loss.is_nothing(), &last);
        lease_plan.brief(&mut briefing);

        // Only the v3 API has revisions. An empty store is at revision 1.
        let revision = backup.manifest.content.store_revision();
        let has_stale_caches = revision > 1 && !loss.is_nothing();
        let raise_to = (self.options.allows_raise() && has_stale_caches)
            .then(|| revisions::raised(revision, self.known.revision, &remains, &self.known));
        if has_stale_caches {
            briefing.warn_of_watchers(raise_to, remains.suggests_kubernetes());
        }

        briefing.add_next_step("Check the v2 keys", "ETCDCTL_API=2 etcdctl ls --recursive");
        // The raised revision does not reach v2 watchers, which follow an index of their own.
        briefing.advise_on_clients(false, remains.suggests_kubernetes());
        briefing.advise_growing_back(&recovered, members.len(), &fenced);
        briefing.add_next_step(
            "Take a backup that includes the v2 data",
            etcdops("backup").arg("--offline").arg(&self.host),
        );
        briefing.advise_on_old_data(&recovered);

        let own = backup.manifest.own_v2_ids();
        let ids = own.or(backup.manifest.forced_ids());
        let lost_authentication = briefing.lost_authentication.take();

        Ok(V2RestoreRoles {
            stopped: to_owned_names(stopped),
            joiners: to_owned_names(joiners),
            packed: own.is_some(),
            member: ids.map_or_default(|ids| ids.member_id.to_string()),
            cluster: ids.map_or_default(|ids| ids.cluster_id.to_string()),
            members: to_owned_names(recovered),
            raise_to: raise_to.unwrap_or_default(),
            lost_authentication,
            // The WAL of a backup may be behind its database.
            forced_settings: ForcedSettings::WITH_SNAPSHOT,
            revoke: lease_plan.revoke(),
            briefing: briefing.finish(format!("Restored {} with its v2 data", context.cluster.name)),
        })
    }
}

/// The hosts of the members that the backup lists.
fn list_recorded_hosts(context: &StepContext<'_>, remains: &Remains<'_>, backup: &StoredBackup) -> Vec<String> {
    let urls: Vec<&String> = backup.manifest.content.peer_urls().collect();
    let recorded = context.cluster.hosts.iter().filter(|host| remains.has_peer_url(host, &urls));
    recorded.map(|host| host.name.clone()).collect()
}
