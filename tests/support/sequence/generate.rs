//! Draws a sequence from a seed. A sequence has two or three rounds of repairs, faults and a command.

use super::Change::{
    Break, Crash, DamageWal, Disable, Downgrade, FillDisk, ForceNewCluster, Heal, Isolate, PowerOff, PowerOn,
    RemoveMember, Restore, RestoreWithNewToken, RollBack, SkewClock, Start, Stop, Upgrade, Wipe,
};
use super::Event::{
    BackupTimer, DropV2Data, FollowAdvice, Mistype, On, RepairPass, RestoreKeys, Run, SetRetention, Traffic, Write,
};
use super::{Event, Hosts, Invocation, Sequence, Setup, host};
use crate::support::past::Past;
use crate::support::rng::SeededRng;

/// `HOST` is replaced with a host, `SPARE` with the spare host, and `FEWER` with a smaller number of members.
const RECOVERIES: &[&str] = &[
    "recover --full",
    "recover --full",
    "recover --full",
    "recover --full",
    "recover",
    "recover",
    "recover --start",
    "recover --from-backup",
    "recover --from-copy",
    "recover --from-copy HOST",
    "recover --force-new-cluster",
    "recover --force-new-cluster --then-restore",
    "recover --put-back",
    "recover --salvage HOST",
    "recover --from-copy --disable-auth",
    "recover --from-backup --old-data-to SPARE:/var/tmp",
];
const FAILOVERS: &[&str] = &["recover --full", "recover --full", "recover --full", "recover --force-new-cluster"];
const MEMBER_COMMANDS: &[&str] = &[
    "replace-member HOST",
    "remove-member HOST",
    "add-member HOST",
    "converge --members FEWER",
    "converge --members FEWER",
];
/// `ALL` is replaced with the hosts of the first members.
const STARTS: &[&str] = &["start HOST", "start ALL", "start ALL", "restart HOST", "restart ALL", "reboot HOST"];
const RESTORES: &[&str] = &["recover --from-backup", "recover --from-copy"];

/// The seeds in `SEEDS`, a list such as `1-30` or `4,17`.
pub fn seeds(default: &str) -> Vec<u64> {
    let text = std::env::var("SEEDS").unwrap_or_else(|_| default.to_owned());
    let number =
        |part: &str| part.parse::<u64>().unwrap_or_else(|_| panic!("invalid SEEDS={text}: expected 1-30 or 4,17"));
    let ranges = text.split([',', ' ']).map(|part| part.split_once('-').unwrap_or((part, part)));
    let seeds: Vec<u64> = ranges.flat_map(|(first, last)| number(first)..=number(last)).collect();
    assert!(!seeds.is_empty(), "SEEDS selects no seed");
    seeds
}

impl Sequence {
    pub fn draw(seed: u64) -> Self {
        let mut rng = SeededRng(seed);
        let mut setup = Setup {
            members: rng.pick(&[1, 2, 3, 3, 3, 3, 3, 3, 4, 5]),
            minor: rng.pick(&[4, 5, 6]),
            lists_neighbor: rng.pick(&[true, false, false, false, false, false]),
            has_small_disks: false,
            past: Past::draw(&mut rng),
        };
        let mut generator = Generator { rng, setup, focus: 1, has_lost_site: false };

        let mut events = vec![Write(5)];
        for round in 0..2 + generator.below(2) {
            events.extend(generator.round(round == 0));
        }
        events.extend(generator.one_in(2).then(|| generator.fault()).into_iter().flatten());

        // Each fault that only a start reveals costs a command, so the other members have tried to start before.
        if generator.one_in(3) {
            events.extend([
                On(setup.own_hosts(), PowerOn),
                On((1..=setup.members).collect(), Start),
                Write(0),
                On(generator.hosts(1), Break),
            ]);
        }

        events.push(FollowAdvice(generator.below(2)));
        events.push(generator.run("clean --all-hosts"));

        let mut events = generator.add_traffic(events);
        if generator.one_in(3) {
            events.insert(events.len() - 1, generator.maintenance());
        }
        if generator.one_in(3) {
            let position = 1 + generator.below(events.len() - 1);
            events.splice(position..position, generator.delete_backups());
        }

        if generator.one_in(2) {
            let advice = events.iter().position(|event| matches!(event, FollowAdvice(_))).unwrap();
            let position = if generator.one_in(3) { 1 + generator.below(advice) } else { advice };
            events.splice(position..position, generator.host_fault());
        }
        generator.add_repair_passes(&mut events);
        generator.add_single_uploads(&mut events);
        generator.add_starts(&mut events);
        setup.has_small_disks = events.iter().any(|event| matches!(event, On(_, FillDisk)));
        Self { setup, events }
    }
}

