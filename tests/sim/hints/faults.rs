//! The faults whose hints are followed.

mod measured;

use std::time::Duration;

use etcdops::cluster::version::Version;
use etcdops::session::Exit;

use super::bastion::Bastion;
use crate::world::{DataFile, InjectedFault, When, World};

/// A cluster at the time of a fault.
pub struct Scene<'a> {
    pub world: &'a World,
    /// The world at the time of the backup, five writes ago.
    pub earlier: World,
    pub bastion: &'a Bastion,
    /// The hosts that have the fault: one, half, a majority or all.
    pub hosts: Vec<String>,
    /// A host without a member, if the fault needs one.
    pub spare: String,
}

impl Scene<'_> {
    /// Applies each change to all affected hosts, before the next change.
    fn each(&self, changes: &[fn(&World, &str)]) {
        for change in changes {
            for host in &self.hosts {
                change(self.world, host);
            }
        }
    }

    /// Runs a command for the affected host. From this change on, its connections fail until it has ended.
    fn interrupt(&self, command: &str, at_change: usize) {
        let first = self.world.change_count() + at_change;
        for change in first..first + 500 {
            self.world.inject(change, When::Before, InjectedFault::Refused);
        }
        let ran = self.bastion.run(&["etcdops", command, &self.hosts[0], "--yes"]);
        assert_ne!(ran.exit, Exit::Done, "{}", ran.stderr);
        self.world.heal_all();
    }
}

