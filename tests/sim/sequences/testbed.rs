//! Runs the events and commands of a sequence in the simulated world.

use std::fs;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::task::Poll;
use std::time::Duration;

use etcdops::cli::{Simulated, simulate};
use etcdops::cluster::version::Version;
use etcdops::op::{BackupStoreOp, Call, CallTarget, ProgressSink};
use etcdops::transport::{FutureReply, Transport};
use futures_util::future::{BoxFuture, LocalBoxFuture};

use crate::sim::hints::bastion::{ACCOUNT_STATE, Bastion, RUNTIME};
use crate::support::repair::Repair;
use crate::support::sequence::{Change, Outcome, Setup, Store, Testbed, Truth, Writes, host};
use crate::world::World;

pub struct Simulation {
    pub world: World,
    /// The world at the time of the first backup.
    pub image: World,
    bastion: Bastion,
    home: PathBuf,
    setup: Setup,
    mistyped: Option<usize>,
    has_retention: bool,
    account: usize,
}

/// The transport of one command.
struct Connection {
    bastion: Bastion,
    /// A host of the inventory, and the host to which its `ssh:` line leads.
    detour: Option<(String, String)>,
    /// The command pauses while this is 0.
    changes_left: AtomicUsize,
}

pub struct Process {
    account: usize,
    connection: Arc<Connection>,
    future: LocalBoxFuture<'static, Simulated>,
}

fn release_of(minor: u8) -> Version {
    let releases = [(3, 25), (4, 23), (5, 35), (6, 16), (7, 3)].map(|(minor, patch)| Version::new(3, minor, patch));
    releases[usize::from(minor - 3)]
}

impl Simulation {
    pub fn new(setup: Setup, home: &Path) -> Self {
        let (world, _) = World::of(release_of(setup.minor), setup.members).spare(2).build();
        world.skip_idle_time();
        world.make_dir(&host(setup.members + 1), "/var/tmp");
        if setup.past.has_auth {
            world.enable_auth();
        }
        assert!((0..3).all(|_| world.write()));
        world.take_backup("nightly");
        let neighbor = host(setup.neighbor());
        world.start_own_cluster(&neighbor);
        world.advance(Duration::from_secs(30));
        assert!((0..7).all(|_| world.write_on_leader(&neighbor).is_some()));
        let (bastion, image) = (Bastion::new(home, &world), world.fork());
        let simulation = Self {
            world,
            image,
            bastion,
            home: home.to_owned(),
            setup,
            mistyped: None,
            has_retention: false,
            account: 0,
        };
        simulation.write_inventory();
        simulation
    }

    fn write_inventory(&self) {
        let endpoints: Vec<String> =
            (1..=self.setup.members).map(|number| format!("http://etcd-{number}:2379")).collect();
        let retention = if self.has_retention { "    backups: {keep: {last: 1}}\n" } else { "" };
        let hosts = self.setup.inventory_hosts(self.mistyped);

        let text = format!("clusters:\n  sim:\n    endpoints: {endpoints:?}\n{retention}{hosts}");
        fs::write(self.home.join("etcdops.yaml"), text).unwrap();
    }

    /// Adds a hook whose script is the word `hook`.
    pub fn add_hook(&self, point: &str) {
        let runbook = "title: Hook\nsteps: [{id: call, do: {local.run: {script: hook}}}]\n";
        fs::create_dir_all(self.home.join("team")).unwrap();
        fs::write(self.home.join("team/hook.yaml"), runbook).unwrap();

        let path = self.home.join("etcdops.yaml");
        let inventory = fs::read_to_string(&path).unwrap();
        fs::write(path, format!("runbooks: team\nhooks: {{{point}: hook}}\n{inventory}")).unwrap();
    }

    /// The accounts share the inventory and the backup store.
    fn switch_account(&mut self, account: usize) {
        for path in ACCOUNT_STATE.map(|name| self.home.join(name)).iter().filter(|_| account != self.account) {
            let of = |account: usize| path.with_extension(account.to_string());
            for (from, to) in [(path.clone(), of(self.account)), (of(account), path.clone())] {
                if from.exists() {
                    fs::rename(from, to).unwrap();
                }
            }
        }
        self.account = account;
    }

