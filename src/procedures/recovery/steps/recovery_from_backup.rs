//! The action `recovery.from_backup`.

use std::time::Duration;

use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::blank_hosts::{BlankHosts, SettingsOrigin};
use super::briefing::RecoveryBriefing;
use super::builders::has_tool;
use super::leases::{self, LeasePlan};
use super::options::RecoveryOptions;
use super::patroni::LastState;
use super::remains::{HostRemains, Remains, to_owned_names};
use super::restore_loss::compute_loss;
use super::revisions::Revisions;
use super::upload_route::{Comparison, Upload};
use super::v2_keys::{V2Plan, will_serve_v2};
use super::{enable_auth, recovery_dead};
use crate::backup_list::StoredBackup;
use crate::base::hint::etcdops;
use crate::base::humanize::{format_count, format_seconds, format_thousands};
use crate::cluster::observed::LastKnownState;
use crate::cluster::old_data_place::{OldDataOutputs, OldDataPlace};
use crate::cluster::version::Version;
use crate::etcd_files::ClientData;
use crate::etcd_files::revocation::Revocation;
use crate::host::service::ServiceState;
use crate::host::settings::renamed::has_gate;
use crate::op::Observations;
use crate::procedures::membership::steps::member_joining::Recovery;
use crate::procedures::recovery::assess::text::list;
use crate::procedures::recovery::assess::{Loss, OtherLoss};
use crate::step::actions::service_inspect::member::{initial_cluster_entry, is_configured};
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Assigns each host its role in a restore, and computes the data loss. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryFromBackup {
    /// The name of the backup.
    pub backup: String,
    /// The hosts of the new cluster.
    #[schemars(extend("x-host" = true))]
    pub members: Vec<String>,
    /// The host from whose data directory the backup was just made.
    #[serde(default)]
    pub copy_of: Option<String>,
    /// The abandoned hosts, whose data stays in place.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub without: Vec<String>,
    /// Leave out the next steps that grow the cluster and take a backup.
    #[serde(default)]
    pub followed: bool,
    /// The operator's choices: `bump`, `raise`, `leases` and `old_data_to`.
    #[serde(default)]
    pub options: RecoveryOptions,
    /// Upload the backup to `each` member (the default), or `once` so that the others join. `auto` chooses `once` if
    /// the cluster is down and the measured link makes that faster.
    #[serde(default)]
    #[schemars(with = "String")]
    pub upload: Upload,
    /// The last known state of the cluster.
    #[schemars(with = "Value", extend("x-supplied" = "cluster.known"))]
    pub known: LastKnownState,
}

pub const KIND: ActionKind = ActionKind::fact::<RecoveryFromBackup>("recovery.from_backup");

const KUBEADM_CA: &str = "/etc/kubernetes/pki/ca.crt";

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct RestoreRoles {
    /// The hosts of the new cluster.
    members: Vec<String>,
    /// The new members, and other hosts that could serve old data.
    stopped: Vec<String>,
    /// The members that get the backup.
    restored: Vec<String>,
    /// The other members, which join afterwards.
    joiners: Vec<String>,
    /// For titles: ` on HOST` if the others join that host, or else empty.
    on_first: String,
    /// The hosts outside `restored` whose data directory is renamed.
    other_data: Vec<String>,
    /// Those of them that have a separate WAL.
    other_logs: Vec<String>,
    /// The members whose old data moves to another host or to the backup store.
    leaving: Vec<String>,
    /// The new data directories are built before etcd is stopped, next to the old ones.
    builds_first: bool,
    /// The hosts of `restored` whose old data moves to another host.
    sent_away: Vec<String>,
    /// The hosts of `restored` whose old data moves to the backup store.
    stored: Vec<String>,
    #[serde(flatten)]
    old_data: OldDataOutputs,
    /// The advice if a disk is too small.
    space_hint: &'static str,
    /// A host of `restored` has no fitting restore tool, so etcdops builds the data.
    build: bool,
    /// The hosts of `restored` that must be configured.
    newcomers: Vec<String>,
    /// The hosts of `restored` that get settings, certificates or files first.
    blank: Vec<String>,
    /// Those of them that get the cluster's settings.
    unconfigured: Vec<String>,
    /// The member whose settings they copy, or none.
    like: Option<String>,
    /// The backup if they get the settings in its description instead, or else none.
    settings_backup: Option<String>,
    /// The members that get no files from the backup, so that their certificates can be checked now.
    with_own_files: Vec<String>,
    /// The members whose quota does not change.
    with_own_quota: Vec<String>,
    /// The parameter `recovery` of the joins.
    #[schemars(with = "Value")]
    for_joins: Recovery,
    /// The members must start one after another.
    in_turn: bool,
    /// The `initial-cluster` of the new cluster.
    initial_cluster: String,
    /// The amount by which the restore raises the revision.
    bump: u64,
    /// The revision after the restore.
    revision: u64,
    /// The member through which the backup's v2 keys are written, or none.
    v2_host: Option<String>,
    /// Those keys include a Patroni cluster, which is paused.
    pause_patroni: bool,
    /// The evidence that the restore disables authentication, or none.
    lost_authentication: Option<String>,
    /// The revocations for `etcd.revoke_leases`, or none if there are none.
    #[schemars(with = "Value")]
    revoke: Option<Revocation>,
    #[serde(flatten)]
    briefing: Briefing,
}

