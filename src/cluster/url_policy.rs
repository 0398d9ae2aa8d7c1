//! Decides which client URLs may be used, and which of them may receive a secret.
//!
//! Only the operator can choose plain HTTP, by configuring an `http://` URL. A URL that a member advertises or that DNS
//! returns is not the operator's choice.

use std::collections::BTreeSet;

use super::host::{ClusterConfig, OffSite};
use super::inventory::address::{Address, parse_url};

/// The rules for the client URLs of one cluster, or for the endpoint of one bucket.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UrlPolicy {
    /// The `http://` URLs that the operator configured, as `host:port`.
    configured_plain: BTreeSet<String>,
    /// The operator configured only `http://` URLs, so the other members are expected to use plain HTTP too.
    is_all_plain: bool,
    /// At least one configured or discovered URL uses TLS.
    expects_tls: bool,
    user: Option<String>,
}

impl UrlPolicy {
    pub fn of(cluster: &ClusterConfig) -> Self {
        let host_urls = cluster.hosts.iter().filter_map(|host| host.client_url.as_ref());
        let urls = cluster.endpoints.iter().chain(host_urls);
        let expects_tls = urls.clone().filter_map(|url| parse_url(url)).any(|address| address.is_https);

        let is_discovered = |url: &&String| cluster.discovery.is_some() && cluster.endpoints.contains(url);
        let configured = urls.filter(|url| !is_discovered(url)).filter_map(|url| parse_url(url));
        let configured_plain: BTreeSet<String> =
            configured.filter(|address| !address.is_https).map(|address| normalize_host_and_port(&address)).collect();

        Self {
            is_all_plain: cluster.discovery.is_none() && !expects_tls && !configured_plain.is_empty(),
            configured_plain,
            expects_tls,
            user: cluster.auth.user.clone(),
        }
    }

    /// The policy of a bucket. Its endpoint may come from the AWS settings, which cannot turn TLS off if the inventory names a CA.
    pub fn of_bucket(target: &OffSite) -> Self {
        let endpoint = target.endpoint.as_deref().and_then(parse_url);
        let expects_tls = endpoint.map_or(target.ca.is_some(), |address| address.is_https);
        Self { configured_plain: BTreeSet::new(), is_all_plain: !expects_tls, expects_tls, user: None }
    }

    /// Whether any configured URL uses TLS.
    pub fn expects_tls(&self) -> bool {
        self.expects_tls
    }

    /// Whether a password or a token may be sent to this URL.
    pub fn allows_secret(&self, url: &str) -> bool {
        parse_url(url).is_some_and(|address| {
            address.is_https || self.is_all_plain || self.configured_plain.contains(&normalize_host_and_port(&address))
        })
    }

    /// The `--user` of a suggested `etcdctl` command for this URL. etcdctl sends the password wherever it is told to.
    pub fn user_for(&self, url: &str) -> Option<&str> {
        self.user.as_deref().filter(|_| self.allows_secret(url))
    }

    /// Whether this URL may be stored in an inventory or a plan, or suggested to the operator.
    ///
    /// A stored URL counts as configured later, so it must neither turn TLS off nor become a new recipient of the password.
    pub fn accepts(&self, url: &str) -> bool {
        self.allows_secret(url) || !self.expects_tls && self.user.is_none()
    }

    /// Picks the best of a member's advertised client URLs that the policy accepts.
    ///
    /// The order of the list means nothing: etcd sorts it, which puts `http://` before `https://`.
    pub fn pick_client_url<'u, S: AsRef<str> + ?Sized + 'u>(
        &self,
        urls: impl IntoIterator<Item = &'u S>,
    ) -> Option<&'u str> {
        let accepted = urls.into_iter().map(|url| url.as_ref().trim()).filter(|url| self.accepts(url));
        let ranked = accepted.filter_map(|url| {
            let address = parse_url(url)?;
            let has_other_scheme = address.is_https != self.expects_tls;
            let rank = (has_other_scheme, address.is_loopback());
            Some((rank, url))
        });
        ranked.min_by_key(|(rank, _)| *rank).map(|(_, url)| url)
    }

    /// The URLs at which to contact one member: the accepted ones, or all of them if none is accepted.
    ///
    /// A member that offers TLS is never contacted without it, even if its TLS port is down. A member that offers only
    /// plain HTTP is contacted there, and [`Guarded`] withholds the password.
    pub fn urls_to_contact<'u, S: AsRef<str> + ?Sized + 'u>(
        &self,
        urls: impl IntoIterator<Item = &'u S>,
    ) -> Vec<&'u str> {
        let (accepted, others): (Vec<&str>, Vec<&str>) =
            urls.into_iter().map(AsRef::as_ref).partition(|url| self.accepts(url));
        if accepted.is_empty() { others } else { accepted }
    }
}

