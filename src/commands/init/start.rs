//! Where `init` begins: a URL, a host, a domain, or what etcdctl uses.

use std::net::Ipv6Addr;
use std::path::PathBuf;

use super::ask::Questions;
use super::{InitArgs, Secrets};
use crate::base::hint::{Command, Hint, etcdops};
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::statefulset::ObjectKey;
use crate::cluster::url_policy::UrlPolicy;
use crate::procedures::discovery::defaults::Defaults;
use crate::procedures::discovery::draft::ClusterDraft;
use crate::procedures::discovery::{Seed, hosts};
use crate::session::settings::{GlobalOptions, LoadedInventory, resolve_with_inventory};
use crate::session::{Context, Failure};

/// Variables that lead to a cluster.
const VARIABLES: [&str; 4] =
    ["ETCDOPS_ENDPOINTS", "ETCDCTL_ENDPOINTS", "ETCDOPS_DISCOVERY_SRV", "ETCDCTL_DISCOVERY_SRV"];

/// The first draft, the secrets, and the host that was named.
pub(super) async fn begin(
    context: &Context,
    args: &InitArgs,
    defaults: &Defaults,
) -> Result<(ClusterDraft, Secrets, Option<Seed>), Failure> {
    let global = &context.global;
    let surroundings = context.process_env();
    let is_given = !global.endpoints.is_empty()
        || global.discovery_srv.is_some()
        || VARIABLES.iter().any(|name| surroundings.environment.get(name).is_some());
    let from = match &args.from {
        Some(from) => Some(from.clone()),
        None if is_given => None,
        None => Some(ask_for_address(context, args).await?),
    };
    let host = from.as_deref().and_then(as_host).map(str::to_owned);

    let resolve = async |endpoints: Vec<String>| {
        let global = GlobalOptions { endpoints, ..global.clone() };
        resolve_with_inventory(&global, &surroundings, &LoadedInventory::default()).await
    };
    let mut settings = match (&host, &from) {
        (Some(host), _) => resolve(vec![usual_url(host)]).await?,
        (None, Some(url)) => resolve(vec![url.clone()]).await?,
        (None, None) => resolve(global.endpoints.clone()).await?,
    };
    let secrets = context.load_secrets(&settings).await?;

    let mut seed = None;
    if let Some(host) = host {
        let named = inspect_named_host(context, of_args(args, defaults), &host, &secrets).await?;
        let advertised = named.service.setting("advertise-client-urls").unwrap_or_default();
        settings = resolve(endpoints_from_setting(&host, advertised, &settings.cluster)?).await?;
        seed = Some(named);
    }

    context.show_notes_and_warnings(&settings);
    Ok((draft_of(settings.cluster, args, defaults), secrets, seed))
}

/// The host, unless the argument is a URL or has a port.
fn as_host(from: &str) -> Option<&str> {
    let bare = from.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')).unwrap_or(from);
    let has_port = from.rsplit_once(':').is_some_and(|(_, port)| port.trim_end_matches('/').parse::<u16>().is_ok());
    (bare.parse::<Ipv6Addr>().is_ok() || !from.contains("://") && !has_port).then_some(bare)
}

/// This command again, for another `target`. It has neither `--yes` nor the flags in `without`.
pub(super) fn repeat(context: &Context, args: &InitArgs, target: Option<&str>, without: &[&str]) -> Command {
    let global = &context.global;
    let path = |path: Option<&PathBuf>| path.map(|path| path.display().to_string());
    let list = |values: &[String]| (!values.is_empty()).then(|| values.join(","));
    let flags = [
        ("--config", path(global.config.as_ref())),
        ("--cluster", global.cluster.clone()),
        ("--statefulset", args.statefulset.as_ref().map(ToString::to_string)),
        ("--context", args.context.clone()),
        ("--endpoints", list(&global.endpoints).filter(|_| target.is_none())),
        ("--discovery-srv", global.discovery_srv.clone()),
        ("--discovery-srv-name", global.discovery_srv_name.clone()),
        ("--ssh-config", args.ssh_config.clone()),
        ("--ssh-user", args.ssh_user.clone()),
        ("--spare", list(&args.spare)),
        ("--cacert", path(global.cacert.as_ref())),
        ("--tls-server-name", global.tls_server_name.clone()),
        ("--cert", path(global.cert.as_ref())),
        ("--key", path(global.key.as_ref())),
        ("--user", global.user.clone()),
        ("--password-file", path(global.password_file.as_ref())),
    ];

    // `--user` may include a password.
    let is_safe = |flag: &str, value: &str| flag != "--user" || !value.contains(':');
    let mut command = etcdops("init").args(target);
    for (flag, value) in flags {
        if let Some(value) = value
            && !without.contains(&flag)
            && is_safe(flag, &value)
        {
            command = command.arg(flag).arg(value);
        }
    }
    command.args(global.ask_sudo_password.then_some("-K"))
}

