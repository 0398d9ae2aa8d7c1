//! The condition `dns`.

use serde::{Deserialize, Serialize};

use crate::cluster::host::Discovery;
use crate::cluster::version::Version;
use crate::op::{self, Observations};
use crate::procedures::membership::steps::members_tell::{address, record};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// The domain's SRV records, as the hosts resolve them, list the members of the new cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dns {
    /// The hosts that resolve the records. The check passes if the list is empty.
    #[schemars(extend("x-host" = true))]
    pub seen_from: Vec<String>,
    /// The domain.
    #[serde(default)]
    pub domain: Option<String>,
    /// The name of the cluster within the domain, as in etcd's `discovery-srv-name`.
    #[serde(default)]
    pub name: Option<String>,
    /// The peer URLs of all members.
    pub peer_urls: Vec<String>,
    /// The hosts' etcd versions, where known.
    #[serde(default)]
    pub versions: Vec<Option<String>>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Dns>("dns");

impl Dns {
    fn discovery(&self) -> Discovery {
        Discovery { domain: self.domain.clone().unwrap_or_default(), name: self.name.clone() }
    }

    fn is_secure(&self) -> bool {
        self.peer_urls.iter().any(|url| url.starts_with("https:"))
    }

    fn records(&self) -> String {
        self.discovery().record_name("server", self.is_secure())
    }

    /// Why one of the versions of etcd cannot find the members through DNS.
    fn unsupported(&self) -> Option<&'static str> {
        let versions = self.versions.iter().flatten().filter_map(|text| text.parse::<Version>().ok());
        let versions: Vec<Version> = versions.collect();
        if self.name.is_some() && versions.iter().any(|version| !version.has_discovery_srv_name()) {
            return Some("etcd 3.3 does not know names of clusters within a domain");
        }
        (!self.is_secure() && versions.iter().any(|version| version.discovers_only_tls_peers()))
            .then_some("etcd 3.4 finds members through DNS only if their URLs begin with https:")
    }
}

/// The difference between the records and the members; `None`: there is none.
pub fn differing(records: &str, found: &[String], peer_urls: &[String]) -> Option<String> {
    let wanted: Vec<String> = peer_urls.iter().map(|url| address(url.trim_end_matches('/'))).collect();
    let missing: Vec<&str> = wanted.iter().filter(|one| !found.contains(one)).map(String::as_str).collect();
    let extra: Vec<&str> = found.iter().filter(|one| !wanted.contains(one)).map(String::as_str).collect();
    if !missing.is_empty() {
        return Some(format!("{records} does not name {}", missing.join(", ")));
    }
    (!extra.is_empty()).then(|| format!("{records} also names {}, which is not a member", extra.join(", ")))
}

/// The records by which members find each other, one for each.
pub fn needed(discovery: &Discovery, peer_urls: &[String]) -> Vec<String> {
    peer_urls.iter().filter_map(|url| record(discovery, "server", url)).collect()
}

/// Why one of these peer URLs cannot have a record: it has an IP address instead of a name.
pub fn impossible_record(discovery: &Discovery, peer_urls: &[String]) -> Option<String> {
    let has_address = |url: &&String| url::Url::parse(url).is_ok_and(|url| url.domain().is_none());
    peer_urls.iter().filter(has_address).find_map(|url| record(discovery, "server", url))
}

impl Condition for Dns {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        match self.domain {
            Some(_) => format!("{} names the members, as {} see it", self.records(), self.seen_from.join(", ")),
            None => "no DNS records are needed".to_owned(),
        }
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        if self.domain.is_none() {
            return Ok(self.describe(context));
        }
        if let Some(saw) = self.unsupported() {
            return refuse(saw.to_owned(), "omit --discovery-srv: the members are then listed in etcd's settings");
        }
        for (host, found) in observations.query_hosts(&self.seen_from, &op::ServiceRecords { name: self.records() }) {
            let found = found?;
            if let Some(reason) = differing(&self.records(), found, &self.peer_urls) {
                return refuse(
                    format!("{host}: {reason}"),
                    format!("the records must be: {}", needed(&self.discovery(), &self.peer_urls).join("; ")),
                );
            }
        }
        Ok(format!("it names {} members", self.peer_urls.len()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_must_name_the_members_and_no_others() {
        let urls = ["https://etcd-1.example.org:2380", "https://etcd-2.example.org:2380/"].map(str::to_owned);
        let all = ["etcd-2.example.org:2380", "etcd-1.example.org:2380"].map(str::to_owned);
        assert_eq!(differing("r", &all, &urls), None);
        assert_eq!(differing("r", &all[..1], &urls).as_deref(), Some("r does not name etcd-1.example.org:2380"));
        let extra = differing("r", &all, &urls[..1]).unwrap();
        assert!(extra.contains("also names etcd-2.example.org:2380"), "{extra}");
        let discovery = Discovery { domain: "example.org".to_owned(), name: Some("tools".to_owned()) };
        assert_eq!(
            needed(&discovery, &urls[..1]),
            ["_etcd-server-ssl-tools._tcp.example.org. SRV 0 0 2380 etcd-1.example.org."]
        );
    }
}
