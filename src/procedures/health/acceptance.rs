//! Decides whether `health --accept-state` may record the observed state as correct.

use crate::base::humanize::and_list;
use crate::cluster::host::ClusterConfig;
use crate::cluster::member_lookup::list_serving_spare_hosts;
use crate::cluster::observed::Observed;
use crate::observe::known_runs::KnownRuns;
use crate::observe::record::LastKnown;

/// The reason why the state cannot be accepted. `before` is the last record of the cluster.
pub fn find_obstacle(
    cluster: &ClusterConfig,
    observed: &Observed,
    before: Option<&LastKnown>,
    runs: &KnownRuns,
) -> Option<String> {
    if observed.is_forked() {
        return Some("it is split".to_owned());
    }
    if !observed.is_identified() {
        return Some("no member reports the cluster ID and member list".to_owned());
    }

    // A recovery trusts the record, and would replace the data of an unrelated cluster.
    if runs.placement().is_unconfirmed(cluster, observed, before.and_then(|before| before.cluster_id)) {
        let hosts = and_list(&list_serving_spare_hosts(cluster, observed));
        return Some(format!(
            "the cluster on {hosts} may be another one, because none of its members is at an endpoint of the inventory. \
             If {} has moved there, update `endpoints:`",
            cluster.name
        ));
    }
    None
}