/// `host:port`, without the dot that ends an absolute DNS name.
fn normalize_host_and_port(address: &Address) -> String {
    Address { host: address.host.trim_end_matches('.').to_owned(), ..*address }.host_and_port()
}

/// A secret that can be read only for a URL that is allowed to receive it.
#[derive(Clone, Debug)]
pub struct Guarded<T> {
    secret: T,
    policy: UrlPolicy,
}

impl<T> Guarded<T> {
    pub fn new(secret: T, policy: UrlPolicy) -> Self {
        Self { secret, policy }
    }

    /// The secret, if it may be sent to this URL.
    pub fn for_url(&self, url: &str) -> Option<&T> {
        self.policy.allows_secret(url).then_some(&self.secret)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::{Discovery, Host};

    fn cluster(endpoints: &[&str]) -> ClusterConfig {
        ClusterConfig { endpoints: endpoints.iter().map(ToString::to_string).collect(), ..ClusterConfig::default() }
    }

    fn policy(endpoints: &[&str]) -> UrlPolicy {
        UrlPolicy::of(&cluster(endpoints))
    }

    fn discovered(endpoint: &str) -> ClusterConfig {
        ClusterConfig {
            hosts: vec![Host { client_url: Some(endpoint.to_owned()), ..Host::named("a") }],
            discovery: Some(Discovery { domain: "example.org".to_owned(), name: None }),
            ..cluster(&[endpoint])
        }
    }

    #[test]
    fn a_secret_is_released_without_tls_only_to_configured_urls() {
        let released = |endpoints: &[&str], url| Guarded::new((), policy(endpoints)).for_url(url).is_some();
        assert!(released(&["https://a:2379"], "https://b:2379"));
        assert!(!released(&["https://a:2379"], "http://a:2379"));
        let mixed = ["https://a:2379", "http://b:2379"];
        assert!(released(&mixed, "http://b:2379") && released(&mixed, "http://b.:2379/"));
        assert!(!released(&mixed, "http://a:2378") && !released(&mixed, "http://b:2378"));
        assert!(released(&["http://a:2379"], "http://b:2379"), "another member of a cluster without TLS");
        assert!(!released(&[], "http://a:2379") && !released(&["http://a:2379"], "not a URL"));
    }

    #[test]
    fn urls_from_dns_get_no_secret_without_tls() {
        let mut found = discovered("http://a:2379");
        assert!(!UrlPolicy::of(&found).allows_secret("http://a:2379"));
        found.hosts[0].client_url = Some("http://a:12379".to_owned());
        assert!(UrlPolicy::of(&found).allows_secret("http://a:12379"));
    }

    #[test]
    fn the_picked_url_has_the_configured_scheme() {
        let advertised = ["http://b:2378", "https://127.0.0.1:2379", "https://b:2379"];
        assert_eq!(policy(&["https://a:2379"]).pick_client_url(advertised), Some("https://b:2379"));
        assert_eq!(policy(&["https://a:2379", "http://b:2378"]).pick_client_url(advertised), Some("https://b:2379"));
        assert_eq!(policy(&["http://a:2378"]).pick_client_url(advertised), Some("http://b:2378"));
        assert_eq!(policy(&["http://a:2378"]).pick_client_url(["https://b:2379"]), Some("https://b:2379"));
        assert_eq!(policy(&["https://a:2379"]).pick_client_url(["http://b:2378"]), None);
    }

    #[test]
    fn a_picked_url_never_becomes_a_new_recipient_of_the_password() {
        let mut found = discovered("http://a:2379");
        assert_eq!(UrlPolicy::of(&found).pick_client_url(["http://b:2379"]), Some("http://b:2379"));
        found.auth.user = Some("root".to_owned());
        assert_eq!(UrlPolicy::of(&found).pick_client_url(["http://b:2379"]), None);
    }

    #[test]
    fn a_member_that_offers_tls_is_contacted_only_with_tls() {
        let secure = policy(&["https://a:2379"]);
        assert_eq!(secure.urls_to_contact(["http://b:2378", "https://b:2379"]), ["https://b:2379"]);
        assert_eq!(secure.urls_to_contact(["http://b:2378"]), ["http://b:2378"]);
    }

    #[test]
    fn a_suggested_command_logs_in_only_where_etcdops_would() {
        let mut secure = cluster(&["https://a:2379"]);
        secure.auth.user = Some("root".to_owned());
        let policy = UrlPolicy::of(&secure);
        assert_eq!((policy.user_for("https://b:2379"), policy.user_for("http://b:2378")), (Some("root"), None));
    }
}
