//! Endpoints from DNS: the SRV records that etcdctl reads too.
//!
//! etcdctl joins the records of `_etcd-client-ssl` and `_etcd-client`. This reader uses the ssl ones if they exist. It uses the plain ones,
//! with a note, only if DNS says that the ssl ones do not exist. If a resolver fails, neither are used: a
//! broken DNS must not turn TLS off.

pub mod wire;

use std::net::SocketAddr;
use std::time::Duration;

use hickory_resolver::TokioResolver;
use hickory_resolver::config::{ConnectionConfig, NameServerConfig, ProtocolConfig, ResolverConfig};
use hickory_resolver::net::runtime::TokioRuntimeProvider;
use hickory_resolver::net::{DnsError, NetError};
use hickory_resolver::proto::op::ResponseCode;
use hickory_resolver::proto::rr::{RData, RecordType};

use super::inventory::Discovery;
use super::inventory::address::{Address, host_name};
use crate::base::duration::Span;

/// The content of the records.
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

/// Asks DNS for the endpoints of a domain, through `resolver` or else the system's resolvers, within `timeout`.
///
/// # Errors
/// Why no endpoint was found.
pub async fn endpoints(
    discovery: &Discovery,
    resolver: Option<SocketAddr>,
    timeout: Duration,
) -> Result<Discovered, LookupError> {
    let ssl = discovery.record_name("client", true);
    let plain = discovery.record_name("client", false);
    let resolver = make_resolver(resolver, timeout).map_err(LookupError::Failed)?;

    let query = async {
        let secure = lookup(&resolver, &ssl, true).await.map_err(LookupError::Failed)?;
        if !secure.is_empty() {
            return Ok(Discovered { endpoints: secure, records: ssl.clone(), note: None });
        }

        let insecure = lookup(&resolver, &plain, false).await.map_err(LookupError::Failed)?;
        if insecure.is_empty() {
            return Err(LookupError::NoRecords(format!(
                "{} has no SRV records for etcd clients: neither {ssl} nor {plain} exists; \
                 check the domain and the name (`--discovery-srv-name`)",
                discovery.domain
            )));
        }
        Ok(Discovered {
            endpoints: insecure,
            records: plain.clone(),
            note: Some(format!("{ssl} does not exist: the records of {plain} are used, without TLS")),
        })
    };

    let in_time = tokio::time::timeout(timeout, query).await;
    in_time.unwrap_or_else(|_| {
        Err(LookupError::Failed(unanswered(&ssl, &format!("no response within {}", Span(timeout)))))
    })
}

fn unanswered(records: &str, reason: &str) -> String {
    format!("cannot query DNS for {records}: {reason}")
}

/// `host:port` of each SRV record of a name; none if DNS says that there are none.
pub async fn service_records(
    records: &str,
    resolver: Option<SocketAddr>,
    timeout: Duration,
) -> Result<Vec<String>, String> {
    let resolver = make_resolver(resolver, timeout)?;
    let urls = lookup(&resolver, records, false).await?;
    Ok(urls.iter().map(|url| url.replacen("http://", "", 1)).collect())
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

/// The URLs in the SRV records of a name; none if DNS says that there are no such records.
async fn lookup(resolver: &TokioResolver, records: &str, is_https: bool) -> Result<Vec<String>, String> {
    // With the dot at the end no search domain is tried.
    let response = match resolver.lookup(format!("{records}."), RecordType::SRV).await {
        Ok(response) => response,
        Err(error) if does_not_exist(&error) => return Ok(Vec::new()),
        Err(error) => return Err(unanswered(records, &error.to_string())),
    };

    let mut found = Vec::new();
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
        host_name(host).map_err(|error| unusable(&error.message))?;
        if srv.port == 0 {
            return Err(unusable(&format!("it gives port 0 for {host}")));
        }
        let address = Address { is_https, host: host.to_owned(), port: srv.port };
        found.push((srv.priority, u16::MAX - srv.weight, address.url()));
    }

    found.sort();
    let mut urls: Vec<String> = Vec::new();
    for (_, _, url) in found {
        if !urls.contains(&url) {
            urls.push(url);
        }
    }
    Ok(urls)
}

fn does_not_exist(error: &NetError) -> bool {
    matches!(error, NetError::Dns(DnsError::NoRecordsFound(none))
        if matches!(none.response_code, ResponseCode::NXDomain | ResponseCode::NoError))
}

#[cfg(test)]
mod tests;