pub struct Fault {
    pub name: &'static str,
    pub cause: fn(&Scene<'_>),
    /// What a person does about the cause, if a hint asks for a person.
    pub repair: Option<fn(&Scene<'_>)>,
    /// Whether the fault is possible on this many of that many members.
    pub applies: fn(usize, usize) -> bool,
    /// The affected members lose data. If all do, only the backup is left.
    pub destroys_data: bool,
    /// Without an intact majority, only a person can tell which data is correct.
    pub is_ambiguous: bool,
    pub needs_spare: bool,
    pub needs_agent: bool,
}

const fn fault(name: &'static str, cause: fn(&Scene<'_>)) -> Fault {
    Fault {
        name,
        cause,
        repair: None,
        applies: |_, _| true,
        destroys_data: false,
        is_ambiguous: false,
        needs_spare: false,
        needs_agent: false,
    }
}

impl Fault {
    const fn repaired(self, repair: fn(&Scene<'_>)) -> Self {
        Self { repair: Some(repair), ..self }
    }

    const fn only(self, applies: fn(usize, usize) -> bool) -> Self {
        Self { applies, ..self }
    }

    const fn destructive(self) -> Self {
        Self { destroys_data: true, ..self }
    }

    const fn ambiguous(self) -> Self {
        Self { is_ambiguous: true, ..self }
    }

    const fn on_spare(self) -> Self {
        Self { needs_spare: true, applies: once, ..self }
    }

    const fn with_agent(self) -> Self {
        Self { needs_agent: true, ..self }
    }
}

fn once(affected: usize, _members: usize) -> bool {
    affected == 1
}

fn not_all(affected: usize, members: usize) -> bool {
    affected < members
}

fn one_of_several(affected: usize, members: usize) -> bool {
    affected == 1 && members > 1
}

fn one_of_three_or_more(affected: usize, members: usize) -> bool {
    affected == 1 && members > 2
}

fn heal(scene: &Scene<'_>) {
    scene.world.heal_all();
}

fn repair_latent(scene: &Scene<'_>) {
    scene.world.repair_latent_faults();
}

fn roll_back(scene: &Scene<'_>) {
    scene.each(&[World::stop_etcd]);
    for host in &scene.hosts {
        scene.world.restore_disk_image(host, &scene.earlier);
    }
    scene.each(&[World::start_etcd]);
}

fn exceed_quota(scene: &Scene<'_>) {
    scene.world.grow_history(2 << 30);
    scene.each(&[|world, host| world.raise_alarm(host, "NOSPACE")]);
}

fn corrupt_with_alarm(scene: &Scene<'_>) {
    scene.each(&[World::corrupt]);
    // etcd can name a healthy member in the alarm.
    scene.world.raise_alarm("etcd-1", "CORRUPT");
}

fn expire_certificates(scene: &Scene<'_>) {
    scene.world.enable_tls(1);
    scene.world.advance(Duration::from_secs(86_400));
}

fn install_older(world: &World, host: &str) {
    let installed = world.installed_version(host);
    world.install_version(host, Version { minor: installed.minor - 1, ..installed });
}

fn install_newer(world: &World, host: &str) {
    let installed = world.installed_version(host);
    world.install_version(host, Version { minor: installed.minor + 1, ..installed });
}

/// Sets the clocks to a time before the certificates were issued.
fn reset_clocks(scene: &Scene<'_>) {
    scene.world.enable_tls(365);
    scene.each(&[|world, host| world.skew_clock(host, -4 * 365 * 86_400_000)]);
}

fn set_clocks(scene: &Scene<'_>) {
    scene.each(&[|world, host| world.skew_clock(host, 0)]);
}

/// The quota is then below the size of the database.
fn lower_quota(world: &World, host: &str) {
    world.configure_quota(host, 16 << 10);
}

fn restore_quota(scene: &Scene<'_>) {
    scene.each(&[|world, host| world.configure_quota(host, 2 << 30)]);
}

fn configure_force(world: &World, host: &str) {
    world.configure_force_new_cluster(host, true);
}

fn run_backup_job(scene: &Scene<'_>) {
    let ran = scene.bastion.run(&["etcdops", "backup", "--yes", "--scheduled", "5m"]);
    assert_eq!(ran.exit, Exit::Done, "{}", ran.stderr);
}

fn remove_force(scene: &Scene<'_>) {
    scene.each(&[|world, host| world.configure_force_new_cluster(host, false)]);
}

pub static FAULTS: &[Fault] = &[
    // Processes and units
    fault("stopped", |scene| scene.each(&[World::stop_etcd])),
    fault("killed", |scene| scene.each(&[World::kill_etcd])),
    fault("masked", |scene| scene.each(&[World::stop_etcd, World::mask_unit]))
        .repaired(|scene| scene.each(&[World::unmask_unit])),
    fault("disabled-and-rebooted", |scene| scene.each(&[World::disable, World::power_off, World::power_on]))
        .repaired(|scene| scene.each(&[World::enable])),
    fault("disabled", |scene| scene.each(&[World::disable])).repaired(|scene| scene.each(&[World::enable])),
    // Hosts and the network
    fault("powered-off", |scene| scene.each(&[World::power_off])).repaired(heal),
    fault("host-lost", |scene| scene.each(&[World::destroy_host])).only(not_all),
    fault("unplugged", |scene| scene.each(&[World::unplug])).repaired(heal),
    fault("cut-from-bastion", |scene| scene.each(&[World::cut_from_bastion])).repaired(heal),
    fault("cut-from-peers", |scene| scene.each(&[World::isolate_from_peers])).repaired(heal),
    fault("one-link-cut", |scene| scene.world.partition_hosts("etcd-1", &scene.hosts[0]))
        .repaired(heal)
        .only(one_of_several),
    fault("disk-full", |scene| scene.each(&[World::fill_disk])).repaired(heal),
    fault("disk-full-and-restarted", |scene| scene.each(&[World::fill_disk, World::stop_etcd, World::start_etcd]))
        .repaired(heal),
    fault("disk-exhausted", |scene| scene.each(&[World::exhaust_disk]))
        .repaired(|scene| scene.each(&[World::free_disk])),
    fault("disk-freed", |scene| scene.each(&[World::exhaust_disk, World::free_disk])),
    fault("binary-rolled-back", |scene| scene.each(&[World::stop_etcd, install_older, World::start_etcd]))
        .repaired(|scene| scene.each(&[install_newer])),
    fault("binary-rolled-back-while-running", |scene| scene.each(&[install_older]))
        .repaired(|scene| scene.each(&[install_newer])),
    fault("clock-skewed", |scene| scene.each(&[|world, host| world.skew_clock(host, 420_000)])).repaired(set_clocks),
    fault("clock-reset", reset_clocks).repaired(set_clocks),
    fault("quota-lowered", |scene| scene.each(&[lower_quota])).repaired(restore_quota),
    fault("quota-lowered-while-stopped", |scene| scene.each(&[World::stop_etcd, lower_quota])).repaired(restore_quota),
    fault("quota-lowered-and-restarted", |scene| {
        scene.each(&[World::stop_etcd, lower_quota, World::start_etcd]);
        scene.each(&[|world, host| world.raise_alarm(host, "NOSPACE")]);
    })
    .only(one_of_three_or_more),
    fault("certificates-expired-while-stopped", |scene| {
        scene.each(&[World::stop_etcd]);
        expire_certificates(scene);
    }),
    fault("certificates-expired", expire_certificates).only(|affected, members| affected == members),
    fault("ca-expired", |scene| scene.world.expire_ca()).repaired(repair_latent).only(once),
    fault("auth-disabled", |scene| scene.world.disable_auth()).repaired(repair_latent).only(once),
    fault("mount-undeclared", |scene| scene.each(&[World::remove_from_fstab])).repaired(repair_latent),
    // Data
    fault("wiped", |scene| scene.each(&[World::stop_etcd, World::wipe_data])).destructive(),
    fault("wiped-and-started", |scene| scene.each(&[World::stop_etcd, World::wipe_data, World::start_etcd]))
        .destructive(),
    fault("host-rebuilt", |scene| scene.each(&[World::stop_etcd, World::wipe_data, World::remove_unit]))
        .destructive()
        .only(one_of_three_or_more),
    fault("data-moved-aside", |scene| scene.each(&[World::move_data_aside])),
    fault("wal-corrupt", |scene| scene.each(&[World::stop_etcd, World::damage_wal, World::start_etcd])).destructive(),
    fault("wal-deleted", |scene| scene.each(&[|world, host| world.delete_data_file(host, DataFile::Wal)])),
    fault("cloned", |scene| scene.each(&[|world, host| world.clone_data(host, "etcd-1")])).destructive().only(not_all),
    fault("rolled-back", roll_back).destructive(),
    fault("diverged", |scene| scene.each(&[World::corrupt, |world, host| world.raise_alarm(host, "CORRUPT")]))
        .destructive()
        .ambiguous()
        .only(not_all),
    fault("diverged-without-alarm", |scene| scene.each(&[World::corrupt]))
        .destructive()
        .ambiguous()
        .only(one_of_several),
    fault("diverged-with-wrong-alarm", corrupt_with_alarm).destructive().ambiguous().only(one_of_several),
    fault("stale-corrupt-alarm", |scene| scene.world.raise_alarm("etcd-1", "CORRUPT")).only(once),
    fault("nospace", exceed_quota).only(once),
    // Membership
    fault("removed", |scene| scene.each(&[World::remove_by_hand])).only(one_of_several),
    fault("learner", |scene| scene.world.join(&scene.spare, true)).on_spare(),
    fault("unstarted", |scene| scene.world.add_unstarted_member(&scene.spare)).on_spare(),
    fault("spare-outdated", |scene| install_older(scene.world, &scene.spare))
        .repaired(|scene| install_newer(scene.world, &scene.spare))
        .on_spare(),
    fault("learner-stopped", |scene| {
        scene.world.join(&scene.spare, true);
        scene.world.stop_etcd(&scene.spare);
    })
    .on_spare(),
    fault("force-new-cluster-configured", |scene| scene.each(&[configure_force])).repaired(remove_force),
    fault("force-new-cluster-started", |scene| scene.each(&[configure_force, World::stop_etcd, World::start_etcd]))
        .repaired(remove_force)
        .only(one_of_several),
    fault("split-brain", |scene| {
        scene.each(&[World::isolate_from_peers, configure_force, World::stop_etcd, World::start_etcd]);
        remove_force(scene);
    })
    .repaired(heal)
    .ambiguous()
    .only(one_of_three_or_more),
    // Leftovers of runs
    fault("fenced", |scene| scene.each(&[World::fence])),
    fault("frozen", |scene| scene.each(&[World::stop_etcd, World::leave_frozen])).with_agent().only(once),
    fault("power-loss-during-replace", |scene| {
        scene.world.inject(scene.world.change_count() + 20, When::After, InjectedFault::HostDies(None));
        scene.bastion.run(&["etcdops", "replace-member", &scene.hosts[0], "--yes"]);
    })
    .repaired(heal)
    .only(one_of_three_or_more),
    fault("repair-stopped", |scene| {
        for _ in 0..2 {
            scene.each(&[World::crash_etcd]);
            scene.world.advance(super::SETTLE);
            let ran = scene.bastion.run(&["etcdops", "converge", "--repair", "--after", "0s", "--yes"]);
            assert_eq!(ran.exit, Exit::Done, "{}", ran.stderr);
        }
    })
    .only(one_of_three_or_more),
    fault("job-missed", |scene| {
        run_backup_job(scene);
        scene.world.advance(Duration::from_mins(11));
    })
    .repaired(run_backup_job)
    .only(once),
    fault("restart-interrupted", |scene| scene.interrupt("restart", 6)).only(one_of_three_or_more),
    fault("replace-interrupted", |scene| scene.interrupt("replace-member", 20)).only(one_of_three_or_more),
];
