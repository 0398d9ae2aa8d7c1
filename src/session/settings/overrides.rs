//! Flags and variables that win over the inventory.

use std::path::PathBuf;

use super::{ClusterEntry, Discovery, Inputs, Origin};
use crate::base::duration::Span;
use crate::cluster::host::TlsFiles;
use crate::cluster::inventory::address::{self, AddressError};
use crate::cluster::url_policy::UrlPolicy;
use crate::session::Failure;
use crate::ui::Format;

/// Endpoints, or their source, from a flag or a variable.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum GivenEndpoints {
    Urls(Vec<String>, Origin),
    Discovery(Discovery, Origin),
}

impl GivenEndpoints {
    pub(super) fn origin(&self) -> &Origin {
        match self {
            Self::Urls(_, origin) | Self::Discovery(_, origin) => origin,
        }
    }

    pub(super) fn is_flag(&self) -> bool {
        matches!(self.origin(), Origin::Flag(_))
    }

    /// A name for a cluster that is not in the inventory.
    pub(super) fn name(&self) -> String {
        match self {
            Self::Urls(urls, _) => {
                let first = urls.first().map_or_default(String::as_str);
                address::parse_address(first, true).map_or_else(|_| "unnamed".to_owned(), |parsed| parsed.host)
            }
            Self::Discovery(discovery, _) => discovery.name.as_ref().unwrap_or(&discovery.domain).clone(),
        }
    }

    pub(super) fn apply(self, entry: &mut ClusterEntry) -> Result<(), Failure> {
        if let Some(set) = &entry.config.statefulset {
            return Err(Failure::usage(format!("cannot use {} with the StatefulSet {set}", self.origin()))
                .hint("remove it, or do not select this cluster"));
        }

        match self {
            Self::Urls(texts, origin) => {
                // An inventory can use TLS without TLS files, through the system's CAs.
                let is_https = entry.config.tls != TlsFiles::default() || UrlPolicy::of(&entry.config).expects_tls();
                let mut urls = Vec::new();
                for text in &texts {
                    let url = address::parse_address(text, is_https)
                        .map_err(|error| invalid_address_error(&origin, error))?
                        .url();
                    if !urls.contains(&url) {
                        urls.push(url);
                    }
                }
                entry.set_endpoints(urls, origin);
            }
            Self::Discovery(discovery, origin) => {
                for part in [Some(&discovery.domain), discovery.name.as_ref()].into_iter().flatten() {
                    address::check_host_name(part).map_err(|error| invalid_address_error(&origin, error))?;
                }
                entry.origins.set("discovery_srv", origin);
                entry.discovery = Some(discovery);
            }
        }
        Ok(())
    }
}

fn invalid_address_error(origin: &Origin, error: AddressError) -> Failure {
    Failure::usage(format!("invalid {origin}: {}", error.message)).maybe_hint(error.hint)
}

/// The endpoints or discovery domain from the source with the highest precedence.
pub(super) fn find_endpoints(inputs: &Inputs<'_>) -> Result<Option<GivenEndpoints>, Failure> {
    if let Some(given) = parse_endpoint_flags(inputs)? {
        return Ok(Some(given));
    }
    match parse_endpoint_variables("ETCDOPS", inputs)? {
        Some(given) => Ok(Some(given)),
        None => parse_endpoint_variables("ETCDCTL", inputs),
    }
}

pub(super) fn parse_endpoint_flags(inputs: &Inputs<'_>) -> Result<Option<GivenEndpoints>, Failure> {
    let urls = address::normalize_etcdctl_endpoints(inputs.flags.endpoints.iter().map(String::as_str));
    let urls = (!inputs.flags.endpoints.is_empty()).then_some(urls);
    let domain = inputs.flags.discovery_srv.clone();
    choose_urls_or_discovery(urls, domain, Origin::Flag("--endpoints"), Origin::Flag("--discovery-srv"), || {
        find_discovery_name(inputs)
    })
}

