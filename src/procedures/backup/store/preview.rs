//! Simulates an additional backup in the store, for plans that are shown but not run.

use std::pin::Pin;
use std::time::Duration;

use super::{BackupStore, SNAPSHOT};
use crate::backup_list::StoredBackup;
use crate::etcd_files::{BackupContent, BackupMethod, ClientData, Form, Inspected};
use crate::op::{BackupStoreOp, BackupStoreResponse, Call, CallTarget, DataDirState, ProgressSink, Reply};
use crate::transport::{FutureLogin, FutureReply, Responsiveness, Transport};

impl BackupStore {
    /// The backup that a copy of this host's database would be, as far as that is known before it is taken.
    pub fn expected_database(&self, host: &str, data_dir: &DataDirState) -> StoredBackup {
        let content = BackupContent {
            revision: data_dir.revision_after_replay(),
            database_size: data_dir.db_size,
            members: data_dir.members.clone(),
            alarms: data_dir.alarms_after_replay().into_iter().cloned().collect(),
            auth: data_dir.auth_enabled,
            clients: Some(ClientData { kubernetes: data_dir.kubernetes, ..ClientData::default() }),
            ..BackupContent::default()
        };
        let found = Inspected { content, ..Inspected::unread(Form::Database, data_dir.db_size, String::new()) };

        let name = format!("database-{host}");
        let mut manifest = self.new_manifest(&name, BackupMethod::Cold, None, SNAPSHOT, found);
        manifest.source.cluster_id = data_dir.cluster;
        manifest.source.member_id = data_dir.member;
        manifest.source.host = Some(host.to_owned());
        manifest.source.version = data_dir.version;

        let path = self.dir.join(name).join(SNAPSHOT).display().to_string();
        StoredBackup { is_forecast: true, ..StoredBackup::new(manifest, path) }
    }
}

/// A transport, and a backup that its backup store does not have.
pub struct PreviewTransport<'a> {
    world: &'a dyn Transport,
    kept: StoredBackup,
}

impl<'a> PreviewTransport<'a> {
    pub fn new(world: &'a dyn Transport, kept: StoredBackup) -> Self {
        Self { world, kept }
    }
}

#[deny(clippy::missing_trait_methods, reason = "a default method would hide the inner transport")]
impl Transport for PreviewTransport<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        match &call.to {
            CallTarget::BackupStore(BackupStoreOp::Find { name } | BackupStoreOp::Check { name })
                if *name == self.kept.manifest.name =>
            {
                let found = BackupStoreResponse::Found(Some(Box::new(self.kept.clone())));
                Box::pin(async move { Ok(Reply::BackupStore(found)) })
            }
            CallTarget::BackupStore(BackupStoreOp::List) => Box::pin(async move {
                let mut reply = self.world.perform(call, watch).await?;
                if let Reply::BackupStore(BackupStoreResponse::BackupList(backup_list)) = &mut reply {
                    let taken = self.kept.manifest.taken;
                    let older = |backup: &StoredBackup| backup.manifest.taken <= taken;
                    let place = backup_list.backups.iter().position(older).unwrap_or(backup_list.backups.len());
                    backup_list.backups.insert(place, self.kept.clone());
                }
                Ok(reply)
            }),
            _ => self.world.perform(call, watch),
        }
    }

    fn preconnect(&self, hosts: &[&str]) {
        self.world.preconnect(hosts);
    }

    fn require_login(&self, host: &str) {
        self.world.require_login(host);
    }

    fn await_login<'a>(&'a self, to: &CallTarget, timeout: Duration) -> Option<FutureLogin<'a>> {
        self.world.await_login(to, timeout)
    }

    fn can_reach_hosts(&self) -> bool {
        self.world.can_reach_hosts()
    }

    fn silent_for(&self, url: &str) -> Duration {
        self.world.silent_for(url)
    }

    fn responsiveness(&self, url: &str) -> Responsiveness {
        self.world.responsiveness(url)
    }

    fn set_responsiveness(&self, url: &str, responsiveness: Responsiveness) {
        self.world.set_responsiveness(url, responsiveness);
    }

    fn records_dir(&self) -> Option<&std::path::Path> {
        self.world.records_dir()
    }

    fn timeout_clock(&self) -> jiff::Timestamp {
        self.world.timeout_clock()
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}
