//! The action `recovery.from_backup`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::briefing::{AFTERWARDS, Briefing, DATA_LOSS, LOSS, NEXT_STEPS, WARNINGS};
use super::builders::has_tool;
use super::leases::{self, LeasePlan, REVOKE, Revoke};
use super::patroni::LastState;
use super::remains::{HostRemains, Remains};
use super::revisions::Revisions;
use super::{enable_auth, recovery_dead};
use crate::base::humanize::{format_count, format_thousands};
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::{ClientData, StoredBackup};
use crate::host::service::ServiceState;
use crate::host::settings::renamed::has_gate;
use crate::op::Observations;
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{Loss, OtherLoss};
use crate::step::actions::service_inspect::member::{initial_cluster_entry, is_configured};
use crate::step::{Action, ActionKind, Effects, NotDone, Output, Probe, Risk, StepContext, conflict};

/// Assigns each host its role in a restore, and computes the data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromBackup {
    /// The name of the backup.
    pub backup: String,
    /// The hosts of the new cluster.
    #[schemars(extend("x-host" = true))]
    pub members: Vec<String>,
    /// Bump the revision by this amount.
    #[serde(default)]
    pub bump: u64,
    /// Without `bump`, bump the revision by 1000000000 or by twice the highest known revision, whichever is more.
    /// Default: if the backup has keys under `/registry/`, or is a copy as of an earlier revision.
    #[serde(default)]
    pub raise: Option<bool>,
    /// The host to which old data moves.
    #[serde(default)]
    pub old_data_on: Option<String>,
    /// The destination directory on that host.
    #[serde(default)]
    pub old_data_path: Option<String>,
    /// The host from whose data directory the backup was just made.
    #[serde(default)]
    pub copy_of: Option<String>,
    /// The abandoned hosts, whose data stays in place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// Leave out the next steps that grow the cluster and take a backup.
    #[serde(default)]
    pub followed: bool,
    /// The leases to revoke if writes may be lost: `locks` (the default), `all` or `none`.
    #[serde(default)]
    #[schemars(with = "String")]
    pub leases: Revoke,
    /// The last known state of the cluster: `cluster.known`.
    #[schemars(with = "Value")]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::new::<RecoveryFromBackup>("recovery.from_backup").with_outputs(OUTPUT);

const KUBEADM_CA: &str = "/etc/kubernetes/pki/ca.crt";

const OUTPUT: &[Output] = &[
    Output::list("stopped", "The new members, and other hosts that could serve old data."),
    Output::list("other_data", "The non-member hosts that have a data directory."),
    Output::list("other_logs", "The non-member hosts that have a separate WAL."),
    Output::list("leaving", "The members whose old data moves to another host."),
    Output::list("able", "All members."),
    Output::text("helper", "Always none."),
    Output::bool("lent", "Always false."),
    Output::bool("build", "A member has no fitting restore tool, so etcdops builds the data directories."),
    Output::list("newcomers", "The members that must be configured."),
    Output::bool("in_turn", "The members must start one after another."),
    Output::text("initial_cluster", "The `initial-cluster` of the new cluster."),
    Output::number("bump", "The amount by which the restore raises the revision."),
    Output::number("revision", "The revision after the restore."),
    REVOKE,
    DATA_LOSS,
    WARNINGS,
    NEXT_STEPS,
    LOSS,
    AFTERWARDS,
];

impl Action for RecoveryFromBackup {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("find out what a restore of {} needs and loses", self.backup)
    }

    fn probe(&self, context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        if let Some(dead) = self.members.iter().find(|host| context.dead_hosts.contains(host)) {
            return conflict(recovery_dead::cannot_take_part(dead));
        }
        let remains = Remains::ask(context, observations)?;
        let backup = remains.backup(&self.backup)?;
        let clients = client_data(backup, observations);
        let wanted = &Self { known: self.known.clone().with_chosen_host(self.copy_of.as_deref()), ..self.clone() };
        let revisions = Revisions::of(wanted, context, &remains, backup, clients.kubernetes);
        Restoration { wanted, context, remains, backup, clients, revisions }.output(observations)
    }
}

/// The manifests of older versions lack the summary, which the check of the backup then reads from its file.
fn client_data(backup: &StoredBackup, observations: &Observations) -> ClientData {
    let manifest = &backup.manifest;
    let checked = manifest.content.clients.is_none().then(|| observations.checked_backup(&manifest.name));
    checked.and_then(Result::ok).flatten().unwrap_or(backup).manifest.client_data()
}

struct Restoration<'a> {
    wanted: &'a RecoveryFromBackup,
    context: &'a StepContext<'a>,
    remains: Remains<'a>,
    backup: &'a StoredBackup,
    clients: ClientData,
    revisions: Revisions,
}