/// Reads `PREFIX_ENDPOINTS` or `PREFIX_DISCOVERY_SRV`.
pub(super) fn parse_endpoint_variables(prefix: &str, inputs: &Inputs<'_>) -> Result<Option<GivenEndpoints>, Failure> {
    let urls_variable = format!("{prefix}_ENDPOINTS");
    let domain_variable = format!("{prefix}_DISCOVERY_SRV");
    let split = |text: &str| address::normalize_etcdctl_endpoints(text.split(','));
    let urls = inputs.variables.get(&urls_variable).map(split);
    let domain = inputs.variables.get(&domain_variable).map(str::to_owned);

    let urls_origin = Origin::Environment(urls_variable);
    let domain_origin = Origin::Environment(domain_variable);
    choose_urls_or_discovery(urls, domain, urls_origin, domain_origin, || find_discovery_name(inputs))
}

/// One level of precedence: it may give endpoints or a discovery domain, not both.
fn choose_urls_or_discovery(
    urls: Option<Vec<String>>,
    domain: Option<String>,
    urls_origin: Origin,
    domain_origin: Origin,
    name: impl FnOnce() -> Option<(String, Origin)>,
) -> Result<Option<GivenEndpoints>, Failure> {
    match (urls, domain) {
        (None, None) => Ok(None),
        (Some(_), Some(_)) => {
            let message = format!("cannot use both {urls_origin} and {domain_origin}");
            Err(Failure::usage(message).hint("remove one of them"))
        }
        (Some(urls), None) => {
            // Report a malformed URL before it is used to select a cluster.
            for url in &urls {
                address::parse_address(url, true).map_err(|error| invalid_address_error(&urls_origin, error))?;
            }
            Ok(Some(GivenEndpoints::Urls(urls, urls_origin)))
        }
        (None, Some(domain)) => {
            let name = name().map(|(name, _)| name);
            Ok(Some(GivenEndpoints::Discovery(Discovery { domain, name }, domain_origin)))
        }
    }
}

fn find_discovery_name(inputs: &Inputs<'_>) -> Option<(String, Origin)> {
    if let Some(name) = &inputs.flags.discovery_srv_name {
        return Some((name.clone(), Origin::Flag("--discovery-srv-name")));
    }
    let (variable, name) =
        inputs.variables.find_first(&["ETCDOPS_DISCOVERY_SRV_NAME", "ETCDCTL_DISCOVERY_SRV_NAME"])?;
    Some((name.to_owned(), Origin::Environment(variable)))
}

/// `--discovery-srv-name` alone names another cluster of the domain that the inventory gives.
pub(super) fn apply_discovery_name(inputs: &Inputs<'_>, entry: &mut ClusterEntry) -> Result<(), Failure> {
    let Some((name, origin)) = find_discovery_name(inputs) else {
        return Ok(());
    };
    match &mut entry.discovery {
        Some(discovery) => {
            address::check_host_name(&name).map_err(|error| invalid_address_error(&origin, error))?;
            discovery.name = Some(name);
            Ok(())
        }
        None if matches!(origin, Origin::Flag(_)) => {
            Err(Failure::usage(format!("cannot use {origin} without a domain")).hint("add `--discovery-srv DOMAIN`"))
        }
        None => Ok(()),
    }
}

