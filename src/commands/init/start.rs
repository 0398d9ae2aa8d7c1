//! Where `init` begins: a URL, a host, a domain, or what etcdctl uses.

use super::ask::Questions;
use super::draft::ClusterDraft;
use super::{InitArgs, Secrets, hosts};
use crate::cluster::host::ClusterConfig;
use crate::cluster::inventory::address::parse_url;
use crate::cluster::url_policy::UrlPolicy;
use crate::session::settings::{GlobalOptions, Loaded, resolve_in};
use crate::session::{Context, Failure};

/// Variables that lead to a cluster.
const VARIABLES: [&str; 4] =
    ["ETCDOPS_ENDPOINTS", "ETCDCTL_ENDPOINTS", "ETCDOPS_DISCOVERY_SRV", "ETCDCTL_DISCOVERY_SRV"];

/// The first draft, the secrets, and the host that was named.
pub(super) async fn begin(
    context: &Context,
    args: &InitArgs,
) -> Result<(ClusterDraft, Secrets, Option<String>), Failure> {
    let global = &context.global;
    let surroundings = context.surroundings();
    let is_given = !global.endpoints.is_empty()
        || global.discovery_srv.is_some()
        || VARIABLES.iter().any(|name| surroundings.environment.get(name).is_some());
    let from = match &args.from {
        Some(from) => Some(from.clone()),
        None if is_given => None,
        None => Some(ask_for_address(context, args).await?),
    };
    let has_port = |from: &str| from.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
    let host = from.clone().filter(|from| !from.contains("://") && !has_port(from));
    let resolve = async |endpoints: Vec<String>| {
        let global = GlobalOptions { endpoints, ..global.clone() };
        resolve_in(&global, &surroundings, &Loaded::default()).await
    };
    let mut settings = match (&host, &from) {
        (Some(host), _) => resolve(vec![usual_url(host)]).await?,
        (None, Some(url)) => resolve(vec![url.clone()]).await?,
        (None, None) => resolve(global.endpoints.clone()).await?,
    };
    let secrets = context.secrets(&settings).await?;
    if let Some(host) = &host {
        settings = resolve(endpoints_of(context, args, host, &secrets, &settings.cluster).await?).await?;
    }
    for note in &settings.notes {
        context.ui.say(note);
    }
    Ok((draft_of(settings.cluster, args), secrets, host))
}

/// The draft of a cluster as flags and variables describe it.
pub(super) fn draft_of(cluster: ClusterConfig, args: &InitArgs) -> ClusterDraft {
    let absolute = |path: Option<std::path::PathBuf>| path.map(|path| std::path::absolute(&path).unwrap_or(path));
    let mut tls = cluster.tls;
    (tls.ca, tls.cert, tls.key) = (absolute(tls.ca), absolute(tls.cert), absolute(tls.key));
    let mut auth = cluster.auth;
    auth.password_file = absolute(auth.password_file);
    ClusterDraft {
        name: cluster.name,
        endpoints: cluster.endpoints,
        discovery: cluster.discovery,
        tls,
        auth,
        ..of_args(args)
    }
}

fn of_args(args: &InitArgs) -> ClusterDraft {
    ClusterDraft { ssh_user: args.ssh_user.clone(), ssh_config: args.ssh_config.clone(), ..ClusterDraft::default() }
}

async fn ask_for_address(context: &Context, args: &InitArgs) -> Result<String, Failure> {
    let answer = Questions::new(context, args).text("Client URL or host name of any member", None).await?;
    answer.ok_or_else(|| {
        Failure::usage("cannot find the cluster: no URL or host given")
            .hint("with a client URL: etcdops init https://HOST:2379\nor over SSH: etcdops init HOST")
    })
}

fn usual_url(host: &str) -> String {
    format!("https://{host}:2379")
}

/// The client URLs that etcd on this host advertises.
async fn endpoints_of(
    context: &Context,
    args: &InitArgs,
    host: &str,
    secrets: &Secrets,
    assumed: &ClusterConfig,
) -> Result<Vec<String>, Failure> {
    context.ui.status(Some(&format!("Checking {host}")));
    let mut draft = ClusterDraft { name: "etcd".to_owned(), endpoints: vec![usual_url(host)], ..of_args(args) };
    let observed = crate::cluster::observed::Observed::default();
    let found = hosts::find(&mut draft, secrets, &observed, &[host.to_owned()]).await?;
    context.ui.status(None);
    let one = found.into_iter().next();
    let one = one.ok_or_else(|| Failure::bug("the host was not looked at"))?;
    one.ssh.map_err(Failure::from)?;
    one.no_sudo.map_or(Ok(()), |error| Err(Failure::from(error)))?;
    let service = one.service.filter(|service| service.exists);
    let missing = || {
        Failure::refused(format!("cannot find etcd on {host}: no systemd unit or static pod manifest"))
            .hint("try another host, or a client URL: etcdops init https://HOST:2379")
    };
    let service = service.ok_or_else(missing)?;
    endpoints_from_setting(host, service.setting("advertise-client-urls").unwrap_or_default(), assumed)
}

/// The endpoints in a host's `advertise-client-urls`. `assumed` is the cluster at the host's usual `https://` URL.
fn endpoints_from_setting(host: &str, advertised: &str, assumed: &ClusterConfig) -> Result<Vec<String>, Failure> {
    let from_here = |url: &str| {
        let mut at = parse_url(url)?;
        if at.is_loopback() {
            at.host = host.to_owned();
        }
        Some(at.url())
    };
    let mut urls: Vec<String> = advertised.split(',').filter_map(from_here).collect();
    if urls.is_empty() {
        urls.push(format!("http://{host}:2379"));
    }
    let policy = UrlPolicy::of(assumed);
    if assumed.tls.is_used() && policy.pick(&urls).is_none() {
        return Err(Failure::refused(format!("cannot use TLS: etcd on {host} advertises no https:// client URL"))
            .cause("TLS files are given, so etcdops does not fall back to plain HTTP. Nothing was written.")
            .hint(format!("to connect without TLS: etcdops init {}", urls[0])));
    }
    Ok(policy.to_contact(&urls).into_iter().map(str::to_owned).collect())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_host_is_contacted_with_tls_if_it_offers_tls() {
        let mut assumed = ClusterConfig { endpoints: vec![usual_url("a")], ..ClusterConfig::default() };
        let both = "http://a:2378,https://127.0.0.1:2379";
        assert_eq!(endpoints_from_setting("a", both, &assumed).unwrap(), ["https://a:2379"]);
        assert_eq!(endpoints_from_setting("a", "http://a:2378", &assumed).unwrap(), ["http://a:2378"]);
        assert_eq!(endpoints_from_setting("a", "", &assumed).unwrap(), ["http://a:2379"]);
        assumed.tls.ca = Some("ca.crt".into());
        let refused = endpoints_from_setting("a", "http://a:2378", &assumed).unwrap_err();
        assert!(refused.hint.unwrap().ends_with("etcdops init http://a:2378"));
    }
}
