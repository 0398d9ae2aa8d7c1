//! Reads the records of `boot.sh`.

use crate::base::frame::Frame;
use crate::findings::{Check, Gap};
use crate::host::service::boot::{BootFault, StorageFault};
use crate::host::service::{ServiceState, list_titled_records};

pub(super) fn read_boot_faults(service: &mut ServiceState, frame: &Frame) {
    if let Some(unit) = frame.non_empty_text("not_at_boot") {
        service.boot_faults.push(BootFault::UnitDisabled(unit));
    }
    if frame.is_yes("no_restart_policy") {
        service.boot_faults.push(BootFault::NoRestartPolicy);
    }

    // The data files of such a unit are reported as not checked.
    if frame.is_yes("private_paths") {
        return;
    }

    let own = [service.storage.data_dir.as_ref(), service.storage.wal_dir.as_ref()];
    for (directory, record) in
        list_titled_records(frame, "storage").into_iter().filter(|(path, _)| own.contains(&Some(path)))
    {
        let (record, source) = record.split_once('\n').unwrap_or((&record, ""));
        let (fault, mount_point) = record.split_once(' ').unwrap_or_default();
        let fault = match fault {
            "memory" => StorageFault::InMemory,
            "temporary" => StorageFault::Temporary,
            "undeclared" => StorageFault::Undeclared,
            "other-source" => StorageFault::OtherSource,
            "hidden" => StorageFault::Hidden { source: source.to_owned() },
            _ => {
                let gap = Gap::Unavailable(format!("the mount of {directory} is unknown"));
                service.start_environment.needs.unchecked.push((Check::DataFiles, gap));
                continue;
            }
        };
        service.boot_faults.push(BootFault::Storage { directory, mount_point: mount_point.to_owned(), fault });
    }
}