struct Generator {
    rng: SeededRng,
    setup: Setup,
    /// A host of the last fault. Commands name it.
    focus: usize,
    /// Once set, failovers are more likely and further faults less likely, so that two histories often meet.
    has_lost_site: bool,
}

impl Generator {
    fn below(&mut self, limit: usize) -> usize {
        self.rng.pick(&(0..limit).collect::<Vec<_>>())
    }

    fn one_in(&mut self, odds: usize) -> bool {
        self.below(odds) == 0
    }

    fn write(&mut self) -> Event {
        Write(self.rng.pick(&[1, 2, 8]))
    }

    fn run(&mut self, line: &str) -> Event {
        Run(Invocation { account: self.below(2), line: line.to_owned(), ..Invocation::default() })
    }

    fn add_traffic(&mut self, events: Vec<Event>) -> Vec<Event> {
        let mut all = Vec::new();
        for event in events {
            let is_write = matches!(event, Write(1..));
            all.push(event);
            if is_write && self.one_in(2) {
                all.push(Traffic);
            }
        }
        all
    }

    /// A pass may run between any two events, and during the pause of a command. Most faults are beyond it, so some
    /// sequences also get faults of a single member.
    fn add_repair_passes(&mut self, events: &mut Vec<Event>) {
        for event in events.iter_mut() {
            if let Run(Invocation { meanwhile, .. }) = event
                && !meanwhile.is_empty()
                && self.one_in(3)
            {
                meanwhile.insert(self.below(meanwhile.len() + 1), self.repair_pass());
            }
        }

        for _ in 0..2 {
            events.insert(1 + self.below(events.len()), self.repair_pass());
        }

        if self.one_in(3) {
            let advice = events.iter().position(|event| matches!(event, FollowAdvice(_))).unwrap();
            let position = if self.one_in(2) { 1 } else { 1 + self.below(advice) };
            events.splice(position..position, self.break_one_member());
        }
    }

    /// Half of the sequences start members by name, mostly after their peers have lost writes.
    fn add_starts(&mut self, events: &mut Vec<Event>) {
        if self.one_in(2) {
            return;
        }

        let size = self.setup.members;
        let mut majority = self.hosts(size);
        let minority = majority.split_off(size / 2 + 1);
        self.focus = *minority.first().unwrap_or(&majority[0]);

        let mut added = if self.one_in(2) { vec![self.run("health")] } else { Vec::new() };
        added.extend(match self.below(3) {
            0 => vec![On(minority, Stop), self.write(), Traffic],
            1 => self.roll_back_disks(majority),
            _ => self.bootstrap_again(majority, minority),
        });

        let all: Vec<String> = (1..=size).map(host).collect();
        for _ in 0..=self.below(2) {
            let line = self.rng.pick(STARTS).replace("HOST", &host(self.focus)).replace("ALL", &all.join(" "));
            added.push(self.run(&line));
            added.push(Run(Invocation { line: "runs abandon".to_owned(), ..Invocation::default() }));
        }

        let advice = events.iter().position(|event| matches!(event, FollowAdvice(_))).unwrap();
        let position = if self.one_in(3) { 1 } else { 1 + self.below(advice) };
        events.splice(position..position, added);
    }

    /// The cluster stops. One member of the majority only lags, or all of them return from older disks.
    fn roll_back_disks(&mut self, mut majority: Hosts) -> Vec<Event> {
        let lagging = if self.one_in(2) { majority.split_off(majority.len() - 1) } else { Vec::new() };
        let waiting = if self.one_in(3) { lagging.clone() } else { Vec::new() };
        vec![
            On(lagging, Stop),
            self.write(),
            On((1..=self.setup.members).collect(), Stop),
            On(majority, RollBack),
            On(waiting, Start),
        ]
    }

    /// A majority starts again from nothing, and may pass the revision of the others.
    fn bootstrap_again(&mut self, majority: Hosts, minority: Hosts) -> Vec<Event> {
        let mut events = vec![On(minority, Stop), On(majority.clone(), Wipe), On(majority.clone(), Start)];
        events.push(Write(self.rng.pick(&[0, 2, 40])));
        if self.one_in(2) {
            events.push(Traffic);
        }
        if self.one_in(3) {
            events.push(On(majority, Stop));
        }
        events
    }

