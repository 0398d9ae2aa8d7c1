//! Seeded sequences of writes, faults, repairs and commands. The simulation and the lab run the same ones.

mod advice;
mod busy_cases;
mod cases;
mod generate;
mod judge;
mod maintenance;
mod repair_pass;
mod runner;
mod start_cases;

use std::collections::{BTreeMap, BTreeSet};

pub use self::advice::stops_after_fencing;
pub use self::generate::seeds;
pub use self::runner::{Runner, Violation};
use super::past::Past;
use super::repair::Repair;

/// Hosts by number: 1 is `etcd-1`.
pub type Hosts = Vec<usize>;

/// Writes by number. Each has a key of its own.
pub type Writes = BTreeSet<u64>;

pub fn host(number: usize) -> String {
    format!("etcd-{number}")
}

/// The members come first, then one spare host, then the host of an unrelated cluster.
#[derive(Clone, Copy, Debug)]
pub struct Setup {
    pub members: usize,
    /// The minor version of etcd.
    pub minor: u8,
    /// The inventory lists the host of the other cluster as a spare.
    pub lists_neighbor: bool,
    /// The disks are small enough for [`Change::FillDisk`].
    pub has_small_disks: bool,
    pub past: Past,
}

impl Setup {
    pub const THREE: Self =
        Self { members: 3, minor: 6, lists_neighbor: false, has_small_disks: false, past: Past::NONE };

    pub fn own_hosts(self) -> Hosts {
        (1..=self.members + 1).collect()
    }

    pub fn neighbor(self) -> usize {
        self.members + 2
    }

    /// The `hosts:` section. The `ssh:` line of `mistyped` leads to the other cluster.
    pub fn inventory_hosts(self, mistyped: Option<usize>) -> String {
        let listed = self.own_hosts().into_iter().chain(self.lists_neighbor.then_some(self.neighbor()));
        let line = |number| {
            let name = host(number);
            let ssh = host(if mistyped == Some(number) { self.neighbor() } else { number });
            format!(
                "      {name}: {{ssh: {ssh}, peer_url: \"http://{name}:2380\", client_url: \"http://{name}:2379\"}}\n"
            )
        };
        format!("    hosts:\n{}", listed.map(line).collect::<String>())
    }
}

/// A fault or a manual change on a host. It has no effect where it is impossible.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    Stop,
    Start,
    /// etcd exits with an error, and systemd does not restart it.
    Crash,
    /// etcd no longer starts at boot.
    Disable,
    PowerOff,
    PowerOn,
    /// Drops all peer traffic.
    Isolate,
    Heal,
    Wipe,
    DamageWal,
    /// Restores the data directory from the start of the sequence.
    RollBack,
    /// `etcdutl snapshot restore` of the first backup, with the original token. The old directory is renamed.
    Restore,
    RestoreWithNewToken,
    ForceNewCluster,
    /// `etcdctl member remove`.
    RemoveMember,
    /// From then on etcd exits at each start, which no check predicts.
    Break,
    /// Other files take all space on the disk of the data directory.
    FillDisk,
    /// Installs the minor version before that of the cluster.
    Downgrade,
    /// Installs the minor version after that of the cluster, as an unfinished upgrade does.
    Upgrade,
    /// The clock is seven minutes ahead.
    SkewClock,
}

impl Change {
    fn needs_stop(self) -> bool {
        self.may_lose_writes() || matches!(self, Self::Break | Self::FillDisk | Self::Downgrade | Self::Upgrade)
    }

    /// Whether only a person can undo it, on the host.
    fn needs_repair(self) -> bool {
        matches!(self, Self::Break | Self::FillDisk | Self::Downgrade | Self::Upgrade | Self::SkewClock)
    }

    /// Whether it can discard acknowledged writes by itself.
    fn may_lose_writes(self) -> bool {
        self.restores() || matches!(self, Self::Wipe | Self::DamageWal | Self::RollBack | Self::ForceNewCluster)
    }

