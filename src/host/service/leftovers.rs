//! What runs have left on a host.

use std::collections::BTreeMap;

use crate::cluster::runs::marker::Marker;
use crate::cluster::runs::summary::RunSummary;

/// Files of etcdops on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeftoversState {
    pub fenced: bool,
    /// It is fenced and disabled, like a host that was removed from the cluster: nothing is left to do.
    pub departed: bool,
    pub frozen: Option<bool>,
    /// Revert timer name → expiry, RFC 3339.
    pub revert_timers: BTreeMap<String, String>,
    /// Revert timers that the host gave up: name → time, RFC 3339.
    pub abandoned_revert_timers: BTreeMap<String, String>,
    pub overrides: Vec<String>,
    /// The drop-in is in place that lets systemd wait for etcd's start without limit.
    pub no_start_limit: bool,
    pub marker: Option<Marker>,
    /// The newest runs that have locked the host, of any cluster.
    pub runs: Vec<RunSummary>,
    /// The number of summaries that are damaged or have a newer format.
    pub unreadable_runs: usize,
}