    /// Half of the restores upload the backup once, and let the other members join.
    fn add_single_uploads(&mut self, events: &mut [Event]) {
        for event in events {
            if let Run(Invocation { line, .. }) = event
                && (line == "recover --full" || RESTORES.iter().any(|restore| line.starts_with(restore)))
                && self.one_in(2)
            {
                line.push_str(" --upload once");
            }
        }
    }

    /// Breaks the same member up to three times, with a pass after each.
    fn break_one_member(&mut self) -> Vec<Event> {
        let hosts = self.hosts(1);
        let mut events = Vec::new();
        for _ in 0..=self.below(3) {
            let change = self.rng.pick(&[Crash, Crash, Wipe, DamageWal, Stop, PowerOff]);
            events.push(On(hosts.clone(), change));
            if matches!(change, Wipe | DamageWal) {
                events.push(On(hosts.clone(), Start));
            }
            events.push(self.repair_pass());
        }
        events
    }

    fn repair_pass(&mut self) -> Event {
        RepairPass { account: self.below(2), replaces_unreachable: self.one_in(2) }
    }

    /// One of the other commands that delete or replace keys. They need a cluster that serves.
    fn maintenance(&mut self) -> Event {
        match self.below(5) {
            0 => self.run("defrag --compact --min-gain 0"),
            1 => self.run("recover --from-backup --logical"),
            2 => self.run("recover --from-backup OLDEST --revision 3"),
            3 if self.setup.minor < 6 => DropV2Data(self.below(2)),
            _ => RestoreKeys(self.below(2)),
        }
    }

    fn delete_backups(&mut self) -> Vec<Event> {
        match self.below(3) {
            0 => vec![BackupTimer, self.run("backups remove OLDEST")],
            1 => vec![BackupTimer, self.run("backups remove NEWEST")],
            _ => vec![BackupTimer, SetRetention, self.run("backups prune")],
        }
    }

    /// This many of the first members.
    fn hosts(&mut self, count: usize) -> Hosts {
        let first = self.below(self.setup.members);
        self.focus = first + 1;
        (first..first + count).map(|index| index % self.setup.members + 1).collect()
    }

    fn round(&mut self, is_first: bool) -> Vec<Event> {
        let mut events = if is_first || self.one_in(4) { Vec::new() } else { self.repair() };
        if self.one_in(2) {
            events.push(self.run("health"));
        }

        if self.one_in(16) {
            events.extend(self.interrupt_network());
        }

        for _ in 0..self.rng.pick(if is_first { &[1, 1, 2, 3] } else { &[0, 0, 1, 2] }) {
            if self.has_lost_site && self.one_in(2) {
                break;
            }
            events.extend(self.fault());
            events.extend(self.one_in(2).then(|| self.write()));
            events.extend(self.one_in(6).then_some(BackupTimer));
        }

        let command = self.command();
        let account = command.account;
        let is_killed = command.is_killed;
        // Half of the disturbed recoveries are left for the next one to take over.
        let is_closed = command.pause_at.is_some_and(|at| at % 2 == 0 || !command.line.starts_with("recover"));
        events.push(Run(command));
        if is_killed && is_closed {
            events.extend(self.disturbance());
            events.push(self.run("resume"));
        }
        if is_closed {
            events.push(Run(Invocation { account, line: "runs abandon".to_owned(), ..Invocation::default() }));
        }

        events.push(self.write());
        if self.one_in(6) {
            events.push(self.run("clean --all-hosts"));
        }
        events
    }

    /// All members keep running without quorum, and the operator starts a restore.
    fn interrupt_network(&mut self) -> Vec<Event> {
        let hosts = self.hosts(self.setup.members / 2 + 1);
        let restore = Invocation {
            line: self.rng.pick(RESTORES).to_owned(),
            pause_at: Some(1 + self.below(4)),
            meanwhile: self.disturbance(),
            ..Invocation::default()
        };
        let abandon = Invocation { line: "runs abandon".to_owned(), ..Invocation::default() };
        vec![On(hosts.clone(), Isolate), Run(restore), Run(abandon), On(hosts, Heal)]
    }

    /// The members return to their first state, perhaps without one of them, and continue from there.
    fn abandon_history(&mut self) -> Vec<Event> {
        let size = self.setup.members;
        let count = self.rng.pick(&[size, size, size / 2 + 1]);
        let hosts = self.hosts(count);
        let mut events = vec![
            Traffic,
            BackupTimer,
            On((1..=size).collect(), Stop),
            On(hosts.clone(), self.rng.pick(&[Restore, RollBack])),
            On(hosts.clone(), Start),
            self.write(),
        ];

        if self.one_in(2) {
            events.push(self.run("health --accept-state"));
        }
        if count < size {
            self.focus = hosts[count - 1] % size + 1;
        } else if self.one_in(2) {
            events.push(On(self.hosts(size / 2 + 1), Wipe));
        }
        events
    }

