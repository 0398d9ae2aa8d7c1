//! An `etcd grpc-proxy` at an endpoint. It forwards requests to the cluster, but lists only itself as a member.

use super::member::{Id, Member};
use super::observed::Observed;

/// What to do about an endpoint that is a proxy.
pub const USE_MEMBERS: &str = "Set `endpoints:` in the inventory, or --endpoints, to the members' client URLs.\n\
                               They are in the --endpoints flag of the proxy.";

/// An endpoint at which a grpc-proxy responds.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Proxy {
    pub url: String,
    /// A linearizable read through the proxy succeeded.
    pub serves: bool,
}

/// Whether a member list comes from a grpc-proxy, which leaves all IDs at 0.
pub fn is_proxy_list(cluster_id: Id, members: &[Member]) -> bool {
    cluster_id == Id(0) || members.iter().any(|member| member.id == Id(0))
}

impl Observed {
    /// Describes the proxy, if the cluster is reached only through one. A proxy without a working cluster behind
    /// it does not count if members are configured too, so that they can be recovered.
    pub fn describe_hiding_proxy(&self) -> Option<String> {
        let hides = |proxy: &&Proxy| !self.member_list_known && (proxy.serves || self.members.is_empty());
        let proxy = self.proxies.iter().find(hides)?;
        Some(format!("{} is a grpc-proxy, which hides the members of the cluster", proxy.url))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::MemberState;

    #[test]
    fn a_proxy_in_front_of_stopped_members_does_not_block_their_recovery() {
        let hidden = |serves, members| {
            let proxies = vec![Proxy { url: "http://proxy:23790".to_owned(), serves }];
            Observed { members, proxies, ..Observed::default() }.describe_hiding_proxy().is_some()
        };
        let silent = || vec![MemberState::unreachable("http://etcd-1:2379")];
        assert!(hidden(true, Vec::new()) && hidden(false, Vec::new()) && hidden(true, silent()));
        assert!(!hidden(false, silent()));
    }
}
