//! Checks that each member would come back with its data after a reboot of its host.

use indexmap::IndexMap;

use super::next_start::UnitOnHost;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::quote::quote;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::findings::CheckResult;
use crate::findings::problem::{Code, Problem, critical, warning};
use crate::host::service::DirectoryObstacle;
use crate::host::service::boot::{BootFault, StorageFault};

/// A younger process may have become ready between the queries of its unit and of its status.
const READY_SECONDS: u64 = 20;

/// Hosts with the same fault share a problem.
pub(super) fn check(observed: &Observed, units: &[&UnitOnHost]) -> Vec<CheckResult> {
    let mut shared: IndexMap<&BootFault, Vec<String>> = IndexMap::new();
    for (host, service) in units.iter().filter(|(host, _)| !observed.is_new_on(host)) {
        // A stopped member may be disabled on purpose, and a masked or deleted unit has a problem of its own.
        let should_start = service.is_active() && service.start_environment.needs.unit.is_none();
        let matters = |fault: &&BootFault| should_start || matches!(fault, BootFault::Storage { .. });
        for fault in service.boot_faults.iter().filter(matters) {
            shared.entry(fault).or_default().push(host.clone());
        }
    }
    let faults = shared
        .iter()
        .map(|(fault, hosts)| CheckResult::failed(hosts.clone(), problem(fault, &and_list(hosts), observed)));
    faults.chain(check_readiness(observed, units)).collect()
}

/// The members that serve although systemd still waits for their start.
fn check_readiness(observed: &Observed, units: &[&UnitOnHost]) -> Option<CheckResult> {
    let stuck = units.iter().filter(|(host, service)| {
        let serves = observed.on_host(host).is_some_and(|state| state.standing == MemberHealth::Healthy);
        serves
            && service.unit_status().awaits_readiness()
            && service.process.age.is_some_and(|age| age >= READY_SECONDS)
    });
    let hosts: Vec<String> = stuck.map(|(host, _)| host.clone()).collect();
    let names = and_list(&hosts);
    let text = format!(
        "etcd serves on {names}, but its unit is still activating. systemd is not notified that etcd is ready, and kills it whenever a start timeout applies."
    );
    let hint = Hint::repair(format!("On {names}: start etcd with `exec` in the wrapper script, or set NotifyAccess=all in the unit and reload systemd."))
        .line(Hint::after("Then run", etcdops("restart").args(&hosts)));
    (!hosts.is_empty()).then(|| CheckResult::failed(hosts, warning(Code::ServiceNotReady, text, hint)))
}

fn problem(fault: &BootFault, hosts: &str, observed: &Observed) -> Problem {
    let not_enabled = |cause: &str, remedy: &str| {
        let text = format!("etcd on {hosts} does not start at boot. {cause}.");
        warning(Code::ServiceNotEnabled, text, Hint::repair(format!("On {hosts}: {remedy}")))
    };
    match fault {
        BootFault::UnitDisabled(unit) => {
            not_enabled(&format!("{unit} is not enabled"), &format!("systemctl enable {}", quote(unit)))
        }
        BootFault::NoRestartPolicy => not_enabled(
            "The container's restart policy is neither `always` nor `unless-stopped`",
            "set the container's restart policy to `always`",
        ),
        BootFault::Storage { directory, mount_point, fault } => {
            describe_storage(fault, directory, mount_point, hosts, observed)
        }
    }
}

fn describe_storage(fault: &StorageFault, directory: &str, mount: &str, hosts: &str, observed: &Observed) -> Problem {
    let move_data = format!("stop etcd and move {directory} to an empty directory on persistent storage");
    let (cause, remedy) = match fault {
        StorageFault::InMemory => (format!("The file system at {mount} is in memory"), move_data),
        StorageFault::Temporary => (format!("{mount} may be cleared at boot"), move_data),
        StorageFault::Undeclared => (
            format!("The volume at {mount} is not mounted at boot by /etc/fstab or a mount unit"),
            format!("add {mount} to /etc/fstab, without `noauto`"),
        ),
        StorageFault::OtherSource => (
            format!("/etc/fstab has another source for {mount} than the mounted one"),
            format!("correct the entry for {mount} in /etc/fstab"),
        ),
        StorageFault::Hidden { source } => return describe_unmounted_volume(directory, mount, source, hosts, observed),
    };

    warning(
        Code::DataNotPersistent,
        format!("etcd on {hosts} would not find its data in {directory} after a reboot. {cause}."),
        Hint::repair(format!("On {hosts}: {remedy}")).line(Hint::when("To take a backup first", etcdops("backup"))),
    )
}

/// Both the volume and the directory below it may have data, so the advice overwrites neither.
fn describe_unmounted_volume(directory: &str, mount: &str, source: &str, hosts: &str, observed: &Observed) -> Problem {
    let text = format!(
        "The data is probably on the unmounted volume. {mount} in {source} is not mounted on {hosts}, and would hide the \
         present data in {directory} after a reboot."
    );
    let volume = DirectoryObstacle::NotMounted {
        path: directory.to_owned(),
        mount_point: mount.to_owned(),
        source: source.to_owned(),
    };
    let hint = Hint::repair(format!("On {hosts}: stop etcd and {}", volume.remedy("root"))).then(etcdops("recover"));

    // An account without a record has no other sign that the cluster has lost its data.
    let is_empty = observed.read_revision.is_some_and(|revision| revision <= 1);
    if is_empty { critical(Code::DataNotPersistent, text, hint) } else { warning(Code::DataNotPersistent, text, hint) }
}
