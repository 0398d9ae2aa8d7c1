//! Chooses the host whose TLS settings are copied, and adapts them to the new host.

use std::collections::BTreeMap;

use super::{Side, refusal};
use crate::base::hint::{Hint, same_command};
use crate::base::humanize::and_list;
use crate::base::sort::StableSort;
use crate::host::service::ServiceState;
use crate::host::settings::{ConfigState, is_true};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::Unmet;

/// The flags for a certificate and its private key. Like the next two lists, they exist on both sides.
pub(super) const KEY_PAIRS: [(&str, &str); 2] = [("cert-file", "key-file"), ("client-cert-file", "client-key-file")];
pub(super) const CA_FILES: [&str; 2] = ["trusted-ca-file", "ca-file"];
const SWITCHES: [&str; 2] = ["auto-tls", "client-cert-auth"];

/// The other TLS flags. etcd's configuration file lacks them, or has them in another form.
const PEER_OPTIONS: [&str; 5] = [
    "peer-crl-file",
    "peer-cert-allowed-cn",
    "peer-cert-allowed-hostname",
    "peer-skip-client-san-verification",
    "experimental-peer-skip-client-san-verification",
];
const CLIENT_OPTIONS: [&str; 2] = ["client-crl-file", "client-cert-allowed-hostname"];
const COMMON_OPTIONS: [&str; 4] = ["cipher-suites", "tls-min-version", "tls-max-version", "self-signed-cert-validity"];

pub(super) struct Source<'a> {
    /// The first host supplies the settings, and any of them may have the CA key.
    pub(super) hosts: Vec<&'a str>,
    /// `None`: no host with TLS settings is left, so the settings are those of a new cluster.
    pub(super) config: Option<&'a ConfigState>,
}

impl<'a> Source<'a> {
    /// Returns `None` if the members use no TLS on these sides.
    pub(super) fn find(
        context: &StepContext<'a>,
        like: Option<&'a str>,
        sides: &[Side],
        observations: &'a Observations,
    ) -> Result<Option<Self>, Unmet> {
        let is_other =
            |host: &&str| *host != context.host_name() && !context.dead_hosts.iter().any(|dead| dead == host);
        let rows = observations.cluster()?.members.iter().filter(|row| row.member.is_some() && row.version.is_some());
        // A host that is listed twice would make its own names look shared.
        let members = rows.filter_map(|row| row.host.as_deref()).filter(|host| Some(*host) != like);
        let members = like.into_iter().chain(members).filter(is_other);
        let members = inspect_hosts(members, observations)?;
        if let Some(source) = Self::pick(&members, sides) {
            return Ok(Some(source));
        }

        if let Some((host, doubt)) =
            members.iter().find_map(|(host, service)| Some((host, service.config.find_doubt_about_start()?)))
        {
            let hint =
                Hint::repair(format!("configure TLS on {} by hand", context.host_name())).and_run(same_command());
            return Err(refusal(format!("cannot read the TLS settings of {host}: {doubt}"), hint));
        }
        if members.iter().any(|(host, _)| Some(*host) != like) {
            return Ok(None);
        }

        // Only now, because unreachable hosts delay the plan.
        let others = context.cluster.hosts.iter().map(|host| host.name.as_str()).filter(is_other);
        let source = Self::pick(&inspect_hosts(others, observations)?, sides);
        Ok(Some(source.unwrap_or(Self { hosts: Vec::new(), config: None })))
    }

    fn pick(services: &[(&'a str, &'a ServiceState)], sides: &[Side]) -> Option<Self> {
        let count_sides =
            |service: &ServiceState| sides.iter().filter(|side| side.is_configured(&service.config)).count();
        let mut usable = services.to_vec();
        usable.retain(|(_, service)| count_sides(service) > 0 && service.config.find_doubt_about_start().is_none());
        // A fenced host may have left before the CA was replaced.
        usable.stable_sort_by_key(|(_, service)| (std::cmp::Reverse(count_sides(service)), service.changes.fenced));

        let &(_, first) = usable.first()?;
        Some(Self { hosts: usable.iter().map(|(host, _)| *host).collect(), config: Some(&first.config) })
    }

    /// The settings for the context's host, whose configuration is `own`, and warnings.
    pub(super) fn copy_settings(
        &self,
        context: &StepContext<'_>,
        own: &ConfigState,
        sides: &[Side],
    ) -> Result<(BTreeMap<String, String>, Vec<String>), Unmet> {
        let host = context.host_name();
        let (Some(source), Some(config)) = (self.hosts.first(), self.config) else {
            let warning = "No host with TLS settings is reachable. Hosts that lack them get the defaults.".to_owned();
            return Ok((list_default_settings(context, sides), vec![warning]));
        };

        let mut settings = BTreeMap::new();
        for side in sides.iter().filter(|side| side.is_configured(config)) {
            copy_side(config, *side, source, host, &mut settings);
        }
        let skipped = copy_options(config, own, sides, &mut settings);

        let is_lasting = |path: &str| path.starts_with('/') && !path.starts_with("/run/");
        if let Some((flag, path)) = settings.iter().find(|(flag, path)| flag.ends_with("-file") && !is_lasting(path)) {
            let hint = Hint::repair(format!("configure TLS on {host} by hand")).and_run(same_command());
            return Err(refusal(format!("{flag} on {source} is {path}, which is relative or temporary"), hint));
        }

        let mut warnings = Vec::new();
        if !skipped.is_empty() {
            let skipped = and_list(&skipped);
            warnings.push(format!(
                "etcdops cannot copy {skipped} from {source} to {host}. Edit its configuration by hand."
            ));
        }
        Ok((settings, warnings))
    }
}