impl Fact for RecoveryFromBackup {
    type Output = RestoreRoles;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("find out what a restore of {} needs and loses", self.backup)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<RestoreRoles, NotDone> {
        if let Some(dead) = self.members.iter().find(|host| context.dead_hosts.contains(host)) {
            return Err(NotDone::Conflict(recovery_dead::describe_dead_member(dead)));
        }

        let remains = Remains::query(context, observations)?;
        let backup = remains.backup(&self.backup)?;
        let clients = read_client_data(backup, observations);
        let wanted = &Self { known: self.known.clone().with_chosen_host(self.copy_of.as_deref()), ..self.clone() };
        let loss = compute_loss(wanted, context, &remains, backup);
        let raises_by_default = !loss.is_nothing() || backup.manifest.rewound().is_some() || clients.kubernetes;
        let revisions = Revisions::of(wanted, context, &remains, backup, raises_by_default);

        let mut restoration =
            Restoration { wanted, context, remains, backup, clients, loss, revisions, single_upload: None, v2: None };
        restoration.single_upload = restoration.choose_single_upload(observations);
        restoration.plan_v2_keys();
        restoration.output(observations)
    }
}

/// The manifests of older versions lack the summary, which the check of the backup then reads from its file.
fn read_client_data(backup: &StoredBackup, observations: &Observations) -> ClientData {
    if backup.manifest.content.clients.is_none()
        && let Ok(Some(checked)) = observations.checked_backup(&backup.manifest.name)
    {
        return checked.manifest.client_data();
    }
    backup.manifest.client_data()
}

/// Where the old data of the leaving members goes. It is deleted from its host, so each has exactly one destination.
#[derive(Debug, PartialEq, Eq)]
struct OldDataMoves<'a> {
    sent_away: &'a [&'a str],
    stored: &'a [&'a str],
}

impl<'a> OldDataMoves<'a> {
    fn of(leaving: &'a [&'a str], keeper: Option<&str>) -> Self {
        match keeper {
            Some(_) => Self { sent_away: leaving, stored: &[] },
            None => Self { sent_away: &[], stored: leaving },
        }
    }
}

fn suggest_more_space(leaving: &[&str]) -> &'static str {
    if leaving.is_empty() {
        "or move the old data away first: --old-data-to backups, or --old-data-to HOST:PATH"
    } else {
        "or use another host or directory: --old-data-to HOST:PATH"
    }
}

/// The unit of a member, with the context of its host.
struct MemberUnit<'a> {
    service: &'a ServiceState,
    context: StepContext<'a>,
}

/// The backup is restored on one host, and the other members join it.
struct SingleUpload<'a> {
    first: &'a str,
    /// The time that this is expected to save. It is not measured if the operator has chosen the route.
    saving: Option<Duration>,
}

/// A requested restore, together with the state from which its roles and its data loss follow.
struct Restoration<'a> {
    wanted: &'a RecoveryFromBackup,
    context: &'a StepContext<'a>,
    remains: Remains<'a>,
    backup: &'a StoredBackup,
    clients: ClientData,
    loss: Loss,
    revisions: Revisions,
    single_upload: Option<SingleUpload<'a>>,
    v2: Option<V2Plan<'a>>,
}

