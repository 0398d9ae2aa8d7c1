//! A run is killed, and a host develops a fault before the run is resumed.

use crate::world::World;
use etcdops::engine::event::EventKind;

use super::super::Sweep;
use super::super::harness::{Interruption, run_or_resume};

/// A fault of one host, which lasts until it is healed.
pub(super) struct HostFault {
    pub(super) description: &'static str,
    pub(super) inject: fn(&World, &str),
    /// Healing the fault reboots the host.
    pub(super) causes_reboot: bool,
}

pub(super) const HOST_FAULTS: [HostFault; 5] = [
    HostFault { description: "is off", inject: World::power_off, causes_reboot: true },
    HostFault { description: "is unplugged", inject: World::unplug, causes_reboot: false },
    HostFault { description: "is unreachable from the bastion", inject: World::cut_from_bastion, causes_reboot: false },
    HostFault { description: "has a full disk", inject: World::fill_disk, causes_reboot: false },
    HostFault { description: "denies sudo", inject: |world, host| world.allow_sudo(host, false), causes_reboot: false },
];

impl Sweep<'_> {
    /// Combines each record with each fault, on hosts in rotation. The resumed run succeeds or stops. After the fault
    /// is healed, it must reach the expected state.
    pub(in super::super) fn check_single_kills_with_host_faults(&self) {
        let hosts = &self.scenario.cluster.hosts;
        // If the run is killed between writing its markers and recording them, no later process knows their hosts.
        let has_unrecorded_markers =
            |position: usize| matches!(self.journal.events()[position].kind, EventKind::Locked { .. });
        let checkpoints = self.checkpoints.iter().enumerate().skip(1);

        for (position, checkpoint) in checkpoints.filter(|(position, _)| !has_unrecorded_markers(*position)) {
            for (fault_index, fault) in HOST_FAULTS.iter().enumerate() {
                if !self.sample_next_case() {
                    continue;
                }

                let world = checkpoint.world.fork();
                let host = &hosts[(position + fault_index) % hosts.len()].name;
                (fault.inject)(&world, host);

                let journal = self.journal.prefix(position);
                let result = run_or_resume(&world, self.confirmation, &journal, Interruption::None);
                let case = format!("killed at record {position}, and then {host} {}", fault.description);
                self.heal_and_check(&world, &journal, result.as_ref(), &case, fault.causes_reboot);
            }
        }
    }
}