/// The services of the reachable hosts. Fails until all were queried, so that the caller requests nothing else.
fn inspect_hosts<'a>(
    hosts: impl Iterator<Item = &'a str>,
    observations: &'a Observations,
) -> Result<Vec<(&'a str, &'a ServiceState)>, Unmet> {
    let services = observations.try_evaluate(|_| observations.query_hosts(hosts, &op::InspectService));
    let services = services.ok_or_else(|| Unmet::Unknown("the other hosts are not inspected yet".to_owned()))?;
    Ok(services.into_iter().filter_map(|(host, service)| Some((host, service.ok()?))).collect())
}

pub(super) fn read_value<'a>(config: &'a ConfigState, flag: &str) -> Option<&'a str> {
    config.setting_for(flag).map(|setting| setting.value.as_str()).filter(|value| !value.is_empty())
}

pub(super) fn is_on(config: &ConfigState, flag: &str) -> bool {
    config.setting_for(flag).is_some_and(|setting| is_true(&setting.value, &setting.from))
}

fn copy_side(config: &ConfigState, side: Side, source: &str, host: &str, settings: &mut BTreeMap<String, String>) {
    for flag in SWITCHES.map(|name| side.flag(name)) {
        if is_on(config, &flag) {
            settings.insert(flag, "true".to_owned());
        }
    }
    for flag in CA_FILES.map(|name| side.flag(name)) {
        if let Some(path) = read_value(config, &flag) {
            settings.insert(flag, path.to_owned());
        }
    }

    for (cert_flag, key_flag) in KEY_PAIRS.map(|(cert, key)| (side.flag(cert), side.flag(key))) {
        let (Some(cert), Some(key)) = (read_value(config, &cert_flag), read_value(config, &key_flag)) else { continue };
        let cert = rename_for_host(cert, source, host);
        let mut key = rename_for_host(key, source, host);

        // Each new certificate has its own key, in a separate file.
        let belongs_to_other = |(flag, path): (&String, &String)| {
            *path == key && settings.get(&flag.replace("key-file", "cert-file")) != Some(&cert)
        };
        if key == cert || settings.iter().any(belongs_to_other) {
            key = format!("{cert}.key");
        }
        settings.extend([(cert_flag, cert), (key_flag, key)]);
    }
}

/// Copies the options that the new host does not set. Returns the names of those that cannot be copied.
fn copy_options(
    config: &ConfigState,
    own: &ConfigState,
    sides: &[Side],
    settings: &mut BTreeMap<String, String>,
) -> Vec<String> {
    let of_sides = sides.iter().flat_map(|side| match side {
        Side::Peer => PEER_OPTIONS.as_slice(),
        Side::Client => CLIENT_OPTIONS.as_slice(),
    });
    let mut skipped = Vec::new();
    for flag in of_sides.chain(&COMMON_OPTIONS).filter(|flag| own.setting_for(flag).is_none()) {
        let Some(value) = read_value(config, flag) else { continue };
        if config.uses_config_file() || own.uses_config_file() {
            skipped.push((*flag).to_owned());
        } else {
            settings.insert((*flag).to_owned(), value.to_owned());
        }
    }

    let is_unknown = |key: &&String| key.contains("transport-security.") && config.flag_for(key).is_none();
    skipped.extend(config.settings.keys().filter(is_unknown).cloned());
    skipped
}

/// Replaces the host name in a file name such as `member-etcd-1.pem`.
fn rename_for_host(path: &str, source: &str, host: &str) -> String {
    let Some((directory, file)) = path.rsplit_once('/') else { return path.to_owned() };
    match file.split_once(source) {
        Some((before, after))
            if !before.ends_with(char::is_alphanumeric) && !after.starts_with(char::is_alphanumeric) =>
        {
            format!("{directory}/{before}{host}{after}")
        }
        _ => path.to_owned(),
    }
}

/// The settings of `create-cluster --tls`. Clients need a certificate only if this machine has one.
fn list_default_settings(context: &StepContext<'_>, sides: &[Side]) -> BTreeMap<String, String> {
    let mut settings = BTreeMap::new();
    for side in sides {
        let mut values =
            vec![("cert-file", op::MakeCertificates::CERTIFICATE), ("key-file", op::MakeCertificates::KEY)];
        if *side == Side::Peer || context.cluster.tls.cert.is_some() {
            values.extend([("trusted-ca-file", op::MakeCertificates::CA), ("client-cert-auth", "true")]);
        }
        settings.extend(values.into_iter().map(|(name, value)| (side.flag(name), value.to_owned())));
    }
    settings
}
