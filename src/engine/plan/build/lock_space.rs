//! Refuses a plan whose run could not lock its hosts, because the marker does not fit on their disks.

use std::collections::BTreeSet;

use super::Builder;
use crate::base::hint::Hint;
use crate::engine::plan::request::Refusal;
use crate::host::service::{DiskState, Volume};
use crate::op::{self, Query};
use crate::procedures::recovery::assess::{Basis, HostFault};

impl Builder<'_> {
    pub(super) fn check_lock_space(&self) -> Vec<Refusal> {
        let takes_lock = self.changing_calls().any(|call| !call.effects().is_confined_to_backup_store());
        // Other refusals may say more about the disk.
        if !takes_lock || !self.refusals.is_empty() {
            return Vec::new();
        }

        let hosts: BTreeSet<&str> = self.planned_calls().filter_map(|call| call.host.as_deref()).collect();
        let mut refusals = Vec::new();
        for host in hosts {
            let Some(volume) = self.find_exhausted_state_volume(host) else { continue };
            let cause = format!("the run cannot lock it, because its disk has {}", volume.describe());
            let cure = Hint::repair(format!("Free disk space on {host}"));

            let hint = Some(cure.clone() + ", then try again");
            let mut refusal = Refusal { hint, ..Refusal::at("", format!("{host} is full: {cause}")) };
            refusal.detail.unfit_hosts.push(HostFault::new(host, Basis::Guard, cause, cure));
            refusals.push(refusal);
        }
        refusals
    }

    /// The data disk of this host, if it has no space at all and also holds etcdops' directory.
    fn find_exhausted_state_volume(&self, host: &str) -> Option<Volume> {
        let service = self.peek_service(host)?;
        let volume = service.list_volumes().into_iter().next().filter(Volume::is_exhausted_for_root)?;

        let paths = [service.storage.data_dir.clone()?, self.request.cluster.host(host)?.state_root()];
        let [data, state] = paths.map(|path| {
            let disk = self.observations.try_read::<DiskState>(&Query::on_host(host, op::Disk { path }));
            disk?.ok()?.device.as_ref()
        });
        (data? == state?).then_some(volume)
    }
}
