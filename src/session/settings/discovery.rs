//! Endpoints from DNS SRV records. The last response is stored, and stands in while the lookup fails.

use std::path::{Path, PathBuf};
use std::time::Duration;

use serde::{Deserialize, Serialize};

use super::{DEFAULT_QUERY_TIMEOUT, ProcessEnv};
use crate::base::duration::Span;
use crate::base::files::{create_private_dir, sanitize_file_name, write_cache};
use crate::cluster::discover::{self, Discovered, LookupError};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::inventory::{ClusterEntry, Discovery, Origin};
use crate::cluster::url_policy::UrlPolicy;
use crate::observe::record::LastKnown;
use crate::session::{Exit, Failure};

const SCHEMA: &str = "etcdops/srv/v1";
/// The default time limit of a lookup without a stored response.
const DEFAULT_TIMEOUT: Duration = Duration::from_secs(5);

/// How much a command depends on the endpoints.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum EndpointUse {
    /// It needs the current ones, and exits with `unreachable` if DNS does not respond and none are stored.
    Current { unreachable: Exit },
    /// It works on this machine, so DNS is queried only if no endpoints are stored.
    Local,
}

impl EndpointUse {
    /// Only `health`, which also runs if no command is named, reports an unknown state.
    pub(super) fn current_for(command: &str) -> Self {
        let unreachable = if matches!(command, "health" | "") { Exit::Unknown } else { Exit::Refused };
        Self::Current { unreachable }
    }
}

/// What the operator should know about the lookup.
#[derive(Debug, Default)]
pub(super) struct Remarks {
    pub(super) note: Option<String>,
    pub(super) warning: Option<String>,
}

/// The last successful lookup of a domain.
#[derive(Debug, PartialEq, Eq, Serialize, Deserialize)]
struct StoredLookup {
    schema: String,
    records: String,
    endpoints: Vec<String>,
}

impl StoredLookup {
    fn path(records_dir: &Path, discovery: &Discovery) -> PathBuf {
        records_dir.join("srv").join(format!("{}.json", sanitize_file_name(&discovery.record_name("client", false))))
    }

    fn read_if_valid(path: &Path) -> Option<Self> {
        let stored: Self = serde_json::from_slice(&std::fs::read(path).ok()?).ok()?;
        let has_urls = !stored.endpoints.is_empty() && stored.endpoints.iter().all(|url| parse_url(url).is_some());
        (stored.schema == SCHEMA && has_urls).then_some(stored)
    }

    /// A failure is ignored, because the command itself has its endpoints.
    fn write(&self, path: &Path) {
        if let (Some(directory), Ok(text)) = (path.parent(), serde_json::to_vec_pretty(self)) {
            let _ = create_private_dir(directory).and_then(|()| write_cache(path, &text));
        }
    }
}

/// Sets the endpoints of a cluster that has `discovery_srv`.
pub(super) async fn discover_endpoints(
    entry: &mut ClusterEntry,
    process_env: &ProcessEnv,
    timeout: Option<Span>,
    endpoint_use: EndpointUse,
) -> Result<Remarks, Failure> {
    let Some(discovery) = entry.discovery.clone() else {
        return Ok(Remarks::default());
    };
    entry.config.discovery = Some(discovery.clone());

    let resolver = process_env.resolver()?;
    let path = StoredLookup::path(&process_env.records, &discovery);
    let stored = StoredLookup::read_if_valid(&path).filter(|stored| !turns_tls_off(entry, &stored.endpoints));
    if let Some(stored) = stored.as_ref().filter(|_| endpoint_use == EndpointUse::Local) {
        apply_stored_lookup(entry, stored);
        return Ok(Remarks::default());
    }

    let lookup_timeout = match stored {
        // The members need the rest of the command's time.
        Some(_) => timeout.unwrap_or(DEFAULT_QUERY_TIMEOUT).0 / 4,
        None => timeout.map_or(DEFAULT_TIMEOUT, |span| span.0),
    };
    let error = match discover::lookup_endpoints(&discovery, resolver, lookup_timeout).await {
        Ok(found) => return apply_new_lookup(entry, &discovery, found, &path, stored.as_ref()),
        Err(error) => error,
    };

    match (stored, endpoint_use) {
        (Some(stored), _) => {
            apply_stored_lookup(entry, &stored);
            let name = &entry.config.name;
            let warning = format!("using the last known members of {name}, because the SRV lookup failed\n{error}");
            Ok(Remarks { note: None, warning: Some(warning) })
        }
        (None, EndpointUse::Current { unreachable }) => Err(lookup_error(entry, process_env, &error, unreachable)),
        (None, EndpointUse::Local) => Ok(Remarks::default()),
    }
}

