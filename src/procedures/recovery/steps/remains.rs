//! What is left of a cluster: the units and data directories on the hosts that are not declared dead, the members that
//! respond, and the backups.

use crate::backup_list::{BackupList, Lineage, StoredBackup};
use crate::base::hint::etcdops;
use crate::cluster::host::{Host, ServiceKind};
use crate::cluster::model::Model;
use crate::cluster::observed::LastKnownState;
use crate::etcd_files::key_sample::KeySample;
use crate::host::service::ServiceState;
use crate::op::{BackupStoreOp, DataDirState, Observations, Query, QueryResult};
use crate::procedures::recovery::assess::{
    Assessment, BackupCandidate, BackupRevision, History, LaterWrites, Loss, OtherLoss, RestoredBackup, read_data_dir,
};
use crate::procedures::recovery::checks::strangers::UnmanagedVoters;
use crate::step::api_server::ApiServer;
use crate::step::{NotDone, StepContext};

/// The last observed state of the cluster, and its backups. `backup_store` is `None` if the store is unreadable.
pub fn history(
    context: &StepContext<'_>,
    known: &LastKnownState,
    backup_store: Option<&BackupList>,
    is_serving: bool,
) -> History {
    let Some(backup_store) = backup_store else { return History::of(known) };
    History::with_store(
        context.cluster,
        known,
        &backup_store.with_chain_ends_unless(is_serving),
        context.run.reference_time(),
    )
}

/// A host that is not declared dead.
pub(super) struct HostRemains<'a> {
    pub(super) name: &'a str,
    /// `None`: the host did not respond.
    pub(super) service: Option<&'a ServiceState>,
    /// Its data directory, or the reason why it could not be read.
    pub(super) data_dir: QueryResult<'a, DataDirState>,
}

impl HostRemains<'_> {
    /// It has no unit of etcd, or a masked and stopped one: there is nothing to stop, fence or join.
    pub(super) fn lacks_unit(&self) -> bool {
        self.service.is_some_and(|service| !service.unit.exists)
    }

    /// An abandoned host is fenced even if its unit is masked, because somebody may lift the mask.
    pub(super) fn is_abandoned(&self, without: &[String]) -> bool {
        without.iter().any(|name| name == self.name)
            && self.service.is_some_and(|service| service.unit.exists || service.unit.masked.is_some())
    }

    pub(super) fn has_data(&self) -> bool {
        self.service.is_some_and(|service| service.storage.data_dir_exists && !service.storage.data_dir_empty)
    }

    /// It was searched, and has no data.
    pub(super) fn is_empty(&self) -> bool {
        self.data_dir.is_ok_and(DataDirState::is_empty)
    }
}

pub(super) struct Remains<'a> {
    /// In the order of the inventory.
    pub(super) hosts: Vec<HostRemains<'a>>,
    /// The members that are listed now.
    pub(super) model: Model,
    /// Unlike the quorum of `model`, this is also known without a valid login.
    pub(super) is_serving: bool,
    /// `None`: it cannot be read.
    pub(super) backup_store: Option<&'a BackupList>,
    /// One of the hosts has an API server that the recovery stops and starts.
    pub(super) has_control_plane: bool,
    observations: &'a Observations,
}

impl<'a> Remains<'a> {
    pub(super) fn query(context: &StepContext<'a>, observations: &'a Observations) -> Result<Self, NotDone> {
        let mut hosts = Vec::new();
        for Host { name, .. } in &context.cluster.hosts {
            if context.dead_hosts.contains(name) {
                continue;
            }
            let service = observations.service(name).ok();
            let data_dir = read_data_dir(observations, name);
            hosts.push(HostRemains { name, service, data_dir });
        }

        let has_control_plane =
            hosts.iter().any(|host| ApiServer::find_on_host(context.cluster, host.name, observations).is_some());
        let backup_store = observations.backup_list().ok();
        let observed = observations.cluster()?;

        Ok(Self {
            hosts,
            has_control_plane,
            observations,
            backup_store,
            model: observed.model(),
            is_serving: observed.is_serving(),
        })
    }