    fn restores(self) -> bool {
        matches!(self, Self::Restore | Self::RestoreWithNewToken)
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Event {
    /// This many writes through every leader.
    Write(usize),
    /// One burst of the traffic in [`Setup::past`], through every leader.
    Traffic,
    On(Hosts, Change),
    /// Sets or corrects a wrong `ssh:` line.
    Mistype(Option<usize>),
    BackupTimer,
    /// One pass of `converge --repair`, for which every broken member is due.
    RepairPass {
        account: usize,
        replaces_unreachable: bool,
    },
    /// From then on, the inventory keeps only the last backup.
    SetRetention,
    /// A client deletes keys after a backup, and this account restores them.
    RestoreKeys(usize),
    /// A client writes a v2 key, and this account deletes the v2 data.
    DropV2Data(usize),
    Run(Invocation),
    /// Power and network return, and this account follows the recommendations of `recover`. It repairs the
    /// hosts that the advice names.
    FollowAdvice(usize),
}

/// One command. The runner adds `--yes`, and `--dead` for the hosts that are off. It replaces `OLDEST` and `NEWEST`
/// with the name of that backup.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Invocation {
    pub account: usize,
    pub line: String,
    /// The command pauses at its change with this number, which is after the confirmation.
    pub pause_at: Option<usize>,
    pub meanwhile: Vec<Event>,
    pub is_killed: bool,
}

#[derive(Clone, Debug)]
pub struct Sequence {
    pub setup: Setup,
    pub events: Vec<Event>,
}

/// A finished command.
#[derive(Clone, Debug, Default)]
pub struct Outcome {
    /// `None`: it was killed.
    pub code: Option<i32>,
    pub output: String,
}

/// The true state of the hosts, read without etcdops.
#[derive(Clone, Debug, Default)]
pub struct Truth {
    /// The writes in each data directory that is in place, also on hosts that are off.
    pub disks: BTreeMap<usize, Writes>,
    /// The hosts that answer a linearizable read.
    pub serving: BTreeSet<usize>,
    /// The hosts whose data a leader would have overwritten. On real hosts, `disks` shows that.
    pub overruled: BTreeSet<usize>,
    /// The number of changes so far that have cost the quorum. Only the simulation counts them.
    pub outages: usize,
    /// The fences, settings and directories of all hosts.
    pub layout: String,
    /// The same for the other cluster, with its process and its data.
    pub neighbor: String,
}

/// What one leader serves.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Store {
    pub revision: u64,
    /// The keys without a lease.
    pub keys: BTreeMap<String, Record>,
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Record {
    pub value: String,
    pub mod_revision: u64,
}

/// The hosts and the bastion on which a sequence runs. They start with a backup, and no write after it.
pub trait Testbed {
    type Paused;

    fn apply(&mut self, host: usize, change: Change);
    /// Starts nothing.
    fn repair(&mut self, host: usize, repair: Repair);
    /// Waits for an election, if one is possible.
    fn settle(&mut self);
    /// Returns the acknowledged writes.
    fn write(&mut self, count: usize) -> Writes;
    fn delete(&mut self, writes: &Writes);
    fn send_traffic(&mut self);
    /// Enables the v2 API on the serving members, and writes a key through it.
    fn write_v2_key(&mut self);
    fn has_v2_key(&mut self) -> bool;
    /// One store for each leader.
    fn read_stores(&mut self) -> Vec<Store>;
    /// The writes in renamed data directories and in backups.
    fn list_saved_writes(&mut self) -> Writes;
    fn mistype(&mut self, host: Option<usize>);
    fn set_retention(&mut self);
    fn truth(&mut self) -> Truth;
    fn run(&mut self, account: usize, argv: &[&str]) -> Outcome;
    /// Pauses the command at a change. Returns `Err` if it exits before that.
    fn run_until(&mut self, account: usize, argv: &[&str], change: usize) -> Result<Self::Paused, Outcome>;
    fn finish(&mut self, paused: Self::Paused) -> Outcome;
    fn kill(&mut self, paused: Self::Paused);
}

impl Sequence {
    /// Removes events for as long as the sequence still fails.
    pub fn shrink(mut self, fails: impl Fn(&Self) -> bool) -> Self {
        for at in (0..self.events.len()).rev() {
            while let Some(shorter) = self.simplifications(at).into_iter().find(&fails) {
                let is_removed = shorter.events.len() < self.events.len();
                self = shorter;
                if is_removed {
                    break;
                }
            }
        }
        self
    }

    fn simplifications(&self, at: usize) -> Vec<Self> {
        let mut replacements = vec![None];
        if let Event::Run(run @ Invocation { pause_at: Some(_), .. }) = &self.events[at] {
            replacements.push(Some(Invocation {
                account: run.account,
                line: run.line.clone(),
                ..Invocation::default()
            }));
            for left_out in 0..run.meanwhile.len() {
                let mut simpler = run.clone();
                simpler.meanwhile.remove(left_out);
                replacements.push(Some(simpler));
            }
        }
        let replace = |replacement: Option<Invocation>| {
            let mut events = self.events.clone();
            events.splice(at..=at, replacement.map(Event::Run));
            Self { setup: self.setup, events }
        };
        replacements.into_iter().map(replace).collect()
    }
}
