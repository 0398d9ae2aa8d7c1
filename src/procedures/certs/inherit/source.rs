//! Chooses the host, or the description of a host, whose TLS settings are copied, and adapts them to the new host.

use std::collections::BTreeMap;
use std::sync::Arc;

use super::saved::has_new_local_ca;
use super::{Side, TlsOrigin, refusal};
use crate::base::hint::{Hint, same_command};
use crate::base::humanize::and_list;
use crate::base::printable::escape_line;
use crate::base::sort::StableSort;
use crate::cluster::certificate::Certificate;
use crate::cluster::description::HostDescription;
use crate::etcd_files::host_files::{ListedFile, is_pem_path};
use crate::host::service::ServiceState;
use crate::host::settings::{ConfigState, Setting, SettingFrom, is_true};
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::Unmet;
use crate::step::described::{Described, Predecessor};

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

#[derive(Default)]
pub(super) struct Source<'a> {
    /// The first host supplies the settings, and any of them may have the CA key.
    pub(super) hosts: Vec<&'a str>,
    /// `None`: neither a host nor the backup has TLS settings, so they are those of a new cluster.
    pub(super) config: Option<Arc<ConfigState>>,
    pub(super) is_restore: bool,
    /// The backup of that restore, if it has a description.
    pub(super) described: Option<Described<'a>>,
    /// Set if the settings are from that description.
    pub(super) predecessor: Option<Predecessor<'a>>,
    /// The CA of the inventory replaces those that have issued the predecessor's certificates.
    pub(super) replaces_ca: bool,
}

impl<'a> Source<'a> {
    /// Returns `None` if the members use no TLS on these sides.
    pub(super) fn find(
        context: &StepContext<'a>,
        origin: TlsOrigin<'a>,
        sides: &[Side],
        observations: &'a Observations,
    ) -> Result<Option<Self>, Unmet> {
        let Some(mut source) = Self::find_host(context, origin.like, sides, observations)? else { return Ok(None) };
        source.is_restore = origin.backup.is_some();
        source.described = origin.backup.and_then(|backup| Described::find(observations, backup));

        if let Some(described) = source.described.filter(|_| source.hosts.is_empty()) {
            let predecessor = described.find_predecessor(context.host_name());
            let config = to_config(predecessor.description);
            if sides.iter().any(|side| side.is_configured(&config)) {
                source.config = Some(Arc::new(config));
                source.predecessor = Some(predecessor);
                source.replaces_ca = has_new_local_ca(context, described, observations);
            }
        }
        Ok(Some(source))
    }

    fn find_host(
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
        Ok(Some(source.unwrap_or_default()))
    }

    fn pick(services: &[(&'a str, &'a ServiceState)], sides: &[Side]) -> Option<Self> {
        let count_sides =
            |service: &ServiceState| sides.iter().filter(|side| side.is_configured(&service.config)).count();
        let mut usable = services.to_vec();
        usable.retain(|(_, service)| count_sides(service) > 0 && service.config.find_doubt_about_start().is_none());
        // A fenced host may have left before the CA was replaced.
        usable.stable_sort_by_key(|(_, service)| (std::cmp::Reverse(count_sides(service)), service.changes.fenced));

        let &(_, first) = usable.first()?;
        let hosts = usable.iter().map(|(host, _)| *host).collect();
        Some(Self { hosts, config: Some(first.config.clone()), ..Self::default() })
    }

    /// The host that has or had the settings.
    fn name(&self) -> Option<&'a str> {
        self.hosts.first().copied().or(self.predecessor.map(|predecessor| predecessor.name))
    }

    pub(super) fn describe(&self, host: &str) -> Option<String> {
        match self.predecessor.zip(self.described) {
            Some((predecessor, described)) => Some(predecessor.describe_origin(host, described.backup)),
            None => self.name().map(str::to_owned),
        }
    }

    pub(super) fn list_replaced_cas(&self) -> Vec<String> {
        let issuers = self.described.filter(|_| self.replaces_ca).map_or_default(|from| from.cluster.list_issuers());
        let issuers = issuers.iter().filter_map(|issuer| Certificate::from_der(issuer));
        issuers.map(|issuer| format!("`{}`", escape_line(&issuer.subject))).collect()
    }

    /// The settings for the context's host, whose configuration is `own`, and warnings.
    pub(super) fn copy_settings(
        &self,
        context: &StepContext<'_>,
        own: &ConfigState,
        sides: &[Side],
        put_back: &[ListedFile],
    ) -> Result<(BTreeMap<String, String>, Vec<String>), Unmet> {
        let host = context.host_name();
        let (Some(source), Some(config)) = (self.name(), self.config.as_deref()) else {
            let warning = "No host with TLS settings is reachable. Hosts that lack them get the defaults.".to_owned();
            return Ok((list_default_settings(context, sides), vec![warning]));
        };

        let mut settings = BTreeMap::new();
        for side in sides.iter().filter(|side| side.is_configured(config)) {
            copy_side(config, *side, source, host, put_back, &mut settings);
        }
        let skipped = copy_options(config, own, sides, &mut settings);
        if self.replaces_ca {
            // The lists revoke certificates of the old CA.
            settings.retain(|flag, _| !flag.ends_with("crl-file"));
        }

        let source = self.describe(host).unwrap_or_default();
        for (flag, value) in &settings {
            if let Some(fault) = self.find_fault(flag, value) {
                let hint = Hint::repair(format!("configure TLS on {host} by hand")).and_run(same_command());
                return Err(refusal(format!("{flag} on {source} is {}, which {fault}", escape_line(value)), hint));
            }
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

    /// Why the value cannot be written to another host. One from a backup may be forged.
    fn find_fault(&self, flag: &str, value: &str) -> Option<&'static str> {
        let is_path = flag.ends_with("-file");
        if is_path && (!value.starts_with('/') || value.starts_with("/run/")) {
            return Some("is relative or temporary");
        }
        self.predecessor?;

        if is_path {
            return (!is_pem_path(value)).then_some("is not the usual name of a certificate or key");
        }
        let is_plain = |letter: char| letter.is_alphanumeric() || " -_.,:*".contains(letter);
        (!value.chars().all(is_plain)).then_some("has special characters")
    }
}

/// The described settings as flags.
fn to_config(description: &HostDescription) -> ConfigState {
    let mut config = ConfigState::default();
    for (name, sourced) in description.settings.iter().flatten().filter(|(name, _)| *name != "config-file") {
        if let Some(value) = &sourced.value {
            config.settings.insert(name.clone(), Setting { value: value.clone(), from: SettingFrom::Flag });
        }
    }
    config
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

fn copy_side(
    config: &ConfigState,
    side: Side,
    source: &str,
    host: &str,
    put_back: &[ListedFile],
    settings: &mut BTreeMap<String, String>,
) {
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
        let is_new = !put_back.iter().any(|file| file.path == cert);
        if is_new && (key == cert || settings.iter().any(belongs_to_other)) {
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
