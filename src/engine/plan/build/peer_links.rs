//! Finds the hosts that are to blame for blocked peer connections. A single check sees only one new host, so it cannot
//! tell.

use super::Builder;
use crate::cluster::host::Host;
use crate::cluster::inventory::address::parse_url;
use crate::host::service::LinkFault;
use crate::op::Query;
use crate::op::host::{HostOp, PeerState};
use crate::procedures::membership::checks::peers;
use crate::procedures::recovery::assess::{HostFault, TestedLink};

impl Builder<'_> {
    pub(super) fn blame_blocked_links(&mut self) {
        let links: Vec<TestedLink> = self.observations.all().filter_map(|(query, _)| self.read_link(query)).collect();
        let faults = HostFault::from_links(&links);
        if faults.is_empty() {
            return;
        }

        for refusal in self.refusals.iter_mut().filter(|refusal| refusal.accept.as_deref() == Some(peers::KIND.name)) {
            refusal.detail.unfit_hosts.clone_from(&faults);
        }
    }

    fn read_link(&self, query: &Query) -> Option<TestedLink> {
        let Query::Host { host: from, op: HostOp::PeerReach(reach) } = query else { return None };
        let is_target = |host: &&Host| {
            let url = host.peer_url.as_deref().and_then(parse_url);
            url.is_some_and(|url| url.host == reach.address && url.port == reach.port)
        };
        let to = &self.request.cluster.hosts.iter().find(is_target)?.name;

        // Any reply shows that packets arrive. A stopped member refuses the connection.
        let fault = self.observations.peek::<PeerState>(query)?.fault.as_ref();
        let fault = fault.filter(|fault| matches!(fault, LinkFault::TimedOut | LinkFault::NoRoute));
        Some(TestedLink {
            from: from.clone(),
            to: to.clone(),
            to_new: reach.retry_refused,
            fault: fault.map(|fault| format!("{from} does not reach the peer port of {to} ({})", fault.summary())),
        })
    }
}