impl Restoration<'_> {
    fn lease_plan(&self, observations: &Observations, loss: &Loss) -> Result<LeasePlan, NotDone> {
        let assessment = self.remains.assess(self.context, &self.wanted.known);
        let last = LastState::of(&assessment, self.remains.is_serving, None);
        // The preview of `--from-copy` has no backup to read yet.
        let previewed = self.wanted.copy_of.as_deref().filter(|_| self.backup.is_forecast);
        let leased = match previewed.and_then(|host| assessment.data_dirs().on(host)) {
            Some(data_dir) => data_dir.leased.clone(),
            None => leases::of_backup(observations, self.backup, self.wanted.leases, &last)?,
        };
        Ok(LeasePlan::new(&leased, self.wanted.leases, !loss.is_nothing(), &last))
    }

    fn output(&self, observations: &Observations) -> Probe {
        let others_with = |path: fn(&ServiceState) -> bool| {
            self.remains.names(|host| {
                self.is_other(host) && !self.keeps_data_in_place(host.name) && host.service.is_some_and(path)
            })
        };
        let entries = self.units().map(|(service, context)| initial_cluster_entry(service, &context));
        let loss = self.loss();
        let mut briefing = Briefing::new(self.context, &self.remains, &loss);
        // These apply to the backup even if they are no loss.
        let of_backup = self.remains.backup_loss(self.context, &self.wanted.known, self.backup);
        let stated = loss.warnings();
        for warning in of_backup.warnings().into_iter().filter(|warning| !stated.contains(warning)) {
            briefing.warn(warning);
        }
        self.warnings(&mut briefing);
        self.compare_kubernetes_ca(observations, &mut briefing);
        let lease_plan = self.lease_plan(observations, &loss)?;
        lease_plan.brief(&mut briefing);
        self.next_steps(&mut briefing);
        Ok(briefing.add_to(json!({
            "stopped": self.members().chain(self.others()).collect::<Vec<_>>(),
            "other_data": others_with(|service| service.data_dir_doubt().is_none()),
            "other_logs": others_with(|service| service.wal_dir.is_some() && service.data_dir_doubt().is_none()),
            "leaving": self.leaving(),
            "able": self.wanted.members,
            "helper": null,
            "lent": false,
            "build": !self.units().all(|(service, _)| has_tool(service, self.revisions.bump)),
            "newcomers": self.newcomers(),
            "in_turn": self.start_in_turn(),
            "initial_cluster": entries.collect::<Vec<_>>().join(","),
            "bump": self.revisions.bump,
            "revision": self.revisions.after,
            "revoke": lease_plan.revoke(),
        })))
    }

    fn members(&self) -> impl Iterator<Item = &str> {
        self.wanted.members.iter().map(String::as_str)
    }

    fn is_member(&self, host: &HostRemains<'_>) -> bool {
        self.members().any(|member| member == host.name)
    }

    /// Whether the host is left out of the new cluster, and must be stopped and fenced.
    fn is_other(&self, host: &HostRemains<'_>) -> bool {
        !self.is_member(host)
            && (self.remains.may_serve(host) && !host.lacks_unit() || host.is_abandoned(&self.wanted.without))
    }

    fn keeps_data_in_place(&self, host: &str) -> bool {
        self.wanted.without.iter().any(|name| name == host)
    }

    fn others(&self) -> Vec<&str> {
        self.remains.names(|host| self.is_other(host))
    }

    /// The units of the members, each with the context of its host.
    fn units(&self) -> impl Iterator<Item = (&ServiceState, StepContext<'_>)> {
        let members = self.remains.hosts.iter().filter(|host| self.is_member(host));
        members.filter_map(|host| {
            Some((host.service?, StepContext { host: self.context.cluster.host(host.name), ..*self.context }))
        })
    }

    /// The members that the backup does not know, and those whose unit has no peer URL.
    fn newcomers(&self) -> Vec<&str> {
        let recorded: Vec<&String> = self.backup.manifest.content.peer_urls().collect();
        let is_recorded =
            |name: &str| self.context.cluster.host(name).is_some_and(|host| self.remains.has_peer_url(host, &recorded));
        let unset = self.units().filter(|(service, context)| !is_configured(service, context));
        let unset = unset.filter_map(|(_, context)| Some(context.host?.name.as_str()));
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

    /// The host and the directory to which old data moves.
    fn old_data_place(&self) -> [&str; 2] {
        [&self.wanted.old_data_on, &self.wanted.old_data_path].map(|word| word.as_deref().unwrap_or_default())
    }

    /// A backup that was just made from a host loses what that host's data lacks, unless the cluster still takes writes.
    fn loss(&self) -> Loss {
        let known = &self.wanted.known;
        let of_backup = self.remains.backup_loss(self.context, known, self.backup);
        let assessment = self.remains.assess(self.context, known);
        let host = self.wanted.copy_of.as_deref();
        let Some(data_dir) = host.and_then(|host| assessment.data_dirs().on(host)) else { return of_backup };
        let mut loss = assessment.restore_loss(data_dir);
        if self.remains.is_serving {
            let rest = of_backup.other.into_iter().filter(|other| !other.is_history());
            return Loss {
                other: rest.chain(loss.other.into_iter().filter(OtherLoss::is_history)).collect(),
                ..of_backup
            };
        }
        loss.revisions = loss.revisions.max(of_backup.revisions);
        if !self.backup.is_forecast {
            loss.other.retain(|other| *other != OtherLoss::EstimatedReplay);
        }
        if self.backup.manifest.has_estimated_writes() {
            loss.other.push(OtherLoss::EstimatedReplay);
        }
        // A database without history, or with fewer keys than an earlier backup, still has every write of its host.
        let lacks_writes = self.backup.manifest.lacks_writes();
        let still_applies = |other: &OtherLoss| {
            *other == OtherLoss::V2Data || lacks_writes && matches!(other, OtherLoss::IncompleteBackup(_))
        };
        loss.other.extend(of_backup.other.into_iter().filter(still_applies));
        loss
    }

    fn warnings(&self, briefing: &mut Briefing<'_>) {
        briefing.replaces_data(self.backup, &self.wanted.known);
        // `--from-copy` applies the log, and its loss counts what remains.
        if self.revisions.in_logs > 0 && self.wanted.copy_of.is_none() {
            let count = format_count(self.revisions.in_logs, "revision", "revisions");
            briefing.warn(format!("The WAL on a host may hold up to {count} more, which would also be lost."));
        }
        if let Some(v2) = self.remains.v2_backup(self.context, &self.wanted.known) {
            briefing.warn(format!("Data of the v2 API is not restored. Backup {} has such data.", v2.manifest.name));
        }
        briefing.encryption_keys(&self.clients);
        if self.clients.kubernetes && (self.revisions.bump == 0 || self.revisions.passes_clients()) {
            briefing.kubernetes_caches(self.revisions.passes_clients().then_some(self.revisions.after));
        } else if let Some(warning) = self.watching_clients() {
            briefing.warn(warning);
        }
        let (leaving, [keeper, dir]) = (self.leaving(), self.old_data_place());
        if !leaving.is_empty() {
            briefing.warn(format!(
                "etcd is stopped before the restore begins. The old data of {} is copied to {keeper}:{dir} and then deleted from its host.",
                list(&leaving)
            ));
        }
    }

    /// A node that `kubeadm init` has set up again has a new CA, but the restored cluster publishes the old one.
    fn compare_kubernetes_ca(&self, observations: &Observations, briefing: &mut Briefing<'_>) {
        let Some(restored) = self.clients.kubernetes_ca.as_ref().filter(|_| self.remains.has_static_pods()) else {
            return;
        };
        // Only a warning depends on this query. The plan names it if it fails.
        let digest = |host: &str| observations.stat(host, KUBEADM_CA).ok()?.sha256.as_ref();
        let differing: Vec<&str> =
            self.members().filter(|host| digest(host).is_some_and(|own| own != restored)).collect();
        if !differing.is_empty() {
            briefing.warn(format!(
                "{KUBEADM_CA} on {} is not the CA in the backup. Workers, joins and old tokens fail until you put the old \
                 /etc/kubernetes/pki back.",
                list(&differing)
            ));
        }
    }

    fn watching_clients(&self) -> Option<String> {
        if self.revisions.bump > 0 {
            let bump = format_thousands(self.revisions.bump);
            let missed =
                format!("A bump of {bump} stays below the highest known revision, so watchers will miss changes.");
            return (!self.revisions.passes_clients()).then_some(missed);
        }
        Some("Watch clients must be restarted afterwards, unless you add --bump-revision.".to_owned())
    }

    fn next_steps(&self, briefing: &mut Briefing<'_>) {
        let known = &self.wanted.known;
        let run = self.context.run;
        let members = self.members().collect::<Vec<_>>();
        let leaving = self.leaving();
        let others = self.others();
        if self.backup.manifest.has_auth_disabled() {
            let v2_default = self.units().filter_map(|(service, _)| service.version).any(|it| it.series() < (3, 4));
            enable_auth::next_steps(briefing, self.context.cluster, members.first().copied(), v2_default);
        }
        briefing.unfenced_hosts(
            recovery_dead::have_quorum(self.context, known, Some(self.backup), self.remains.data_dirs()),
            &self.wanted.without,
        );
        if !self.revisions.passes_clients() {
            briefing.restart_clients(self.clients.kubernetes);
        } else if self.clients.kubernetes {
            briefing.check_controllers();
        }
        let former = if known.members.is_empty() { &self.backup.manifest.content.members } else { &known.members };
        if !self.wanted.followed {
            briefing.grow_back(&members, former.iter().filter(|member| !member.learner).count(), &others);
            briefing.next("Take a backup, because the cluster ID has changed", "etcdops backup");
        }
        if !leaving.is_empty() {
            let [keeper, dir] = self.old_data_place();
            briefing.next(
                format!(
                    "The only copy of the old data of {} is on {keeper}, in {dir}, as *-HOST-{run}.tar. If you need it, stop etcd and \
                     unpack it into an empty data directory",
                    list(&leaving)
                ),
                "tar -C DATA_DIR -xpf FILE",
            );
        }
        let staying: Vec<&str> = members
            .into_iter()
            .chain(others)
            .filter(|host| !leaving.contains(host) && !self.keeps_data_in_place(host))
            .collect();
        briefing.old_data(&staying);
    }
}
