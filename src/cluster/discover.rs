//! Endpoints from DNS: the SRV records that etcdctl reads too.
//!
//! etcdctl joins the records of `_etcd-client-ssl` and `_etcd-client`. etcdops uses the SSL records if they exist. It
//! uses the plain records, with a note, only if DNS says that there are no SSL records. If a resolver fails, neither
//! are used, because a broken DNS must not turn TLS off.

pub mod wire;

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ProtocolConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{RData, RecordType};

use super::inventory::Discovery;
use super::inventory::address::{Address, check_host_name};
use crate::base::duration::Span;

/// The endpoints that were found in DNS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Discovered {
    /// URLs, best priority first.
    pub endpoints: Vec<String>,
    /// The name of the records used.
    pub records: String,
    /// Notes for the operator.
    pub note: Option<String>,
}

/// Why DNS has given no endpoints.
#[derive(Debug, thiserror::Error)]
pub enum LookupError {
    /// DNS has not responded, or its response is unusable.
    #[error("{0}")]
    Failed(String),
    /// DNS says that the records do not exist.
    #[error("{0}")]
    NoRecords(String),
}

/// Looks up the endpoints of a domain. Without `resolver`, the resolvers of the system are used.
pub async fn lookup_endpoints(
    discovery: &Discovery,
    resolver: Option<SocketAddr>,
    timeout: Duration,
) -> Result<Discovered, LookupError> {
    let ssl = discovery.record_name("client", true);
    let plain = discovery.record_name("client", false);
    let resolver = make_resolver(resolver, timeout).map_err(LookupError::Failed)?;

    let query = async {
        let secure = lookup_srv(&resolver, &ssl).await.map_err(LookupError::Failed)?;
        if !secure.is_empty() {
            let endpoints = secure.into_iter().map(|address| Address { is_https: true, ..address }.url()).collect();
            return Ok(Discovered { endpoints, records: ssl.clone(), note: None });
        }

        let insecure = lookup_srv(&resolver, &plain).await.map_err(LookupError::Failed)?;
        if insecure.is_empty() {
            return Err(LookupError::NoRecords(format!(
                "{} has no SRV records for etcd clients: neither {ssl} nor {plain} exists; \
                 check the domain and the name (`--discovery-srv-name`)",
                discovery.domain
            )));
        }
        Ok(Discovered {
            endpoints: insecure.iter().map(Address::url).collect(),
            records: plain.clone(),
            note: Some(format!("{ssl} does not exist: the records of {plain} are used, without TLS")),
        })
    };

    tokio::time::timeout(timeout, query).await.unwrap_or_else(|_| {
        Err(LookupError::Failed(describe_failed_query(&ssl, &format!("no response within {}", Span(timeout)))))
    })
}

fn describe_failed_query(records: &str, reason: &str) -> String {
    format!("cannot query DNS for {records}: {reason}")
}

/// The `host:port` of each SRV record with this name. Missing records are not an error.
pub async fn lookup_srv_targets(
    records: &str,
    resolver: Option<SocketAddr>,
    timeout: Duration,
) -> Result<Vec<String>, String> {
    let resolver = make_resolver(resolver, timeout)?;
    let addresses = lookup_srv(&resolver, records).await?;
    Ok(addresses.iter().map(Address::host_and_port).collect())
}

fn make_resolver(address: Option<SocketAddr>, timeout: Duration) -> Result<TokioResolver, String> {
    let failed = |error: NetError| format!("cannot set up the resolver: {error}");
    let mut builder = match address {
        None => TokioResolver::builder_tokio().map_err(failed)?,
        Some(address) => {
            let connection = |protocol| {
                let mut connection = ConnectionConfig::new(protocol);
                connection.port = address.port();
                connection
            };
            let connections = vec![connection(ProtocolConfig::Udp), connection(ProtocolConfig::Tcp)];
            let server = NameServerConfig::new(address.ip(), true, connections);
            let config = ResolverConfig::from_parts(None, Vec::new(), vec![server]);
            TokioResolver::builder_with_config(config, TokioRuntimeProvider::default())
        }
    };

    let options = builder.options_mut();
    options.attempts = 2;
    options.timeout = (timeout / 3).min(options.timeout);
    builder.build().map_err(failed)
}

/// The targets of the SRV records, as plain HTTP addresses, best first. Missing records are not an error.
async fn lookup_srv(resolver: &TokioResolver, records: &str) -> Result<Vec<Address>, String> {
    // The trailing dot keeps the resolver from trying search domains.
    let response = match resolver.lookup(format!("{records}."), RecordType::SRV).await {
        Ok(response) => response,
        Err(error) if is_missing_record(&error) => return Ok(Vec::new()),
        Err(error) => return Err(describe_failed_query(records, &error.to_string())),
    };

    let mut ranked = BTreeMap::new();
    for record in response.answers() {
        let RData::SRV(srv) = &record.data else {
            continue;
        };
        let host = srv.target.to_ascii();
        let host = host.trim_end_matches('.');
        if host.is_empty() {
            // A lone dot means that the service does not exist (RFC 2782).
            continue;
        }

        let unusable = |reason: &str| format!("the SRV record {records} is unusable: {reason}");
        check_host_name(host).map_err(|error| unusable(&error.message))?;
        if srv.port == 0 {
            return Err(unusable(&format!("it gives port 0 for {host}")));
        }
        let address = Address { is_https: false, host: host.to_owned(), port: srv.port };
        ranked.insert((srv.priority, Reverse(srv.weight), address.host_and_port()), address);
    }

    let mut addresses = Vec::new();
    for address in ranked.into_values() {
        if !addresses.contains(&address) {
            addresses.push(address);
        }
    }
    Ok(addresses)
}

fn is_missing_record(error: &NetError) -> bool {
    matches!(error, NetError::Dns(DnsError::NoRecordsFound(none))
        if matches!(none.response_code, ResponseCode::NXDomain | ResponseCode::NoError))
}

#[cfg(test)]
mod tests;
