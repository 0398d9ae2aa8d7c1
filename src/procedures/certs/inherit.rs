//! Computes the TLS settings and files that a host needs before it can join. Pure.

mod files;
mod names;
mod saved;
mod source;

use std::collections::BTreeMap;

use self::files::Files;
pub(super) use self::files::{Bundle, Issuance};
use self::source::Source;
use crate::base::hint::Hint;
use crate::cluster::inventory::address::parse_url;
use crate::etcd_files::host_files::{ListedFile, SavedCaKey};
use crate::host::settings::ConfigState;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::actions::etcd_configure::EtcdConfigure;
use crate::step::condition::Unmet;
use crate::step::described::Described;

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

/// Where the settings and files come from if no member responds.
#[derive(Clone, Copy)]
pub(crate) struct TlsOrigin<'a> {
    /// The host whose settings to copy.
    pub(crate) like: Option<&'a str>,
    /// The backup that the plan restores.
    pub(crate) backup: Option<&'a str>,
}

/// What a host lacks.
#[derive(Debug, Default)]
pub(crate) struct TlsSetup {
    /// Where the settings are copied from, or `None` for those of a new cluster.
    pub(super) source: Option<String>,
    pub(crate) settings: BTreeMap<String, String>,
    /// The directories and files that come from the backup.
    pub(crate) put_back: Vec<ListedFile>,
    pub(super) files: Files,
    /// The names of the CAs in the backup that the CA of the inventory replaces.
    pub(crate) replaced_cas: Vec<String>,
    pub(super) warnings: Vec<String>,
}

impl TlsSetup {
    /// The entries of the backup's host files whose keys sign the new certificates.
    pub(crate) fn list_saved_ca_keys(&self) -> impl Iterator<Item = &str> {
        self.files.certificates.values().filter_map(|issuance| Some(SavedCaKey::parse_location(&issuance.ca_key)?.1))
    }
}

/// Why a host cannot be set up.
#[derive(Debug)]
pub(crate) enum Obstacle {
    /// A restore finds neither the CA key nor a host with TLS settings, so a new CA would lock no member out.
    LostCaKey(Unmet),
    Other(Unmet),
}

impl<E: Into<Unmet>> From<E> for Obstacle {
    fn from(cause: E) -> Self {
        Self::Other(cause.into())
    }
}

/// Plans the setup of the context's host. Returns `None` if it needs nothing. A port that has TLS settings keeps them.
pub(crate) fn plan_tls_setup(
    context: &StepContext<'_>,
    origin: TlsOrigin<'_>,
    observations: &Observations,
) -> Result<Option<TlsSetup>, Obstacle> {
    let host = context.host_name();
    let config = &observations.service(host)?.config;
    if !config.exists || config.find_doubt_about_start().is_some() {
        return Ok(None);
    }

    let described = origin.backup.and_then(|backup| Described::find(observations, backup));
    let put_back = match described {
        Some(described) => saved::list_files_to_put_back(context, config, described, observations)?,
        None => Vec::new(),
    };
    let put_back: Vec<ListedFile> = put_back.into_iter().cloned().collect();

    let lacks_tls =
        |side: &Side| side.url(context).is_some_and(|url| url.starts_with("https:")) && !side.is_configured(config);
    let sides: Vec<Side> = [Side::Peer, Side::Client].into_iter().filter(lacks_tls).collect();
    let source = if sides.is_empty() { None } else { Source::find(context, origin, &sides, observations)? };
    let Some(source) = source else {
        return Ok((!put_back.is_empty()).then(|| TlsSetup { put_back, ..TlsSetup::default() }));
    };

    let (settings, mut warnings) = source.copy_settings(context, config, &sides, &put_back)?;
    let configure = EtcdConfigure { settings: settings.clone(), ..EtcdConfigure::default() };
    if let Err(reason) = configure.preview_edits(context, observations.query_host(host, op::ReadConfig)?) {
        return Err(Unmet::Failed { detail: format!("{host}: {reason}"), hint: None }.into());
    }

    let files = Files::plan(context, &source, &settings, &put_back, observations)?;
    warnings.extend(files.warnings.iter().cloned());
    let has_plain_clients = source.config.as_deref().is_some_and(advertises_plain_http);
    if sides.contains(&Side::Client) && has_plain_clients && !serves_plain_http(config) {
        warnings.push(format!("{host} serves only HTTPS. The clients that still use plain HTTP cannot connect to it."));
    }

    let replaced_cas = source.list_replaced_cas();
    Ok(Some(TlsSetup { source: source.describe(host), settings, put_back, files, replaced_cas, warnings }))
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
