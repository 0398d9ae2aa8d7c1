//! A run is killed, and when it is gone on with something has gone wrong in the meantime.

use crate::world::World;
use etcdops::engine::event::EventKind;

use super::super::Sweep;
use super::super::harness::{Fate, live};

/// The fault of a host. It lasts until it is fixed.
pub(super) struct Fault {
    pub(super) what: &'static str,
    pub(super) befall: fn(&World, &str),
    /// The host restarts before it is well again.
    pub(super) rebooted: bool,
}

pub(super) const FAULTS: [Fault; 5] = [
    Fault { what: "is off", befall: World::power_off, rebooted: true },
    Fault { what: "is unplugged", befall: World::unplug, rebooted: false },
    Fault { what: "is out of this bastion's reach", befall: World::cut_from_bastion, rebooted: false },
    Fault { what: "has a full disk", befall: World::fill_disk, rebooted: false },
    Fault { what: "lets nobody be root", befall: |world, host| world.allow_sudo(host, false), rebooted: false },
];

impl Sweep<'_> {
    /// At every record, with each trouble on another host. The next life ends well or stops; when the trouble is over, it is gone on with to
    /// the same end.
    pub(in super::super) fn kills_beside_faults(&self) {
        let hosts = &self.scenario.cluster.hosts;
        // If it was killed between setting its markers and recording them, no later process knows their hosts.
        let unknown = |most: usize| matches!(self.record.events()[most].kind, EventKind::Locked { .. });
        let moments = self.moments.iter().enumerate().skip(1);
        for (most, moment) in moments.filter(|(most, _)| !unknown(*most)) {
            for (turn, fault) in FAULTS.iter().enumerate() {
                if !self.chosen() {
                    continue;
                }
                let world = moment.world.fork();
                let host = &hosts[(most + turn) % hosts.len()].name;
                (fault.befall)(&world, host);
                let record = self.record.first(most);
                let ending = live(&world, self.confirmation, &record, Fate::Peace);
                let what = format!("killed at record {most}, and then {host} {}", fault.what);
                self.when_healed(&world, &record, ending.as_ref(), (&what, fault.rebooted));
            }
        }
    }
}
