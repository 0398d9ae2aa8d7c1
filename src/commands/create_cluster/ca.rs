//! The certificate authority of a new cluster, and this machine's own client certificate.

use super::CreateClusterArgs;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::key_places::list_local_keys;
use crate::session::bastion::local_pki::{NewCa, PkiPaths};
use crate::session::input::cert_args::{read_text_file, resolve_key_location};
use crate::session::input::confirm::confirm_yes_no;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

/// The CA as the plan needs it.
pub(super) struct ClusterCa {
    /// As PEM.
    pub(super) certificate: String,
    /// The place of its private key.
    pub(super) key: String,
    /// The files exist. `false`: the plan is only shown.
    pub(super) written: bool,
}

/// Creates the CA and the client certificate if neither exists, after confirmation.
pub(super) async fn prepare(
    context: &Context,
    settings: &Settings,
    args: &CreateClusterArgs,
) -> Result<ClusterCa, Failure> {
    let tls = &settings.cluster.tls;
    let (Some(ca), Some(cert), Some(_)) = (&tls.ca, &tls.cert, &tls.key) else {
        return Err(Failure::usage("the inventory does not say where this machine keeps the certificates").hint(
            Hint::repair("write `tls: {ca: pki/ca.crt, cert: pki/client.crt, key: pki/client.key}` under the cluster"),
        ));
    };

    let mut hosts =
        settings.cluster.hosts.iter().filter(|host| args.hosts.is_empty() || args.hosts.contains(&host.name));
    let is_https = |url: &Option<String>| url.as_ref().is_some_and(|url| url.starts_with("https:"));
    if let Some(plain) = hosts.find(|host| !is_https(&host.peer_url) || !is_https(&host.client_url)) {
        let what = format!("{} needs a `peer_url` and a `client_url` that begin with https:", plain.name);
        return Err(Failure::usage(what).hint(etcdops("config show")));
    }

    let paths = PkiPaths::of(&settings.cluster);
    let own_key = paths.ca_key.display().to_string();
    if ca.exists() && cert.exists() {
        let next_to_ca = list_local_keys(tls, None);
        let ca_key = args.ca_key.as_ref().or(tls.ca_key.as_ref()).or(next_to_ca.first()).unwrap_or(&own_key);
        return Ok(ClusterCa { certificate: read_text_file(ca)?, key: resolve_key_location(ca_key)?, written: true });
    }

    if ca.exists() || args.ca_key.is_some() {
        let missing = if ca.exists() { cert } else { ca };
        return Err(Failure::usage(format!("{} does not exist", missing.display()))
            .hint("a new CA is created only if neither `tls.ca` nor `tls.cert` of the inventory exists"));
    }

    let new = NewCa::generate(context, &settings.cluster.name, &paths, args.valid_for)?;
    new.check_paths()?;
    if args.act.is_dry_run() && args.act.plan_out.is_none() {
        context.ui.info(&format!("A new CA will be created in {}.", ca.display()));
        return Ok(ClusterCa { certificate: new.certificate, key: own_key, written: false });
    }

    let list = [&paths.ca, &paths.ca_key, &paths.cert, &paths.key].map(|path| path.display().to_string());
    let question = "Create a new CA on this machine?".to_owned();
    let detail = vec![
        format!("It gets the files {}.", list.join(", ")),
        "Anyone with its key can sign certificates that the cluster accepts.".to_owned(),
    ];
    confirm_yes_no(context, question, detail, args.act.yes, "nothing was changed").await?;

    new.files.write()?;
    context.ui.info(&format!("Created the CA {}.", ca.display()));
    Ok(ClusterCa { certificate: new.certificate, key: resolve_key_location(&own_key)?, written: true })
}
