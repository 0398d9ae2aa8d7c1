//! Removes the markers of an abandoned run from its hosts.

use futures_util::future::join_all;

use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::engine::run::lock;
use crate::session::{Exit, Failure};
use crate::transport::Transport;

/// Clears the run's markers on all hosts. `from`: the flag that `runs abandon` needs to try it again.
pub(super) async fn clear_markers(
    cluster: &ClusterConfig,
    run: &RunId,
    transport: &dyn Transport,
    from: &str,
) -> Result<(), Failure> {
    let mut hosts: Vec<String> = cluster.hosts.iter().map(|host| host.name.clone()).collect();
    hosts.sort_unstable();
    let left: Vec<lock::LeftMarker> = hosts.iter().map(|host| (host.clone(), None)).collect();
    lock::clear(run, transport, &left).await;
    let looks = hosts.iter().map(|host| lock::read(transport, host));
    let found = join_all(looks).await;
    let uncleared = hosts.iter().zip(found).filter_map(|(host, marker)| match marker {
        Ok(marker) => marker.is_some_and(|marker| marker.run == *run).then(|| format!("{host} is still locked")),
        Err(error) => Some(format!("{host}: {}", error.message)),
    });
    let uncleared: Vec<String> = uncleared.collect();
    if uncleared.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(Exit::Failed, "failed to unlock all hosts");
    let failure = uncleared.into_iter().fold(failure, Failure::cause);
    Err(failure.hint(format!("once they are reachable: etcdops runs abandon {run}{from}")))
}