impl<'a> Restoration<'a> {
    fn choose_single_upload(&self, observations: &Observations) -> Option<SingleUpload<'a>> {
        let members = &self.wanted.members;
        if members.len() < 2 {
            return None;
        }
        let first = self.choose_first_member()?;

        match self.wanted.upload {
            Upload::Each => None,
            Upload::Once => Some(SingleUpload { first, saving: None }),
            // A serving cluster keeps serving during the upload, so a shorter one would not reduce its downtime.
            Upload::Auto if self.remains.is_serving || !self.can_join_without_downtime() => None,
            Upload::Auto => {
                let saving = Comparison { backup: self.backup, members, first }.find_clear_saving(observations)?;
                Some(SingleUpload { first, saving: Some(saving) })
            }
        }
    }

    fn plan_v2_keys(&mut self) {
        let restored = self.without_joiners(self.members());
        let plan = V2Plan::new(&self.backup.manifest, &self.remains, &restored, self.wanted.options.leases);

        if plan.as_ref().is_some_and(|plan| plan.host.is_none()) {
            self.loss.other.push(OtherLoss::V2Data);
        }
        self.v2 = plan;
    }

    /// No member can join a newer release than its own. The others copy the first one's settings, so it should have
    /// some. It must accept the backup's v2 keys, and clients should be able to reach it.
    fn choose_first_member(&self) -> Option<&'a str> {
        let cluster = self.context.cluster;
        let newcomers = self.newcomers();
        let rank = |name: &&str| {
            let host = self.remains.hosts.iter().find(|host| host.name == *name);
            let series = host.and_then(|host| host.service?.software.version).map(Version::series);
            let client_url = cluster.host(name).and_then(|host| host.client_url.as_ref());
            let is_endpoint = client_url.is_some_and(|url| cluster.endpoints.contains(url));
            let rejects_v2_keys = self.backup.manifest.content.v2_keys.is_some()
                && !host.and_then(|host| host.service).is_some_and(will_serve_v2);
            (series.is_none(), series, rejects_v2_keys, newcomers.contains(name), !is_endpoint)
        };
        self.wanted.members.iter().map(String::as_str).min_by_key(rank)
    }

    /// Without learners, writes would stop again while the second member receives the data.
    fn can_join_without_downtime(&self) -> bool {
        let has_learners = |unit: &MemberUnit<'_>| unit.service.software.version.is_some_and(Version::has_learners);
        self.units().filter(has_learners).count() == self.wanted.members.len()
    }

    fn is_joiner(&self, host: &str) -> bool {
        let is_member = self.members().any(|member| member == host);
        is_member && self.single_upload.as_ref().is_some_and(|single| single.first != host)
    }

    /// Removes the members that join from a list of hosts.
    fn without_joiners<'h>(&self, hosts: impl IntoIterator<Item = &'h str>) -> Vec<&'h str> {
        hosts.into_iter().filter(|host| !self.is_joiner(host)).collect()
    }

    fn joiners(&self) -> Vec<&str> {
        self.members().filter(|host| self.is_joiner(host)).collect()
    }

    fn plan_leases(&self, observations: &Observations) -> Result<LeasePlan, NotDone> {
        let assessment = self.remains.assess(self.context, &self.wanted.known);
        let last = LastState::of(&assessment, self.remains.is_serving, None);

        // The preview of `--from-copy` has no backup to read yet.
        let previewed = self.wanted.copy_of.as_deref().filter(|_| self.backup.is_forecast);
        let leased = match previewed.and_then(|host| assessment.data_dirs().on(host)) {
            Some(data_dir) => data_dir.leased.clone(),
            None => leases::read_from_backup(observations, self.backup, self.wanted.options.leases, &last)?,
        };

        Ok(LeasePlan::new(&leased, self.wanted.options.leases, !self.loss.is_nothing(), &last))
    }

    fn output(&self, observations: &Observations) -> Result<RestoreRoles, NotDone> {
        let mut briefing = RecoveryBriefing::new(self.context, &self.remains, &self.loss);
        self.add_backup_warnings(&mut briefing);
        self.warn_of_single_upload(&mut briefing);
        self.add_warnings(&mut briefing);
        self.compare_kubernetes_ca(observations, &mut briefing);

        let members: Vec<&str> = self.members().collect();
        let blank =
            BlankHosts::find(self.context, &self.remains, self.backup, &members, &self.newcomers(), observations);
        blank.brief(&mut briefing);
        let restored = self.without_joiners(self.members());
        let gets_settings = |host: &&str| blank.origin != SettingsOrigin::Defaults && blank.unconfigured.contains(host);
        let for_joins = Recovery {
            like: restored.first().copied().unwrap_or_default().to_owned(),
            size: self.backup.manifest.size,
            voters: Vec::new(),
            explains_old_data: true,
            backup: Some(self.wanted.backup.clone()),
            settings_backup: (blank.origin == SettingsOrigin::Backup).then(|| self.wanted.backup.clone()),
        };

        let lease_plan = self.plan_leases(observations)?;
        lease_plan.brief(&mut briefing);
        if let Some(v2) = &self.v2 {
            v2.brief(&mut briefing);
        }
        self.add_next_steps(&mut briefing);

        let other_data = self.remains.names(|host| self.moves_data_aside(host));
        let has_separate_wal =
            |host: &HostRemains<'_>| host.service.is_some_and(|service| service.storage.wal_dir.is_some());
        let other_logs = self.remains.names(|host| self.moves_data_aside(host) && has_separate_wal(host));
        let restored_units: Vec<_> = self.units().filter(|unit| !self.is_joiner(unit.context.host_name())).collect();
        let all_have_tools = restored_units.iter().all(|unit| has_tool(unit.service, self.revisions.bump));
        let entries: Vec<_> =
            restored_units.iter().map(|unit| initial_cluster_entry(unit.service, &unit.context)).collect();

        // A join moves the old data of its own host, when the cluster already serves.
        let leaving = self.leaving();
        let leaving_first = self.without_joiners(leaving.iter().copied());
        let OldDataMoves { sent_away, stored } = OldDataMoves::of(&leaving_first, self.old_data_place().host());

        let lost_authentication = briefing.lost_authentication.take();
        let result = format!("Restored {} at revision {}", self.context.cluster.name, self.revisions.after);

        Ok(RestoreRoles {
            members: self.wanted.members.clone(),
            stopped: to_owned_names(self.members().chain(self.others())),
            restored: to_owned_names(restored.iter().copied()),
            joiners: to_owned_names(self.joiners()),
            on_first: self.single_upload.as_ref().map_or_default(|single| format!(" on {}", single.first)),
            other_data: to_owned_names(other_data),
            other_logs: to_owned_names(other_logs),
            leaving: to_owned_names(leaving.iter().copied()),
            builds_first: leaving_first.is_empty(),
            sent_away: to_owned_names(sent_away.iter().copied()),
            stored: to_owned_names(stored.iter().copied()),
            old_data: self.old_data_place().to_outputs(),
            space_hint: suggest_more_space(&leaving),
            build: !all_have_tools,
            newcomers: to_owned_names(self.without_joiners(self.newcomers())),
            blank: to_owned_names(restored.iter().copied().filter(|host| blank.needs_preparation(host))),
            unconfigured: to_owned_names(restored.iter().copied().filter(gets_settings)),
            like: blank.origin.member().map(str::to_owned),
            settings_backup: for_joins.settings_backup.clone(),
            with_own_files: to_owned_names(self.members().filter(|host| !blank.gets_files(host))),
            with_own_quota: to_owned_names(self.members().filter(|host| !gets_settings(host))),
            for_joins,
            in_turn: self.must_start_in_turn(),
            initial_cluster: entries.join(","),
            bump: self.revisions.bump,
            revision: self.revisions.after,
            v2_host: self.v2.as_ref().and_then(|v2| v2.host).map(str::to_owned),
            pause_patroni: self.v2.as_ref().is_some_and(|v2| v2.pauses_patroni),
            lost_authentication,
            revoke: lease_plan.revoke(),
            briefing: briefing.finish(result),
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
        if self.is_member(host) {
            return false;
        }
        let could_serve_old_data = self.remains.may_serve(host) && !host.lacks_unit();
        could_serve_old_data || host.is_abandoned(&self.wanted.without)
    }

    fn keeps_data_in_place(&self, host: &str) -> bool {
        self.wanted.without.iter().any(|name| name == host)
    }

    /// Whether the host gets no restored data, and its old data is moved aside. The location must be certain.
    ///
    /// The members that join later must not keep their data in place, where they could form the old cluster again.
    fn moves_data_aside(&self, host: &HostRemains<'_>) -> bool {
        let is_located = host.service.is_some_and(|service| service.data_dir_doubt().is_none());
        if self.is_joiner(host.name) {
            // Only a data directory that is in place can be sent.
            let is_sent_away = self.old_data_place().host().is_some() && self.leaving().contains(&host.name);
            return is_located && !is_sent_away;
        }
        self.is_other(host) && !self.keeps_data_in_place(host.name) && is_located
    }

    fn others(&self) -> Vec<&str> {
        self.remains.names(|host| self.is_other(host))
    }

    /// The units of the members that responded.
    fn units(&self) -> impl Iterator<Item = MemberUnit<'_>> {
        let members = self.remains.hosts.iter().filter(|host| self.is_member(host));
        members.filter_map(|host| {
            let context = StepContext { host: self.context.cluster.host(host.name), ..*self.context };
            Some(MemberUnit { service: host.service?, context })
        })
    }

    /// The members that the backup does not know, and those whose unit has no peer URL.
    fn newcomers(&self) -> Vec<&str> {
        let recorded: Vec<&String> = self.backup.manifest.content.peer_urls().collect();
        let is_recorded =
            |name: &str| self.context.cluster.host(name).is_some_and(|host| self.remains.has_peer_url(host, &recorded));

        let mut newcomers: Vec<&str> = self.members().filter(|host| !is_recorded(host)).collect();
        for unit in self.units() {
            let Some(host) = unit.context.host else { continue };
            if is_recorded(&host.name) && !is_configured(unit.service, &unit.context) {
                newcomers.push(&host.name);
            }
        }
        newcomers
    }

    /// A member that compares its data with the others' at its start waits 7 s for each that starts as well. kubeadm
    /// sets all members up that way.
    fn must_start_in_turn(&self) -> bool {
        self.remains.has_static_pods() || self.units().any(|unit| has_gate(&unit.service.config, "InitialCorruptCheck"))
    }

    /// The members whose old data moves away. The receiving host's own old data stays next to its new data.
    fn leaving(&self) -> Vec<&str> {
        let with_data = self.remains.names(HostRemains::has_data);
        self.members().filter(|host| with_data.contains(host) && self.old_data_place().takes_data_from(host)).collect()
    }

    fn old_data_place(&self) -> &OldDataPlace {
        &self.wanted.options.old_data_to
    }

    /// Adds the warnings that apply to the backup even if they are not part of the loss.
    fn add_backup_warnings(&self, briefing: &mut RecoveryBriefing<'_>) {
        let of_backup = self.remains.backup_loss(self.context, &self.wanted.known, self.backup);
        let stated = self.loss.warnings();
        for warning in of_backup.warnings() {
            if !stated.contains(&warning) {
                briefing.warn(warning);
            }
        }
    }

    fn warn_of_single_upload(&self, briefing: &mut RecoveryBriefing<'_>) {
        let Some(SingleUpload { first, saving }) = &self.single_upload else { return };

        let joiners = self.joiners();
        let joins = if joiners.len() == 1 { "joins" } else { "join" };
        briefing.warn(format!("Only {first} has new writes until {} {joins}.", list(&joiners)));

        if let Some(saving) = saving {
            let saving = format_seconds(i64::try_from(saving.as_secs()).unwrap_or(i64::MAX));
            briefing.warn(format!("One upload saves about {saving} on this link. To opt out: --upload each"));
        }
    }

    fn add_warnings(&self, briefing: &mut RecoveryBriefing<'_>) {
        briefing.warn_of_replaced_data(self.backup, &self.wanted.known, self.wanted.copy_of.as_deref());

        // `--from-copy` applies the WAL, and its loss counts what remains.
        if self.revisions.in_logs > 0 && self.wanted.copy_of.is_none() {
            let count = format_count(self.revisions.in_logs, "revision", "revisions");
            briefing.warn(format!("The WAL on a host may hold up to {count} more, which would also be lost."));
        }
        if !self.backup.manifest.restores_v2_data()
            && let Some(v2) = self.remains.v2_backup(self.context, &self.wanted.known)
        {
            briefing.warn(format!("Data of the v2 API is not restored. Backup {} has such data.", v2.manifest.name));
        }

        briefing.warn_of_encryption_keys(&self.clients);
        self.warn_of_watchers(briefing);

        let leaving = self.leaving();
        if !leaving.is_empty() {
            let place = self.old_data_place().describe();
            let text =
                format!("The old data of {} is copied to {place} and then deleted from its host.", list(&leaving));
            if self.single_upload.is_some() && !self.remains.is_serving {
                briefing.warn(text);
            } else {
                briefing.warn(format!("etcd is stopped before the restore begins. {text}"));
            }
        }
    }

    /// A node that `kubeadm init` has set up again has a new CA, but the restored cluster publishes the old one.
    fn compare_kubernetes_ca(&self, observations: &Observations, briefing: &mut RecoveryBriefing<'_>) {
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

    /// Says whether watch clients notice that the data has gone back in time.
    fn warn_of_watchers(&self, briefing: &mut RecoveryBriefing<'_>) {
        if self.revisions.passes_clients() {
            briefing.warn_of_watchers(Some(self.revisions.after), self.clients.kubernetes);
        } else if self.revisions.bump > 0 {
            let bump = format_thousands(self.revisions.bump);
            briefing.warn(format!(
                "A bump of {bump} stays below the highest known revision, so watchers will miss changes."
            ));
        } else if !self.loss.is_nothing() {
            briefing.warn_of_watchers(None, self.clients.kubernetes);
        }
    }

    fn add_next_steps(&self, briefing: &mut RecoveryBriefing<'_>) {
        let known = &self.wanted.known;
        let members = self.members().collect::<Vec<_>>();
        let leaving = self.leaving();
        let others = self.others();

        if self.backup.manifest.has_auth_disabled() {
            let mut versions = self.units().filter_map(|unit| unit.service.software.version);
            let v2_default = versions.any(Version::etcdctl_defaults_to_v2);
            enable_auth::add_next_steps(briefing, self.context.cluster, members.first().copied(), v2_default);
        }

        let dead_have_quorum =
            recovery_dead::have_quorum(self.context, known, Some(self.backup), self.remains.data_dirs());
        briefing.warn_of_unfenced_hosts(dead_have_quorum, &self.wanted.without);

        briefing.advise_on_clients(self.revisions.passes_clients(), self.clients.kubernetes);

        if !self.wanted.followed {
            let former = if known.members.is_empty() { &self.backup.manifest.content.members } else { &known.members };
            let former_voters = former.iter().filter(|member| !member.learner).count();
            briefing.advise_growing_back(&members, former_voters, &others);
            briefing.add_next_step("Take a backup, because the cluster ID has changed", etcdops("backup"));
        }

        if !leaving.is_empty() && *self.old_data_place() == OldDataPlace::BackupStore {
            let text = format!("The only copy of the old data of {} is in the backup store", list(&leaving));
            briefing.add_next_step(text, etcdops("backups list"));
        } else if !leaving.is_empty()
            && let OldDataPlace::Host { host: keeper, directory: dir } = self.old_data_place()
        {
            let run = self.context.run;
            briefing.add_next_step(
                format!(
                    "The only copy of the old data of {} is on {keeper}, in {dir}, as *-HOST-{run}.tar. If you need it, stop etcd and \
                     unpack it into an empty data directory",
                    list(&leaving)
                ),
                "tar -C DATA_DIR --keep-old-files -xpf FILE",
            );
        }

        let staying: Vec<&str> = members
            .into_iter()
            .chain(others)
            .filter(|host| !leaving.contains(host) && !self.keeps_data_in_place(host))
            .collect();
        briefing.advise_on_old_data(&staying);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn old_data_has_exactly_one_destination() {
        let leaving = ["etcd-1"];
        assert_eq!(OldDataMoves::of(&leaving, Some("etcd-4")), OldDataMoves { sent_away: &leaving, stored: &[] });
        assert_eq!(OldDataMoves::of(&leaving, None), OldDataMoves { sent_away: &[], stored: &leaving });
    }
}