    fn spawn(&self, account: usize, argv: &[&str]) -> Process {
        let detour = self.mistyped.map(|number| (host(number), host(self.setup.neighbor())));
        let connection = Arc::new(Connection { bastion: self.bastion.clone(), detour, changes_left: 0.into() });
        let argv: Vec<String> = ["etcdops"].iter().chain(argv).map(|word| (*word).to_owned()).collect();
        let transport = Arc::clone(&connection);
        self.bastion.mirror_backups();
        Process { account, connection, future: Box::pin(async move { simulate(&argv, transport).await }) }
    }

    /// `None`: the process has paused.
    fn advance(&mut self, process: &mut Process, changes: usize) -> Option<Outcome> {
        self.switch_account(process.account);
        process.connection.changes_left.store(changes, Ordering::Relaxed);
        let ran = RUNTIME.block_on(std::future::poll_fn(|context| match process.future.as_mut().poll(context) {
            Poll::Pending if process.connection.is_paused() => Poll::Ready(None),
            polled => polled.map(Some),
        }))?;
        Some(Outcome { code: Some(ran.exit.code().into()), output: ran.stdout + &ran.stderr })
    }
}

impl Testbed for Simulation {
    type Paused = Process;

    fn apply(&mut self, number: usize, change: Change) {
        let (world, name) = (&self.world, &host(number));
        let restore = |token| {
            let members: Vec<String> = (1..=self.setup.members).map(host).collect();
            world.restore_by_hand(name, &members, token, &self.image.writes_on(name).unwrap());
        };
        match change {
            Change::Stop => world.stop_etcd(name),
            Change::Start => world.start_etcd(name),
            Change::Crash => world.crash_etcd(name),
            Change::Disable => world.disable(name),
            Change::PowerOff => world.power_off(name),
            Change::PowerOn => world.power_on(name),
            Change::Isolate => world.isolate_from_peers(name),
            Change::Heal => world.reconnect(name),
            Change::Wipe => world.wipe_data(name),
            Change::Restore => restore("etcd-cluster"),
            Change::RestoreWithNewToken => restore("by-hand"),
            Change::Break => {
                let file = "/etc/default/etcd";
                world.write_file(name, file, &(world.read_file(name, file).unwrap() + "ETCD_AUTH_TOKEN=broken\n"));
            }
            Change::RemoveMember => world.try_remove_member(name),
            Change::FillDisk => world.fill_disk(name),
            Change::Downgrade => world.install_version(name, release_of(self.setup.minor - 1)),
            Change::Upgrade => world.install_version(name, release_of(self.setup.minor + 1)),
            Change::SkewClock => world.skew_clock(name, 7 * 60_000),
            _ if world.writes_on(name).is_none() => {}
            Change::DamageWal => world.damage_wal(name),
            Change::RollBack => world.restore_disk_image(name, &self.image),
            Change::ForceNewCluster => {
                world.configure_force_new_cluster(name, true);
                world.start_etcd(name);
                world.configure_force_new_cluster(name, false);
            }
        }
    }

    fn repair(&mut self, number: usize, repair: Repair) {
        let name = &host(number);
        match repair {
            Repair::FreeDisk => self.world.free_disk(name),
            Repair::Install(minor) => self.world.install_version(name, release_of(minor)),
            Repair::SetClock => self.world.skew_clock(name, 0),
        }
    }

    fn settle(&mut self) {
        self.world.advance(Duration::from_secs(10));
    }

    fn write(&mut self, count: usize) -> Writes {
        let hosts = self.setup.own_hosts().repeat(count);
        hosts.into_iter().filter_map(|number| self.world.write_on_leader(&host(number))).collect()
    }

    fn delete(&mut self, writes: &Writes) {
        for number in self.setup.own_hosts() {
            self.world.delete_on_leader(&host(number), writes);
        }
    }

    fn write_v2_key(&mut self) {
        self.world.serve_v2_data();
    }

    fn has_v2_key(&mut self) -> bool {
        !self.world.v2_state().is_dropped
    }

