//! Operations on the service that runs etcd. The commands to type depend on its kind: `crate::service` has them.

use super::super::inspect::leases;
use super::super::log_parser;
use super::super::script::{COPY, FILE, INSPECT, RECORD, RUN, UPGRADE};
use super::{Operation, record};
use crate::action::etcd_upgrade::OFTEN;
use crate::base::duration::Span;
use crate::base::quote::{join, quote};
use crate::cluster::host::{Host, Install};
use crate::op::host::{HostAnswer, LeftoversSeen};
use crate::service::manager;

/// etcd's default listen address for peers.
const PEER_PORT: u16 = 2380;

/// An operation that needs only the functions of the service.
pub(super) fn plain(host: &Host, call: &'static str) -> Operation {
    Operation::new(&[manager(host).script()], call)
}

pub(super) fn log(host: &Host, since: Option<&Span>, lines: u32, contains: Option<&String>) -> Operation {
    plain(host, "op_log")
        .maybe("since", since.map(|since| since.0.as_secs()))
        .with("lines", lines)
        .maybe("contains", contains)
        .read(|records| Ok(HostAnswer::Log(log_parser::seen(records))))
}

pub(super) fn leftovers(host: &Host) -> Operation {
    let check = host.freeze.as_ref().and_then(|freeze| freeze.check.as_ref());
    let call =
        if check.is_some() { "op_leftovers\nop_read_marker\nop_freeze_check" } else { "op_leftovers\nop_read_marker" };
    Operation::new(&[manager(host).script(), RECORD, RUN], call).maybe("command", check).read(|records| {
        let (leases, leases_given_up) = leases(records);
        Ok(HostAnswer::Leftovers(LeftoversSeen {
            fenced: records.yes("fenced"),
            departed: records.yes("departed"),
            no_start_limit: records.yes("no_start_limit"),
            frozen: records.text("frozen").map(|text| text == "yes"),
            leases,
            leases_given_up,
            overrides: records.all("override"),
            marker: record::marker(records)?,
        }))
    })
}

pub(super) fn start(host: &Host, enable: bool, unfence: bool) -> Operation {
    plain(host, "op_start").flag("enable", enable).flag("unfence", unfence)
}

pub(super) fn stop(host: &Host, disable: bool, start_again: Option<&Span>) -> Operation {
    let again = start_again.map_or(0, |after| after.0.as_secs().max(1));
    plain(host, "op_stop").flag("disable", disable).with("again", again)
}

pub(super) fn fence(host: &Host, last: bool) -> Operation {
    let port = |url: &str| url::Url::parse(url.trim()).ok()?.port_or_known_default();
    let port = host.peer_url.as_deref().and_then(port).unwrap_or(PEER_PORT);
    plain(host, "op_fence").with("port", port).flag("last", last)
}

/// The old programs are kept in the run's folder on the host.
pub(super) fn upgrade(host: &Host, version: &str, from: &Install) -> Operation {
    let functions = [manager(host).script(), FILE, INSPECT, COPY, UPGRADE];
    let (way, what, install) = match from {
        Install::Binaries(folder) => {
            ("programs", folder, join(["install", &format!("{folder}/etcd-{version}"), "/usr/bin/etcd"]))
        }
        Install::Package(name) => ("package", name, join(["apt-get", "install", &format!("{name}={version}*")])),
        Install::Command(command) => {
            ("command", command, format!("VERSION={} sh -c {}", quote(version), quote(command)))
        }
    };
    Operation::new(&functions, "op_upgrade")
        .with("version", version)
        .with("way", way)
        .with("what", what)
        .with("name", OFTEN)
        .typed(vec![install, join(["systemctl", "restart", &host.service.unit])])
}

/// An operation on an override or a lease.
pub(super) fn named(host: &Host, call: &'static str, name: &str) -> Result<Operation, String> {
    Ok(plain(host, call).with("name", plain_name(name)?))
}

pub(super) fn arm_lease(host: &Host, name: &str, after: &Span) -> Result<Operation, String> {
    let after = after.0.as_secs().max(1);
    Ok(named(host, "op_arm_lease", name)?.with("after", after))
}

/// Names of overrides and leases are part of file and unit names.
fn plain_name(name: &str) -> Result<String, String> {
    let plain = !name.is_empty() && name.len() <= 60 && name.chars().all(|c| c.is_ascii_alphanumeric() || c == '-');
    plain
        .then(|| name.to_owned())
        .ok_or_else(|| format!("`{name}` cannot name an override: only letters, digits and dashes"))
}
