//! Forwards to etcd's ports through the ssh of the hosts that serve them.

use super::{Forward, Hosts};
use crate::base::duration::Span;
use crate::cluster::host::{Host, Shell};
use crate::cluster::inventory::address::{Address, HOST_LOOPBACK};
use crate::op::{CallError, Fault};
use crate::transport::target::parse_target;

/// The time limit for opening a forward; the call that needs it has its own limit as well.
const OPEN_TIMEOUT: Span = Span::seconds(20);

impl Hosts {
    /// A Unix socket that leads to `port` of the machine that URLs call `name`. Only our user can use it: a port of this machine would
    /// be open to all its users.
    pub async fn forward_to(&self, name: &str, port: u16) -> Result<Forward, CallError> {
        let host = self.find_serving_host(name, port).ok_or_else(|| {
            let reason = "no host in the inventory has this name or URL, so there is no ssh connection to use";
            CallError::new(Fault::Missing, format!("reach {name}:{port} through ssh"), name, reason)
        })?;
        // Not every resolver knows the names under `localhost`.
        let target = if name.ends_with(HOST_LOOPBACK) { "localhost" } else { name };
        self.forward(&host.name, target, port, OPEN_TIMEOUT.0).await
    }

    pub fn serves(&self, target: &Address) -> bool {
        self.find_serving_host(&target.host, target.port).is_some()
    }

    /// The host with this URL, or else the one with this name or ssh destination.
    pub(in crate::transport) fn find_serving_host(&self, name: &str, port: u16) -> Option<&Host> {
        let hosts = &self.cluster.hosts;
        let has_url = |host: &&Host| {
            let urls = [&host.client_url, &host.peer_url].into_iter().flatten();
            urls.filter_map(|url| parse_target(url).ok()).any(|target| target.host == name && target.port == port)
        };
        let has_name = |host: &&Host| {
            host.name == name || matches!(&host.shell, Shell::Ssh { destination, .. } if destination == name)
        };
        hosts.iter().find(has_url).or_else(|| hosts.iter().find(has_name))
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use super::*;
    use crate::cluster::inventory::ClusterEntry;

    #[test]
    fn the_serving_host_is_found_by_url_then_by_name() {
        let mut cluster = ClusterEntry::empty("c").config;
        let with_url = |name: &str, url: &str| Host { client_url: Some(url.to_owned()), ..Host::named(name) };
        cluster.hosts = vec![
            with_url("a", "https://x:2379"),
            with_url("b", "https://x:12379"),
            Host::named("c"),
            with_url("d", "https://[2001:db8::4]:2379"),
        ];
        let hosts = Hosts::new(Arc::new(cluster), &crate::transport::host::login::Logins::default());
        let found = |name: &str, port: u16| hosts.find_serving_host(name, port).map(|host| host.name.as_str());
        assert_eq!(found("x", 12379), Some("b"));
        assert_eq!(found("x", 2379), Some("a"));
        assert_eq!(found("c", 2380), Some("c"));
        assert_eq!(found("2001:db8::4", 2379), Some("d"));
        assert_eq!(found("elsewhere", 1), None);
    }
}