/// The draft of a cluster as flags and variables describe it.
pub(super) fn draft_of(cluster: ClusterConfig, args: &InitArgs, defaults: &Defaults) -> ClusterDraft {
    let absolute = |path: Option<PathBuf>| match path {
        Some(path) if ObjectKey::from_path(&path).is_none() => Some(std::path::absolute(&path).unwrap_or(path)),
        other => other,
    };
    let mut tls = cluster.tls;
    tls.ca = absolute(tls.ca);
    tls.cert = absolute(tls.cert);
    tls.key = absolute(tls.key);
    let mut auth = cluster.auth;
    auth.password_file = absolute(auth.password_file);

    let mut base = of_args(args, defaults);
    // The default password is that of another user.
    if auth.user.as_ref().is_some_and(|user| defaults.get("auth")["user"] != **user) {
        base.defaults.remove("auth");
    }
    ClusterDraft { name: cluster.name, endpoints: cluster.endpoints, discovery: cluster.discovery, tls, auth, ..base }
}

pub(super) fn of_args(args: &InitArgs, defaults: &Defaults) -> ClusterDraft {
    // In the inventory, a relative path would start at the inventory's directory.
    let absolute = |file: &String| match std::path::absolute(file) {
        Ok(path) if !file.starts_with('~') => path.display().to_string(),
        _ => file.clone(),
    };
    ClusterDraft {
        defaults: defaults.clone(),
        through_ssh: defaults.get("api") == "ssh",
        ssh_user: args.ssh_user.clone(),
        ssh_config: args.ssh_config.as_ref().map(absolute),
        ..ClusterDraft::default()
    }
}

async fn ask_for_address(context: &Context, args: &InitArgs) -> Result<String, Failure> {
    let answer = Questions::new(context, args).text("Client URL or host name of any member", None).await?;
    answer.ok_or_else(|| {
        Failure::usage("cannot find the cluster: no URL or host given").hint(
            Hint::when("with a client URL", etcdops("init").placeholder("https://HOST:2379"))
                .or(Hint::when("over SSH", etcdops("init").placeholder("HOST"))),
        )
    })
}

pub(super) fn suggest_backup() -> Hint {
    Hint::when("if all hosts are lost", etcdops("init").arg("--from-backup").placeholder("PLACE"))
}

fn usual_url(host: &str) -> String {
    Address { is_https: true, host: host.to_owned(), port: 2379 }.url()
}

/// What runs etcd on this host.
async fn inspect_named_host(
    context: &Context,
    base: ClusterDraft,
    host: &str,
    secrets: &Secrets,
) -> Result<Seed, Failure> {
    context.ui.set_status(Some(&format!("Checking {host}")));
    let draft = ClusterDraft { name: "etcd".to_owned(), endpoints: vec![usual_url(host)], ..base };
    let response = hosts::inspect_seed(&draft, secrets, host).await?;
    context.ui.set_status(None);
    let seed = response?;
    let missing = || {
        let retry = Hint::when("try another host, or a client URL", etcdops("init").placeholder("https://HOST:2379"));
        Failure::refused(format!("cannot find etcd on {host}: no systemd unit, container or static pod"))
            .hint(retry.or(suggest_backup()))
    };
    if seed.service.unit.exists { Ok(seed) } else { Err(missing()) }
}

/// The endpoints in a host's `advertise-client-urls`. `assumed` is the cluster at the host's usual `https://` URL.
fn endpoints_from_setting(host: &str, advertised: &str, assumed: &ClusterConfig) -> Result<Vec<String>, Failure> {
    let from_here = |url: &str| {
        let mut at = parse_url(url)?;
        if at.is_local() {
            at.host = host.to_owned();
        }
        Some(at.url())
    };
    let mut urls: Vec<String> = advertised.split(',').filter_map(from_here).collect();
    if urls.is_empty() {
        urls.push(usual_url(host).replacen("https:", "http:", 1));
    }
    let policy = UrlPolicy::of(assumed);
    if assumed.tls.is_used() && policy.pick_client_url(&urls).is_none() {
        return Err(Failure::refused(format!("cannot use TLS: etcd on {host} advertises no https:// client URL"))
            .cause("TLS files are given, so etcdops does not fall back to plain HTTP. Nothing was written.")
            .hint(Hint::when("to connect without TLS", etcdops("init").arg(&urls[0]))));
    }
    Ok(policy.urls_to_contact(&urls).into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_ipv6_address_is_a_host() {
        let hosts = ["etcd-1", "2001:db8::1", "[::1]", "[::1]:2379", "a:2379/", "http://a"].map(as_host);
        assert_eq!(hosts, [Some("etcd-1"), Some("2001:db8::1"), Some("::1"), None, None, None]);
        assert_eq!(usual_url("::1"), "https://[::1]:2379");
    }

    #[test]
    fn a_host_is_contacted_with_tls_if_it_offers_tls() {
        let mut assumed = ClusterConfig { endpoints: vec![usual_url("a")], ..ClusterConfig::default() };
        let both = "http://a:2378,https://127.0.0.1:2379";
        assert_eq!(endpoints_from_setting("a", both, &assumed).unwrap(), ["https://a:2379"]);
        assert_eq!(endpoints_from_setting("a", "http://a:2378", &assumed).unwrap(), ["http://a:2378"]);
        assert_eq!(endpoints_from_setting("a", "", &assumed).unwrap(), ["http://a:2379"]);
        assumed.tls.ca = Some("ca.crt".into());
        let refused = endpoints_from_setting("a", "http://a:2378", &assumed).unwrap_err();
        assert!(refused.hint_text().unwrap().ends_with("etcdops init http://a:2378"));
    }
}