    fn send_traffic(&mut self) {
        for number in self.setup.own_hosts() {
            self.world.send_traffic(&host(number), self.setup.past);
        }
    }

    fn read_stores(&mut self) -> Vec<Store> {
        self.setup.own_hosts().into_iter().filter_map(|number| self.world.read_store(&host(number))).collect()
    }

    fn list_saved_writes(&mut self) -> Writes {
        self.world.list_saved_writes()
    }

    fn mistype(&mut self, mistyped: Option<usize>) {
        self.mistyped = mistyped;
        self.write_inventory();
    }

    fn set_retention(&mut self) {
        self.has_retention = true;
        self.write_inventory();
    }

    fn truth(&mut self) -> Truth {
        let (world, neighbor) = (&self.world, &host(self.setup.neighbor()));
        let hosts = || self.setup.own_hosts().into_iter();
        Truth {
            disks: hosts().map(|number| (number, world.writes_on(&host(number)).unwrap_or_default())).collect(),
            serving: hosts().filter(|number| world.serves(&host(*number))).collect(),
            overruled: hosts().filter(|number| world.is_overruled(&host(*number))).collect(),
            outages: world.count_outages(),
            layout: hosts().map(|number| world.layout(&host(number))).collect(),
            neighbor: format!("{} {:?} {}", world.layout(neighbor), world.writes_on(neighbor), world.serves(neighbor)),
        }
    }

    fn run(&mut self, account: usize, argv: &[&str]) -> Outcome {
        self.finish(self.spawn(account, argv))
    }

    fn run_until(&mut self, account: usize, argv: &[&str], change: usize) -> Result<Process, Outcome> {
        let mut process = self.spawn(account, argv);
        self.advance(&mut process, change).map_or(Ok(process), Err)
    }

    fn finish(&mut self, mut process: Process) -> Outcome {
        self.advance(&mut process, usize::MAX).unwrap()
    }

    /// The records name this test's process, which lives on. They get another start time instead.
    fn kill(&mut self, process: Process) {
        RUNTIME.block_on(async { drop(process) });
        let alive = format!("\"pid_started\":{}", etcdops::engine::run::operator::current_operator().pid_started);
        let rewrite = |text: &str| text.replace(&alive, "\"pid_started\":0");
        self.world.orphan_runs(rewrite);
        for run in fs::read_dir(self.home.join(".local/state/etcdops/runs")).unwrap() {
            let journal = run.unwrap().path().join("journal.jsonl");
            if let Ok(text) = fs::read_to_string(&journal) {
                fs::write(journal, rewrite(&text)).unwrap();
            }
        }
    }
}

impl Connection {
    fn is_paused(&self) -> bool {
        self.changes_left.load(Ordering::Relaxed) == 0
    }
}

impl Transport for Connection {
    fn perform<'a>(&'a self, call: &'a Call, watch: &'a dyn ProgressSink) -> FutureReply<'a> {
        Box::pin(async move {
            let mut call = call.clone();
            let target = match &mut call.to {
                CallTarget::Host { host, .. } => Some(host),
                CallTarget::BackupStore(BackupStoreOp::Fetch(fetch)) => Some(&mut fetch.host),
                CallTarget::BackupStore(BackupStoreOp::Salvage(salvage)) => salvage.from[0].host.as_mut(),
                _ => None,
            };
            if let Some((target, (from, to))) = target.zip(self.detour.as_ref())
                && target == from
            {
                target.clone_from(to);
            }
            let reply = self.bastion.perform(&call, watch).await;
            let is_step = call.to.is_change() && !matches!(call.to, CallTarget::Host { tag: None, .. });
            if is_step && !self.is_paused() {
                self.changes_left.fetch_sub(1, Ordering::Relaxed);
            }
            while self.is_paused() {
                tokio::task::yield_now().await;
            }
            reply
        })
    }

    fn now(&self) -> jiff::Timestamp {
        self.bastion.now()
    }

    fn pause(&self, how_long: Duration) -> BoxFuture<'_, ()> {
        self.bastion.pause(how_long)
    }
}