/// Applies TLS files from flags and variables to the cluster and all its hosts.
pub(super) fn apply_tls_files(inputs: &Inputs<'_>, entry: &mut ClusterEntry) -> Result<(), Failure> {
    let given = |flag: &Option<PathBuf>, name: &'static str, variables: [&str; 2]| {
        if let Some(path) = flag {
            return Some((path.clone(), Origin::Flag(name)));
        }
        let (variable, path) = inputs.variables.find_first(&variables)?;
        Some((PathBuf::from(path), Origin::Environment(variable)))
    };
    let ca = given(&inputs.flags.cacert, "--cacert", ["ETCDOPS_CACERT", "ETCDCTL_CACERT"]);
    let cert = given(&inputs.flags.cert, "--cert", ["ETCDOPS_CERT", "ETCDCTL_CERT"]);
    let key = given(&inputs.flags.key, "--key", ["ETCDOPS_KEY", "ETCDCTL_KEY"]);

    if let Some(name) = &inputs.flags.tls_server_name {
        let origin = Origin::Flag("--tls-server-name");
        address::check_server_name(name).map_err(|error| invalid_address_error(&origin, error))?;
        entry.origins.set("tls.server_name", origin);
    }

    let host_files = entry.config.hosts.iter_mut().filter_map(|host| host.tls.as_mut());
    for files in host_files.chain([&mut entry.config.tls]) {
        files.server_name = inputs.flags.tls_server_name.clone().or(files.server_name.take());
        for (slot, given) in [(&mut files.ca, &ca), (&mut files.cert, &cert), (&mut files.key, &key)] {
            if let Some((path, _)) = given {
                *slot = Some(path.clone());
            }
        }
    }

    let host_prefixes: Vec<String> = entry.config.hosts.iter().map(|host| format!("hosts.{}.", host.name)).collect();
    for (key, given) in [("tls.ca", &ca), ("tls.cert", &cert), ("tls.key", &key)] {
        if let Some((_, origin)) = given {
            entry.origins.set(key, origin.clone());
            for prefix in &host_prefixes {
                entry.origins.set(format!("{prefix}{key}"), origin.clone());
            }
        }
    }

    let files = &entry.config.tls;
    match (&files.cert, &files.key) {
        (Some(cert), None) => Err(incomplete_pair_error("client certificate", cert, "key", "--key")),
        (None, Some(key)) => Err(incomplete_pair_error("client key", key, "certificate", "--cert")),
        _ => Ok(()),
    }
}

fn incomplete_pair_error(what: &str, path: &std::path::Path, missing: &str, flag: &str) -> Failure {
    Failure::usage(format!("cannot use the {what} {} without its {missing}", path.display()))
        .hint(format!("add `{flag} FILE`"))
}

/// The private key that decrypts backups.
pub(super) fn find_identity(inputs: &Inputs<'_>) -> Option<(PathBuf, Origin)> {
    let variable = "ETCDOPS_AGE_IDENTITY";
    match &inputs.flags.identity {
        Some(path) => Some((path.clone(), Origin::Flag("--identity"))),
        None => Some((PathBuf::from(inputs.variables.get(variable)?), Origin::Environment(variable.to_owned()))),
    }
}

/// `--timeout`, or its variable.
pub(super) fn find_timeout(inputs: &Inputs<'_>) -> Result<Option<(Span, Origin)>, Failure> {
    let given = match (inputs.flags.timeout, inputs.variables.get("ETCDOPS_TIMEOUT")) {
        (Some(span), _) => Some((span, Origin::Flag("--timeout"))),
        (None, Some(text)) => {
            let span = text.parse::<Span>();
            let span = span.map_err(|error| Failure::usage(format!("invalid $ETCDOPS_TIMEOUT: {error}")))?;
            Some((span, Origin::Environment("ETCDOPS_TIMEOUT".into())))
        }
        (None, None) => None,
    };
    match given {
        Some((span, origin)) if span.0.is_zero() => Err(Failure::usage(format!("{origin} must be greater than zero"))),
        given => Ok(given),
    }
}

/// A note for each variable of etcdctl that would have an effect if etcdops read it.
///
/// Reading them would change the output format or the TLS settings of existing scripts.
pub(super) fn describe_ignored_variables(inputs: &Inputs<'_>, tls: &TlsFiles) -> Vec<String> {
    let is_set = |name: &str| inputs.variables.get(name).is_some_and(|value| value != "false");
    let wants_json = inputs.variables.get("ETCDCTL_WRITE_OUT") == Some("json") && inputs.flags.output == Format::Table;
    let variables = [
        ("ETCDCTL_INSECURE_SKIP_TLS_VERIFY", true, "Certificates are always verified."),
        ("ETCDCTL_WRITE_OUT", wants_json, "Use -o json."),
        ("ETCDCTL_CA_FILE", tls.ca.is_none(), "Use --cacert or $ETCDCTL_CACERT."),
        ("ETCDCTL_CERT_FILE", tls.cert.is_none(), "Use --cert or $ETCDCTL_CERT."),
        ("ETCDCTL_KEY_FILE", tls.key.is_none(), "Use --key or $ETCDCTL_KEY."),
    ];
    let ignored = variables.into_iter().filter(|(name, matters, _)| *matters && is_set(name));
    ignored.map(|(name, _, advice)| format!("Ignoring ${name}. {advice}")).collect()
}
