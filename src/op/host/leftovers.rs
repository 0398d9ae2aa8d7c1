//! Looks for what etcdops has left on the host: leases, fences, freezes.

use std::collections::BTreeMap;

use super::script::{COMMAND, Script};
use super::{Marker, Op, Query};
use super::{ReadMarker, freeze_check, read_marker};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::host::service::{leases, manager};

#[derive(Clone, Debug, PartialEq)]
pub struct Leftovers;

impl Op for Leftovers {
    fn what(&self) -> String {
        "look for what was left behind".to_owned()
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let check = host.freeze.as_ref().and_then(|freeze| freeze.check.as_ref());
        let call = if check.is_some() {
            "op_leftovers\nop_read_marker\nop_freeze_check"
        } else {
            "op_leftovers\nop_read_marker"
        };
        let functions = [manager(host).script(), COMMAND, read_marker::FUNCTIONS, freeze_check::FUNCTIONS];
        Ok(Script::new(&functions, call).maybe("command", check))
    }
}

impl Query for Leftovers {
    type Answer = LeftoversSeen;

    fn read(records: &Frame) -> Result<LeftoversSeen, String> {
        let (leases, leases_given_up) = leases(records);
        Ok(LeftoversSeen {
            fenced: records.yes("fenced"),
            departed: records.yes("departed"),
            no_start_limit: records.yes("no_start_limit"),
            frozen: records.text("frozen").map(|text| text == "yes"),
            leases,
            leases_given_up,
            overrides: records.all("override"),
            marker: ReadMarker::read(records)?,
        })
    }
}

/// Files of etcdops on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftoversSeen {
    pub fenced: bool,
    /// It is fenced and disabled, like a host that was removed from the cluster: nothing is left to do.
    pub departed: bool,
    pub frozen: Option<bool>,
    /// Lease name → expiry, RFC 3339.
    pub leases: BTreeMap<String, String>,
    /// Leases that the host gave up: name → time, RFC 3339.
    pub leases_given_up: BTreeMap<String, String>,
    pub overrides: Vec<String>,
    /// The drop-in is in place that lets systemd wait for etcd's start without limit.
    pub no_start_limit: bool,
    pub marker: Option<Marker>,
}