    pub(super) fn assess(&self, context: &StepContext<'a>, known: &LastKnownState) -> Assessment<'a> {
        let data_dirs = self.hosts.iter().map(|host| (host.name, host.data_dir));
        let history = history(context, known, self.backup_store, self.is_serving);
        let assessment = Assessment::new(context.cluster, data_dirs, history).with_lookups(self.observations);
        if !assessment.may_need_local_etcd() {
            return assessment;
        }

        // After a failed query, the plan announces an estimate.
        let local_etcd = self.observations.tool("etcd").ok().flatten();
        assessment.with_local_etcd(local_etcd.map(|etcd| etcd.version))
    }

    /// How far a backup goes, and how it relates to the cluster.
    pub(super) fn revision_of(
        &self,
        context: &StepContext<'_>,
        known: &LastKnownState,
        backup: &StoredBackup,
    ) -> BackupRevision {
        let Some(store) = self.backup_store else { return BackupRevision::other(backup, known) };

        let candidates = BackupCandidate::all(store, context.cluster, known, context.run.reference_time());
        match candidates.iter().find(|candidate| candidate.kept == backup) {
            Some(candidate) => candidate.revision(),
            None => BackupRevision::other(backup, known),
        }
    }

    /// The newest backup with data of the v2 API.
    pub(super) fn v2_backup(&self, context: &StepContext<'_>, known: &LastKnownState) -> Option<&'a StoredBackup> {
        self.backup_store?.newest_v2(known.cluster_id, context.run.reference_time())
    }

    /// What the restore of a backup loses.
    pub(super) fn backup_loss(&self, context: &StepContext<'a>, known: &LastKnownState, backup: &StoredBackup) -> Loss {
        let assessment = self.assess(context, known);
        let manifest = &backup.manifest;
        let voters = UnmanagedVoters::of(
            context.cluster,
            context.dead_hosts,
            &assessment.data_dirs(),
            known,
            &manifest.content.members,
        );

        let has_v2_data = self.data_dirs().any(|data_dir| data_dir.v2_data)
            || manifest.source.v2_error.is_some()
            || self.v2_backup(context, known).is_some();
        let fewer_keys = match self.backup_store {
            Some(store) if !backup.is_forecast => store.key_loss_warning(backup),
            _ => None,
        };
        let later = match self.backup_store {
            Some(store) if !backup.is_forecast => {
                let lineage = Lineage::of(store, context.cluster, known);
                LaterWrites::of(manifest, store, &lineage, context.run.reference_time())
            }
            _ => LaterWrites::default(),
        };
        let is_comparable = !backup.is_forecast && manifest.rewound().is_none();
        let data = if is_comparable { Some(self.data_of(backup)) } else { None };

        let mut loss = assessment.backup_loss(RestoredBackup {
            data,
            revision: self.revision_of(context, known, backup),
            age: manifest.format_age(context.run.reference_time()),
            rewound: manifest.rewound(),
            replayed: backup.last_stored_write(),
            empty_hosts: voters.empty_hosts,
            drops_v2_data: has_v2_data && !manifest.restores_v2_data(),
            gaps: fewer_keys.into_iter().chain(manifest.describe_shortcomings()).collect(),
            later,
        });
        if manifest.has_estimated_writes() {
            loss.other.push(OtherLoss::EstimatedReplay(None));
        }
        loss
    }

    /// The backup's file is read only if its revision does not show whether it includes the data on the hosts.
    fn data_of(&self, backup: &StoredBackup) -> DataDirState {
        let query = BackupStoreOp::sample_for(backup, self.data_dirs()).map(Query::BackupStore);
        // An unreadable backup gives no proof, and the plan then names the hosts.
        let samples = query.and_then(|query| self.observations.read::<Box<[KeySample]>>(&query).ok());
        DataDirState::from_backup(&backup.manifest, samples.map_or_default(|samples| samples.to_vec()))
    }

    /// The names of the wanted hosts.
    pub(super) fn names(&self, wanted: impl Fn(&HostRemains<'a>) -> bool) -> Vec<&'a str> {
        self.hosts.iter().filter(|host| wanted(host)).map(|host| host.name).collect()
    }

    /// The data directories that could be read.
    pub(super) fn data_dirs(&self) -> impl Iterator<Item = &'a DataDirState> + Clone {
        self.hosts.iter().filter_map(|host| host.data_dir.ok())
    }

    pub(super) fn backups(&self) -> &'a [StoredBackup] {
        self.backup_store.map_or(&[], |backup_list| &backup_list.backups)
    }

    pub(super) fn backup(&self, name: &str) -> Result<&'a StoredBackup, NotDone> {
        let found = self.backup_store.and_then(|backup_store| backup_store.find(name));
        found.ok_or_else(|| NotDone::Refused {
            reason: format!("backup `{name}` was not found"),
            hint: etcdops("backups list").into(),
        })
    }

    /// Whether etcd could serve old data there: the host has some, may have some, or carries a member.
    pub(super) fn may_serve(&self, host: &HostRemains<'_>) -> bool {
        host.has_data() || host.data_dir.is_err() || self.model.on_host(host.name).is_some()
    }

    /// Whether one of these is the host's peer URL: that of the inventory, or else the one that etcd lists.
    pub(super) fn has_peer_url(&self, host: &Host, urls: &[&String]) -> bool {
        let listed = || self.model.on_host(&host.name)?.peer_urls.first();
        host.peer_url.as_ref().or_else(listed).is_some_and(|url| urls.contains(&url))
    }

    /// Whether data that could not be read in full is probably that of Kubernetes.
    pub(super) fn suggests_kubernetes(&self) -> bool {
        self.has_static_pods() || self.backups().iter().any(|backup| backup.manifest.client_data().kubernetes)
    }

    pub(super) fn has_static_pods(&self) -> bool {
        self.hosts.iter().filter_map(|host| host.service).any(|service| service.kind == ServiceKind::StaticPod)
    }
}

pub(super) fn to_owned_names<'a>(hosts: impl IntoIterator<Item = &'a str>) -> Vec<String> {
    hosts.into_iter().map(str::to_owned).collect()
}
