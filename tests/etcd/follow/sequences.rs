//! Seeded sequences of writes, faults and backups next to a follower. Every prefix of every chain must equal the cluster
//! at that revision. `SEEDS` selects them.

use std::collections::BTreeMap;

use etcd_client::{Client, DeleteOptions, GetOptions, PutOptions, Txn, TxnOp};
use etcdops::cluster::host::ClusterConfig;
use etcdops::connect::RealTransport;
use etcdops::etcd_files::keys::{DatabasePart, for_each_entry};
use etcdops::op::{BackupStoreOp, Call, CallTarget, NoProgress};
use etcdops::procedures::backup::store::list;
use etcdops::transport::Transport;

use super::faults::{roll_back, save_image};
use super::*;
use crate::support::rng::SeededRng;
use crate::support::sequence::seeds;

const VERSIONS: [&str; 5] = ["3.3.25", "3.4.23", DEFAULT_VERSION, "3.6.16", "3.7.3"];

/// For each key: its value, its revisions of creation and change, its version and its lease.
type State = BTreeMap<Vec<u8>, (Vec<u8>, [u64; 4])>;
/// The state at each revision.
type History = BTreeMap<u64, State>;

#[derive(Clone, Copy, Debug)]
enum Event {
    Put,
    Transaction,
    DeleteRange,
    PutLeased,
    Revoke,
    Compact,
    Backup,
    RestartMember,
    /// The data directory goes back to the last restart, and the revisions since are used again.
    RollBack,
    KillOrStartFollower,
    WaitForFollower,
}

const EVENTS: [Event; 16] = {
    use Event::*;
    [
        Put,
        Put,
        Put,
        Transaction,
        Transaction,
        DeleteRange,
        PutLeased,
        PutLeased,
        Revoke,
        Compact,
        Backup,
        RestartMember,
        RollBack,
        KillOrStartFollower,
        WaitForFollower,
        WaitForFollower,
    ]
};

struct Sequence {
    world: World,
    rng: SeededRng,
    follower: Option<Follower>,
    /// The present one last.
    histories: Vec<History>,
    /// The saved data directory, with its history.
    image: Option<(PathBuf, History)>,
    leases: Vec<i64>,
}

impl Sequence {
    async fn connect(&self) -> Client {
        Client::connect([self.world.etcds.url(0)], None).await.unwrap()
    }

    /// Adds the cluster's present state to its history.
    async fn record(&mut self) -> u64 {
        let all = self.connect().await.get("", Some(GetOptions::new().with_all_keys())).await.unwrap();
        let state = all.kvs().iter().map(|found| {
            let numbers = [found.create_revision(), found.mod_revision(), found.version(), found.lease()];
            (found.key().to_vec(), (found.value().to_vec(), numbers.map(i64::cast_unsigned)))
        });
        let revision = all.header().unwrap().revision().cast_unsigned();
        self.histories.last_mut().unwrap().insert(revision, state.collect());
        revision
    }

    async fn apply(&mut self, event: Event, number: usize) {
        let mut client = self.connect().await;
        let key = format!("{}/{}", self.rng.pick(&["a", "b"]), self.rng.pick(&[1, 2, 3]));
        let value = number.to_string().repeat(self.rng.pick(&[1, 1, 3000]));

        match event {
            Event::Put => drop(client.put(key, value, None).await.unwrap()),
            Event::Transaction => {
                let writes = [TxnOp::put("t", value, None), TxnOp::delete(key, None), TxnOp::put("u", "", None)];
                client.txn(Txn::new().and_then(writes)).await.unwrap();
            }
            Event::DeleteRange => {
                client.delete(&key[..1], Some(DeleteOptions::new().with_prefix())).await.unwrap();
            }
            Event::PutLeased => {
                let lease = client.lease_grant(3600, None).await.unwrap().id();
                client.put(key, value, Some(PutOptions::new().with_lease(lease))).await.unwrap();
                self.leases.push(lease);
            }
            // A rollback may have removed the lease, and the revision may be compacted already.
            Event::Revoke => drop(client.lease_revoke(self.leases.pop().unwrap_or(1)).await),
            Event::Compact => drop(client.compact(self.record().await.cast_signed(), None).await),
            Event::Backup => drop(self.world.cli.run(["backup", "--yes"]).code(0)),
            Event::RestartMember | Event::RollBack => self.restart_member(event, number),
            Event::KillOrStartFollower => {
                self.follower = self.follower.take().is_none().then(|| Follower::start(&self.world.cli));
            }
            Event::WaitForFollower if self.follower.is_some() => drop(wait_until_stored(&self.world.store())),
            Event::WaitForFollower => {}
        }
        self.record().await;
    }