    fn repair(&mut self) -> Vec<Event> {
        let all = self.setup.own_hosts();
        let mut events = vec![Mistype(None), On(all.clone(), Heal), On(all, PowerOn)];
        events.extend(self.one_in(3).then(|| self.write()));
        events
    }

    fn fault(&mut self) -> Vec<Event> {
        let size = self.setup.members;
        let count = self.rng.pick(&[1, size / 2 + 1, size]);
        let hosts = self.hosts(count);
        let mut events = match self.below(18) {
            16 | 17 => return self.abandon_history(),
            0..=2 => return self.lose_site(),
            3..=5 => return vec![On(hosts, Stop)],
            6 => return vec![On(hosts, self.rng.pick(&[PowerOff, Isolate]))],
            7 => return vec![Mistype(Some(self.focus))],
            8 => return vec![On(vec![self.focus], self.rng.pick(&[ForceNewCluster, ForceNewCluster, RemoveMember]))],
            9 | 10 => vec![On(hosts.clone(), self.rng.pick(&[Restore, Restore, RestoreWithNewToken]))],
            11 | 12 => vec![On(hosts.clone(), self.rng.pick(&[Wipe, DamageWal, RollBack]))],
            _ => hosts
                .iter()
                .map(|host| On(vec![*host], self.rng.pick(&[Stop, PowerOff, Wipe, DamageWal, RollBack])))
                .collect(),
        };
        events.extend(self.one_in(2).then_some(On(hosts, Start)));
        events
    }

    /// A fault that etcdops can measure, and that only the operator can repair.
    fn host_fault(&mut self) -> Vec<Event> {
        let size = self.setup.members;
        let change = self.rng.pick(&[FillDisk, Downgrade, Upgrade, SkewClock]);
        let count = self.rng.pick(&[1, size / 2 + 1, size]);
        let mut hosts = self.hosts(size);
        let others = hosts.split_off(count);

        let mut events = vec![On(hosts.clone(), change), On(hosts, Start), Write(1)];
        if self.one_in(2) {
            events.push(On(others, self.rng.pick(&[Stop, Wipe])));
        }
        events
    }

    /// A majority accepts writes that the others miss, and loses power. Its WAL remains the longer one after a
    /// recovery.
    fn lose_site(&mut self) -> Vec<Event> {
        self.has_lost_site = true;
        let mut majority = self.hosts(self.setup.members);
        let rest = majority.split_off(majority.len() / 2 + 1);
        let mut events = vec![On(rest.clone(), self.rng.pick(&[Stop, Isolate])), Write(30)];
        events.extend(self.one_in(2).then(|| On(majority.clone(), Disable)));
        events.extend([On(majority, PowerOff), On(rest.clone(), Heal)]);
        events.extend(rest.first().filter(|_| self.one_in(5)).map(|first| On(vec![*first], ForceNewCluster)));
        events
    }

    fn command(&mut self) -> Invocation {
        let lines = if self.has_lost_site && self.one_in(2) {
            FAILOVERS
        } else if self.one_in(4) {
            MEMBER_COMMANDS
        } else {
            RECOVERIES
        };
        let line = self
            .rng
            .pick(lines)
            .replace("HOST", &host(self.focus))
            .replace("SPARE", &host(self.setup.members + 1))
            .replace("FEWER", &(self.setup.members - 1).max(1).to_string());
        let mut command = Invocation { account: self.below(2), line, ..Invocation::default() };

        if self.below(5) < 2 {
            let latest = self.rng.pick(&[2, 12, 30]);
            command.pause_at = Some(1 + self.below(latest));
            command.is_killed = self.one_in(4);
            command.meanwhile = if command.is_killed { Vec::new() } else { self.disturbance() };
        }
        command
    }

    /// Events that destroy no data themselves, so that the command is to blame for any loss.
    fn disturbance(&mut self) -> Vec<Event> {
        let members: Hosts = (1..=self.setup.members).collect();
        let mut events = match self.below(8) {
            0..=4 => [Heal, PowerOn, Start].map(|change| On(members.clone(), change)).into(),
            5 => vec![On(self.hosts(1), self.rng.pick(&[Stop, PowerOff, ForceNewCluster]))],
            6 => vec![BackupTimer],
            _ => Vec::new(),
        };
        events.push(self.write());
        events.extend(self.one_in(5).then_some(On(members, Stop)));
        events
    }
}