fn turns_tls_off(entry: &ClusterEntry, endpoints: &[String]) -> bool {
    entry.config.tls.is_used() && !endpoints.iter().any(|url| url.starts_with("https:"))
}

fn apply_stored_lookup(entry: &mut ClusterEntry, stored: &StoredLookup) {
    let origin = Origin::Discovered(format!("last known SRV records {}", stored.records));
    entry.set_endpoints(stored.endpoints.clone(), origin);
}

fn apply_new_lookup(
    entry: &mut ClusterEntry,
    discovery: &Discovery,
    found: Discovered,
    path: &Path,
    stored: Option<&StoredLookup>,
) -> Result<Remarks, Failure> {
    let Discovered { endpoints, records, note } = found;
    if turns_tls_off(entry, &endpoints) {
        let secure = discovery.record_name("client", true);
        return Err(Failure::refused(format!("cannot use TLS: {secure} does not exist"))
            .cause(format!("TLS files are configured, so etcdops does not fall back to {records}."))
            .hint(format!("to connect without TLS: --endpoints {}", endpoints.join(","))));
    }

    let current = StoredLookup { schema: SCHEMA.to_owned(), records, endpoints };
    if stored != Some(&current) {
        current.write(path);
    }
    entry.set_endpoints(current.endpoints, Origin::Discovered(format!("SRV records {}", current.records)));
    Ok(Remarks { note, warning: None })
}

/// The hint selects the cluster by name, because `--endpoints` alone would drop its SSH and TLS settings.
fn lookup_error(entry: &ClusterEntry, process_env: &ProcessEnv, error: &LookupError, unreachable: Exit) -> Failure {
    let cluster = &entry.config;
    let policy = UrlPolicy::of(cluster);
    let members = LastKnown::read(&process_env.records, &cluster.name).map_or_default(|record| record.members);
    let mut urls: Vec<&str> = members.iter().filter_map(|member| policy.pick_client_url(&member.client_urls)).collect();
    if urls.is_empty() {
        urls.extend(cluster.hosts.iter().filter_map(|host| host.client_url.as_deref()));
    }

    let urls = if urls.is_empty() { "URL,...".to_owned() } else { urls.join(",") };
    let selector = if entry.file.is_empty() { String::new() } else { format!("--cluster {} ", cluster.name) };
    let exit = match error {
        LookupError::Failed(_) => unreachable,
        LookupError::NoRecords(_) => Exit::Refused,
    };
    Failure::new(exit, "failed to discover endpoints")
        .cause(error.to_string())
        .hint(format!("to connect without the SRV records, use: {selector}--endpoints {urls}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_valid_stored_lookup_of_the_same_records_is_read() {
        let directory = tempfile::tempdir().unwrap();
        let path = |name: &str| {
            let discovery = Discovery { domain: "example.test".to_owned(), name: Some(name.to_owned()) };
            StoredLookup::path(directory.path(), &discovery)
        };
        let lookup = |schema: &str, url: &str| StoredLookup {
            schema: schema.to_owned(),
            records: "_etcd-client-c1._tcp.example.test".to_owned(),
            endpoints: vec![url.to_owned()],
        };

        lookup(SCHEMA, "http://a:2379").write(&path("c1"));
        assert_eq!(StoredLookup::read_if_valid(&path("c1")), Some(lookup(SCHEMA, "http://a:2379")));
        assert_eq!(StoredLookup::read_if_valid(&path("c2")), None);

        for invalid in [lookup("etcdops/srv/v2", "http://a:2379"), lookup(SCHEMA, "no url")] {
            invalid.write(&path("c1"));
            assert_eq!(StoredLookup::read_if_valid(&path("c1")), None);
        }
    }
}
