//! Edits the replies of the simulated world, for the states that it cannot simulate.

use std::collections::BTreeMap;
use std::pin::Pin;
use std::time::Duration;

use etcdops::op::keys::{KeysCompared, ObjectFindings};
use etcdops::op::{BackupStoreResponse, Call, CallTarget, DataDirState, HostResponse, ProgressSink, Reply};
use etcdops::transport::{FutureReply, Transport};
use serde::Deserialize;

use crate::world::World;

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
pub struct ReplyEdits {
    keys: KeyEdits,
    /// By host.
    data_dirs: BTreeMap<String, DataDirEdits>,
    /// The hosts whose certificate files cannot be read.
    unreadable_certificates: Vec<String>,
}

/// Additions to the fields of [`KeysCompared`].
#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct KeyEdits {
    leased: u64,
    written_since: u64,
    kubernetes: bool,
    objects: bool,
    without_namespace: Vec<String>,
    warnings: Vec<String>,
}

#[derive(Default, Deserialize)]
#[serde(default, deny_unknown_fields)]
struct DataDirEdits {
    /// Additional committed writes that are only in the WAL.
    unapplied: u64,
    /// Additional revisions in the database.
    ahead: u64,
    unreadable: bool,
    /// Nothing is known with which to compare the data.
    without_samples: bool,
    /// The peer URL in its member list.
    peer_url: Option<String>,
    /// The WAL directory that belongs to the data that was moved aside.
    old_wal_dir: Option<String>,
}

impl ReplyEdits {
    fn apply_on_host(&self, host: &str, response: &mut HostResponse) {
        match response {
            HostResponse::DataDir(data_dir) => {
                if let Some(edits) = self.data_dirs.get(host) {
                    edits.apply(data_dir);
                }
            }
            HostResponse::Certificates(found) if self.unreadable_certificates.iter().any(|name| name == host) => {
                for file in &mut found.files {
                    file.fault = Some("cannot be read".to_owned());
                }
            }
            _ => {}
        }
    }
}

impl KeyEdits {
    fn apply(&self, compared: &mut KeysCompared) {
        compared.leased += self.leased;
        compared.written_since += self.written_since;
        compared.kubernetes |= self.kubernetes;
        compared.without_namespace.extend_from_slice(&self.without_namespace);
        compared.warnings.extend_from_slice(&self.warnings);
        if self.objects {
            compared.objects = Some(ObjectFindings::default());
        }
    }
}

impl DataDirEdits {
    fn apply(&self, data_dir: &mut DataDirState) {
        data_dir.unapplied += self.unapplied;
        data_dir.consistent_index -= self.unapplied.min(data_dir.consistent_index);
        data_dir.revision += self.ahead;
        if self.unreadable {
            data_dir.revision = 0;
            data_dir.database_intact = false;
        }
        if self.without_samples {
            data_dir.samples.clear();
            data_dir.term_starts.clear();
            data_dir.wal_sample = DataDirState::default().wal_sample;
        }

        for member in &mut data_dir.members {
            if let Some(url) = &self.peer_url
                && data_dir.member == Some(member.id)
            {
                member.peer_urls = vec![url.clone()];
            }
        }
        for old in &mut data_dir.set_aside {
            old.unapplied += self.unapplied;
            old.wal_dir = self.old_wal_dir.clone().or(old.wal_dir.take());
        }
    }
}

pub struct EditedWorld<'a> {
    pub world: &'a World,
    pub edits: &'a ReplyEdits,
}

impl Transport for EditedWorld<'_> {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let mut reply = self.world.perform(call, watch).await?;
            match (&call.to, &mut reply) {
                (_, Reply::BackupStore(BackupStoreResponse::KeysCompared(compared))) => self.edits.keys.apply(compared),
                (CallTarget::Host { host, .. }, Reply::Host(response)) => self.edits.apply_on_host(host, response),
                _ => {}
            }
            Ok(reply)
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, duration: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(duration)
    }
}
