//! Each member draws its own fault, and one `recover --full` restores full strength.

use std::path::Path;

use etcdops::session::Exit;

use super::bastion::{Bastion, Inventory};
use super::{NEW, OLD, SETTLE};
use crate::support::dice::Dice;
use crate::world::World;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fault {
    None,
    Stopped,
    Gone,
    Wiped,
    WalDamaged,
    RolledBack,
}

const FAULTS: [Fault; 6] =
    [Fault::None, Fault::Stopped, Fault::Gone, Fault::Wiped, Fault::WalDamaged, Fault::RolledBack];

/// The transcript, as an error if the cluster does not reach full strength with its data.
pub fn run(seed: u64, home: &Path) -> Result<String, String> {
    let mut dice = Dice(seed);
    let size = dice.pick(&[1, 2, 3, 3, 3, 4, 5]);
    let faults: Vec<(String, Fault)> =
        (1..=size).map(|number| (format!("etcd-{number}"), dice.pick(&FAULTS))).collect();
    let hosts = |wanted: fn(Fault) -> bool| {
        faults.iter().filter(move |(_, fault)| wanted(*fault)).map(|(host, _)| host.as_str())
    };
    let (version, spares) = (dice.pick(&[OLD, NEW]), hosts(|fault| fault == Fault::Gone).count());
    let (world, _) = World::of(version, size).spare(spares).build();
    world.leap();
    world.allow_quorum_loss();
    let bastion = Bastion::new(home, &world);
    bastion.write_inventory(Inventory::Full, size, spares, false);
    let write = || assert!((0..5).all(|_| world.write()));
    write();
    world.take_backup("nightly");
    let (earlier, in_backup) = (world.fork(), world.last_write());
    write();
    world.pass(SETTLE);
    let acknowledged = world.last_write();
    bastion.run(&["etcdops", "health"]);

    hosts(|fault| fault != Fault::None).for_each(|host| world.stop_etcd(host));
    for (host, fault) in &faults {
        match fault {
            Fault::None | Fault::Stopped => continue,
            Fault::Gone => world.scrap(host),
            Fault::Wiped => world.wipe_data(host),
            Fault::WalDamaged => world.damage_wal(host),
            Fault::RolledBack => world.restore_disk_image(host, &earlier),
        }
        if *fault != Fault::Gone {
            world.start_etcd(host);
        }
    }
    world.pass(SETTLE);

    let mut words = vec!["etcdops", "recover", "--full", "--yes"];
    words.extend(hosts(|fault| fault == Fault::Gone).flat_map(|host| ["--dead", host]));
    let ran = bastion.run(&words);
    let transcript = format!("{version} {faults:?}\n{}{}", ran.stdout, ran.stderr);
    world.pass(SETTLE);
    let has_copy = hosts(|fault| matches!(fault, Fault::None | Fault::Stopped | Fault::WalDamaged)).next().is_some();
    let lacking = world.hosts_without_writes(if has_copy { acknowledged } else { in_backup });
    let members = world.members();
    let voters =
        members.iter().filter(|member| !member.learner && world.member_id(&member.name) == Some(member.id)).count();
    if ran.exit == Exit::Done && (members.len(), voters) == (size, size) && lacking.is_empty() && world.write() {
        return Ok(transcript);
    }
    Err(format!(
        "{transcript}!!! {:?}, {voters} of {} voters run, writes are missing on {lacking:?}",
        ran.exit,
        members.len()
    ))
}
