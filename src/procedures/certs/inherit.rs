//! Computes the TLS settings and files that a host needs before it can join. Pure.

mod files;
mod names;
mod source;

use std::collections::BTreeMap;

use self::files::Files;
pub(super) use self::files::{Bundle, Issuance};
use self::source::Source;
use crate::base::hint::Hint;
use crate::cluster::inventory::address::parse_url;
use crate::host::settings::ConfigState;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::actions::etcd_configure::EtcdConfigure;
use crate::step::condition::Unmet;

/// The TLS of etcd's peer port or client port.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Side {
    Peer,
    Client,
}

impl Side {
    /// The name of a TLS flag on this side.
    fn flag(self, name: &str) -> String {
        match self {
            Self::Peer => format!("peer-{name}"),
            Self::Client => name.to_owned(),
        }
    }

    fn url<'a>(self, context: &StepContext<'a>) -> Option<&'a str> {
        match self {
            Self::Peer => context.host?.peer_url.as_deref(),
            Self::Client => context.host?.client_url.as_deref(),
        }
    }

    fn is_configured(self, config: &ConfigState) -> bool {
        source::read_value(config, &self.flag("cert-file")).is_some() || source::is_on(config, &self.flag("auto-tls"))
    }
}

/// What a host lacks.
#[derive(Debug)]
pub(super) struct TlsSetup {
    /// The host whose settings are copied, or `None` for those of a new cluster.
    pub(super) source: Option<String>,
    pub(super) settings: BTreeMap<String, String>,
    pub(super) files: Files,
    pub(super) warnings: Vec<String>,
}

/// Plans the setup of the context's host. Returns `None` if it needs nothing. A port that has TLS settings keeps them.
pub(super) fn plan_tls_setup(
    context: &StepContext<'_>,
    like: Option<&str>,
    observations: &Observations,
) -> Result<Option<TlsSetup>, Unmet> {
    let host = context.host_name();
    let config = &observations.service(host)?.config;
    let lacks_tls =
        |side: &Side| side.url(context).is_some_and(|url| url.starts_with("https:")) && !side.is_configured(config);
    let sides: Vec<Side> = [Side::Peer, Side::Client].into_iter().filter(lacks_tls).collect();
    if sides.is_empty() || !config.exists || config.find_doubt_about_start().is_some() {
        return Ok(None);
    }

    let Some(source) = Source::find(context, like, &sides, observations)? else { return Ok(None) };
    let (settings, mut warnings) = source.copy_settings(context, config, &sides)?;
    let configure = EtcdConfigure { settings: settings.clone(), ..EtcdConfigure::default() };
    if let Err(reason) = configure.preview_edits(context, observations.query_host(host, op::ReadConfig)?) {
        return Err(Unmet::Failed { detail: format!("{host}: {reason}"), hint: None });
    }

    let files = Files::plan(context, &source, &settings, observations)?;
    warnings.extend(files.warnings.iter().cloned());
    if sides.contains(&Side::Client) && source.config.is_some_and(advertises_plain_http) && !serves_plain_http(config) {
        warnings.push(format!("{host} serves only HTTPS. The clients that still use plain HTTP cannot connect to it."));
    }

    Ok(Some(TlsSetup { source: source.hosts.first().map(|host| (*host).to_owned()), settings, files, warnings }))
}

/// As between `certs enable` and `certs enable --require`.
fn advertises_plain_http(config: &ConfigState) -> bool {
    has_public_plain_url(config, "advertise-client-urls")
}

fn serves_plain_http(config: &ConfigState) -> bool {
    has_public_plain_url(config, "listen-client-urls")
}

fn has_public_plain_url(config: &ConfigState, flag: &str) -> bool {
    let urls = source::read_value(config, flag).unwrap_or_default().split(',');
    urls.filter_map(parse_url).any(|address| !address.is_https && !address.is_loopback())
}

fn refusal(detail: String, hint: impl Into<Hint>) -> Unmet {
    Unmet::Failed { detail, hint: Some(hint.into()) }
}
