//! Records which service runs each member, so that it is still known when the member is down.
//!
//! It is a file of its own, because every inspection of a host may update it, also while the cluster has no member list.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

use super::record::LastKnown;
use crate::base::files::{create_private_dir, sanitize_file_name, write_private};
use crate::cluster::host::ClusterConfig;
use crate::cluster::member::Member;
use crate::host::service::ServiceState;
use crate::host::service::identity::{MemberUrls, ServiceName};

const SCHEMA: &str = "etcdops/services/v1";

#[derive(Serialize, Deserialize)]
struct Record {
    schema: String,
    hosts: BTreeMap<String, ServiceName>,
}

fn path(directory: &Path, cluster: &str) -> PathBuf {
    directory.join(format!("{}.services", sanitize_file_name(cluster.trim_start_matches('.'))))
}

/// A record that cannot be read counts as empty, and the next running member replaces it.
fn read_services(path: &Path) -> BTreeMap<String, ServiceName> {
    let record = std::fs::read(path).ok().and_then(|text| serde_json::from_slice::<Record>(&text).ok());
    record.filter(|record| record.schema == SCHEMA).map_or_default(|record| record.hosts)
}

/// Saves the service of the host's member if it is running, and adds the record to the inspection.
pub fn record_service(directory: &Path, cluster: &ClusterConfig, host: &str, service_state: &mut ServiceState) {
    let was_searched = !service_state.identity.servers.is_empty() || service_state.identity.units.is_some();
    let Some(host) = cluster.host(host).filter(|_| was_searched) else { return };
    let path = path(directory, &cluster.name);
    let mut record = Record { schema: SCHEMA.to_owned(), hosts: read_services(&path) };
    let members = LastKnown::read(directory, &cluster.name).map_or_default(|known| known.members);
    let is_here = |member: &&Member| cluster.host_of_member(member).is_some_and(|home| home.name == host.name);
    let members: Vec<&Member> = members.iter().filter(is_here).collect();
    let running = service_state.find_service_at(&host.service, &MemberUrls::of_host(cluster, host, &members));
    if let Some(service) = running.filter(|service| record.hosts.get(&host.name) != Some(service)) {
        record.hosts.insert(host.name.clone(), service);
        // A read-only state directory must not fail the command. The other hosts still show a wrong service.
        if let (Ok(()), Ok(text)) = (create_private_dir(directory), serde_json::to_vec_pretty(&record)) {
            let _ = write_private(&path, &text);
        }
    }
    service_state.identity.last_seen = record.hosts;
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;
    use crate::cluster::host::Host;
    use crate::cluster::inventory::ClusterEntry;
    use crate::host::service::identity::Server;

    #[test]
    fn the_last_running_service_is_known_while_the_member_is_down() {
        let directory = tempfile::tempdir().unwrap();
        let host = Host { client_url: Some("http://etcd-1:2379".to_owned()), ..Host::named("etcd-1") };
        let cluster = ClusterConfig { hosts: vec![host], ..ClusterEntry::empty("c").config };
        let inspect = |running: &[(&str, &str)]| {
            let server = |(unit, at): &(&str, &str)| Server {
                listens: vec![at.parse().unwrap()],
                service: Some(ServiceName::Unit((*unit).to_owned())),
                ..Server::default()
            };
            let mut service_state = ServiceState::default();
            service_state.identity.servers = running.iter().map(server).collect();
            service_state.identity.units = Some(BTreeSet::new());
            record_service(directory.path(), &cluster, "etcd-1", &mut service_state);
            service_state.identity.last_seen.get("etcd-1").map(|service| service.key().1.to_owned())
        };
        assert_eq!(inspect(&[]), None);
        assert_eq!(inspect(&[("first", "0.0.0.0:2379")]).as_deref(), Some("first"));
        assert_eq!(inspect(&[]).as_deref(), Some("first"));
        assert_eq!(inspect(&[("events", "0.0.0.0:2479"), ("package", "127.0.0.1:2379")]).as_deref(), Some("first"));
        assert_eq!(inspect(&[("moved", "10.0.0.1:2379")]).as_deref(), Some("moved"));
        std::fs::write(path(directory.path(), "c"), "{").unwrap();
        assert_eq!(inspect(&[]), None);
    }
}
