//! The operator's machine: an inventory, local state, and commands that run against the simulated world.

use std::fs;
use std::future::Future;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::{Arc, LazyLock};
use std::time::Duration;

use etcdops::cli::{Simulated, simulate};
use etcdops::op::{BackupStoreOp, Call, CallTarget, ProgressSink};
use etcdops::transport::{FutureReply, Transport};
use tokio::runtime::{Builder, Runtime};

use crate::world::World;

/// The directories that accounts do not share.
pub const ACCOUNT_STATE: [&str; 3] = [".cache", ".local/state/etcdops/runs", ".local/state/etcdops/clusters"];

pub static RUNTIME: LazyLock<Runtime> =
    LazyLock::new(|| Builder::new_multi_thread().worker_threads(1).enable_all().build().unwrap());

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Inventory {
    /// Only the endpoints, and a spare host if the fault needs one.
    Smallest,
    /// Every host with its URLs, the unit, the data directory, and a spare host.
    Full,
}

/// Passes calls on to the world, and keeps the backup store on disk equal to the world's: commands read it directly.
#[derive(Clone)]
pub struct Bastion {
    world: World,
    home: PathBuf,
}

fn host_entry(number: usize) -> String {
    let host = format!("etcd-{number}");
    format!("      {host}: {{peer_url: \"http://{host}:2380\", client_url: \"http://{host}:2379\"}}\n")
}

impl Bastion {
    /// A machine without any state of earlier cases.
    pub fn new(home: &Path, world: &World) -> Self {
        for entry in fs::read_dir(home).unwrap().map(Result::unwrap).filter(|entry| entry.path().is_dir()) {
            fs::remove_dir_all(entry.path()).unwrap();
        }
        Self { world: world.clone(), home: home.to_owned() }
    }

    pub fn write_inventory(&self, inventory: Inventory, members: usize, spares: usize, agent: bool) {
        let endpoints: Vec<String> = (1..=members).map(|number| format!("\"http://etcd-{number}:2379\"")).collect();
        let mut text = format!("clusters:\n  sim:\n    endpoints: [{}]\n", endpoints.join(", "));
        if agent {
            text += "    freeze: {on: agent --disable, off: agent --enable, check: agent --is-disabled}\n";
        }
        if inventory == Inventory::Full {
            text += "    service: {kind: systemd, unit: etcd}\n    data_dir: /var/lib/etcd/default\n    hosts:\n";
            text.extend((1..=members + spares).map(host_entry));
        } else if spares > 0 {
            text += &format!("    hosts:\n{}", host_entry(members + 1));
        }
        fs::write(self.home.join("etcdops.yaml"), text).unwrap();
    }

    /// Sets `endpoints:` to the client URLs of the current members, as a person does after a host is lost.
    pub fn update_endpoints(&self) {
        let path = self.home.join("etcdops.yaml");
        let urls: Vec<String> = self.world.members().into_iter().flat_map(|member| member.client_urls).collect();
        let text = fs::read_to_string(&path).unwrap();
        let old = text.lines().find(|line| line.starts_with("    endpoints:")).unwrap();
        fs::write(&path, text.replace(old, &format!("    endpoints: {urls:?}"))).unwrap();
    }

    /// Runs a command line, whose first word is the binary.
    pub fn run(&self, words: &[impl AsRef<str>]) -> Simulated {
        self.mirror_backups();
        let words: Vec<String> = words.iter().map(|word| word.as_ref().to_owned()).collect();
        RUNTIME.block_on(simulate(&words, Arc::new(self.clone())))
    }

    /// Runs a command as an account that has the same inventory and backup store, and no other state.
    pub fn run_from_empty_home(&self, words: &[&str]) -> Simulated {
        let own = ACCOUNT_STATE.map(|name| self.home.join(name));
        let aside = |path: &Path| path.with_extension("aside");
        for path in own.iter().filter(|path| path.exists()) {
            fs::rename(path, aside(path)).unwrap();
        }
        let ran = self.run(words);
        for path in &own {
            if path.exists() {
                fs::remove_dir_all(path).unwrap();
            }
            if aside(path).exists() {
                fs::rename(aside(path), path).unwrap();
            }
        }
        ran
    }

    fn store(&self) -> PathBuf {
        self.home.join(".local/state/etcdops/backups/sim")
    }

    pub fn mirror_backups(&self) {
        let store = self.store();
        self.world.change_backups(|backups| {
            for manifest in backups.iter().map(|backup| &backup.manifest) {
                let directory = store.join(&manifest.name);
                fs::create_dir_all(&directory).unwrap();
                fs::write(directory.join("manifest.json"), serde_json::to_vec(manifest).unwrap()).unwrap();
                fs::File::create(directory.join(&manifest.file)).unwrap().set_len(manifest.stored_size()).unwrap();
            }
        });
    }
}

impl Transport for Bastion {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let reply = self.world.perform(call, watch).await;
            if let CallTarget::BackupStore(BackupStoreOp::Remove { names }) = &call.to {
                for directory in names.iter().map(|name| self.store().join(name)).filter(|path| path.exists()) {
                    fs::remove_dir_all(directory).unwrap();
                }
            }
            if matches!(call.to, CallTarget::BackupStore(_)) {
                self.mirror_backups();
            }
            reply
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.world.now()
    }

    fn pause<'a>(&'a self, how_long: Duration) -> Pin<Box<dyn Future<Output = ()> + Send + 'a>> {
        self.world.pause(how_long)
    }
}