    fn restart_member(&mut self, event: Event, number: usize) {
        self.world.etcds.kill(0);
        if let (Event::RollBack, Some((image, history))) = (event, &self.image) {
            roll_back(&self.world, image);
            self.histories.push(history.clone());
        } else {
            let image = self.world.etcds.path(&format!("image-{number}"));
            save_image(&self.world, &image);
            self.image = Some((image, self.histories.last().unwrap().clone()));
        }

        self.world.etcds.start_again(0);
        wait_until("etcd serves", || self.world.etcds.etcdctl(0, &["get", "first"]).status.success());
    }
}

/// Saves a backup as of a revision, as `recover` does, and reads that copy.
async fn restore(world: &World, backup: &StoredBackup, revision: u64) -> State {
    let mut cluster = ClusterConfig { name: "c".to_owned(), ..ClusterConfig::default() };
    cluster.backups.store = Some(world.cli.work().join("library"));
    let from = backup.manifest.name.clone();
    let name = format!("{from}-test-{revision}");
    let to = CallTarget::BackupStore(BackupStoreOp::Rewind { from, revision, name: name.clone() });
    let transport = RealTransport::new(&cluster, None, None).unwrap();
    transport.perform(&Call { to, timeout: "1m".parse().unwrap() }, &NoProgress).await.unwrap();

    let mut state = State::new();
    let database = DatabasePart::open(&world.store().join(name).join("snapshot.db")).unwrap();
    for_each_entry(&database, |entry| {
        let stored = entry.stored;
        if entry.deleted {
            state.remove(stored.key);
        } else {
            let numbers = [stored.created, stored.modified, stored.version, stored.lease];
            state.insert(stored.key.to_vec(), (stored.value.to_vec(), numbers));
        }
        Ok(())
    })
    .unwrap();
    state
}

/// Returns the number of revisions that were read from chains.
async fn play(seed: u64) -> usize {
    let version = VERSIONS[usize::try_from(seed).unwrap() % VERSIONS.len()];
    let world = World::with(Etcds::start(version, 1, false, &[]));
    let follower = Some(Follower::start(&world.cli));
    let histories = vec![History::new()];
    let mut sequence = Sequence { world, rng: SeededRng(seed), follower, histories, image: None, leases: Vec::new() };
    sequence.record().await;

    for number in 0..40 {
        let event = sequence.rng.pick(&EVENTS);
        println!("seed {seed} on {version}: {event:?}");
        sequence.apply(event, number).await;
    }

    let follower = sequence.follower.take().unwrap_or_else(|| Follower::start(&sequence.world.cli));
    sequence.apply(Event::Put, 40).await;
    let Sequence { world, histories, .. } = &sequence;
    let base = wait_until_stored(&world.store());
    assert!(!follower.output().contains("differ in"), "seed {seed}");
    follower.stop(Signal::KILL);

    let mut count = 0;
    for backup in list(&world.store()).unwrap().backups {
        let mut restored = History::new();
        for revision in backup.manifest.content.store_revision()..=backup.last_revision() {
            restored.insert(revision, restore(world, &backup, revision).await);
        }
        count += restored.len() - 1;

        let is_part_of =
            |history: &History| restored.iter().all(|(revision, state)| history.get(revision) == Some(state));
        assert!(histories.iter().any(is_part_of), "seed {seed}: the chain of {} is wrong", backup.manifest.name);
        if backup.manifest.name == base.manifest.name {
            let present = histories.last().unwrap();
            assert!(restored.last_key_value() == present.last_key_value(), "seed {seed}: writes are missing");
        }
    }
    count
}

#[tokio::test(flavor = "multi_thread")]
async fn any_prefix_of_a_chain_equals_the_cluster_at_that_revision() {
    let mut count = 0;
    for seed in seeds("1-5") {
        count += play(seed).await;
    }
    println!("{count} revisions were compared");
    assert!(count > 0);
}
