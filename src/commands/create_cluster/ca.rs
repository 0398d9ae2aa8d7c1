//! The certificate authority of a new cluster, and this machine's own client certificate.

use std::path::{Path, PathBuf};

use super::CreateClusterArgs;
use crate::base::files::{write_private, write_public};
use crate::base::quote::join;
use crate::cluster::certificate::{CertificateAuthority, Terms, decode_pem, new_ca};
use crate::cluster::host::is_on_host;
use crate::session::cert_args::{read_text_file, resolve_key_location};
use crate::session::confirm::confirm_yes_no;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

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
    let (Some(ca), Some(cert), Some(key)) = (&tls.ca, &tls.cert, &tls.key) else {
        return Err(Failure::usage("the inventory does not say where this machine keeps the certificates")
            .hint("write `tls: {ca: pki/ca.crt, cert: pki/client.crt, key: pki/client.key}` under the cluster"));
    };

    let mut hosts =
        settings.cluster.hosts.iter().filter(|host| args.hosts.is_empty() || args.hosts.contains(&host.name));
    let is_https = |url: &Option<String>| url.as_ref().is_some_and(|url| url.starts_with("https:"));
    if let Some(plain) = hosts.find(|host| !is_https(&host.peer_url) || !is_https(&host.client_url)) {
        let what = format!("{} needs a `peer_url` and a `client_url` that begin with https:", plain.name);
        return Err(Failure::usage(what).hint("etcdops config show"));
    }

    let own =
        tls.ca_key.as_ref().filter(|key| !is_on_host(key)).map_or_else(|| ca.with_extension("key"), PathBuf::from);
    let ca_key = args.ca_key.as_ref().or(tls.ca_key.as_ref()).cloned().unwrap_or_else(|| own.display().to_string());
    if ca.exists() && cert.exists() {
        return Ok(ClusterCa { certificate: read_text_file(ca)?, key: resolve_key_location(&ca_key)?, written: true });
    }

    if ca.exists() || args.ca_key.is_some() {
        let missing = if ca.exists() { cert } else { ca };
        return Err(Failure::usage(format!("{} does not exist", missing.display()))
            .hint("a new CA is created only if neither `tls.ca` nor `tls.cert` of the inventory exists"));
    }

    let places: [&Path; 4] = [ca, &own, cert, key];
    if let Some(there) = places.iter().find(|path| path.exists()) {
        return Err(refuse_existing_file(there));
    }

    if args.act.is_dry_run() && args.act.plan_out.is_none() {
        context.ui.info(&format!("A new CA will be created in {}.", ca.display()));
        let made = generate(context, settings, args)?;
        return Ok(ClusterCa { certificate: made[0].1.clone(), key: own.display().to_string(), written: false });
    }
    write(context, settings, args, places).await
}

fn refuse_existing_file(file: &Path) -> Failure {
    let file = file.display().to_string();
    // `-i` protects a key that was moved aside earlier.
    let move_aside = join(["mv", "-i", &file, &format!("{file}.old")]);

    Failure::refused(format!("{file} exists already")).cause("nothing was changed").hint(format!(
        "to keep the existing CA, restore the files `tls.ca`, `tls.cert` and `tls.key` of the inventory\n\
         to create a new CA, move the file aside and try again: {move_aside}"
    ))
}

/// The CA, its key, the client certificate, its key: whether each is secret, and its content.
fn generate(context: &Context, settings: &Settings, args: &CreateClusterArgs) -> Result<[(bool, String); 4], Failure> {
    let wrong = |reason: String| Failure::new(Exit::Failed, format!("failed to create a CA: {reason}"));
    let ca = new_ca(&format!("etcd {}", settings.cluster.name), context.now()).map_err(wrong)?;
    let terms = Terms { names: &[], now: context.now(), valid_for: args.valid_for };
    let issuing = CertificateAuthority::of(ca.key.as_bytes(), &decode_pem(&ca.certificate)).map_err(wrong)?;
    let client = issuing.issue("etcdops", terms).map_err(wrong)?;
    Ok([(false, ca.certificate), (true, ca.key), (false, client.certificate), (true, client.key)])
}

/// `places`: where the files of `generate` go.
async fn write(
    context: &Context,
    settings: &Settings,
    args: &CreateClusterArgs,
    places: [&Path; 4],
) -> Result<ClusterCa, Failure> {
    let list: Vec<String> = places.iter().map(|path| path.display().to_string()).collect();
    let question = "Create a new CA on this machine?".to_owned();
    let detail = vec![
        format!("It gets the files {}.", list.join(", ")),
        "Anyone with its key can sign certificates that the cluster accepts.".to_owned(),
    ];
    confirm_yes_no(context, question, detail, args.act.yes, "nothing was changed").await?;

    let contents = generate(context, settings, args)?;
    // The CA is written last, so its presence implies that the other files exist.
    for (path, (secret, content)) in places.iter().zip(&contents).rev() {
        if let Some(dir) = path.parent() {
            let made = std::fs::create_dir_all(dir);
            made.map_err(|error| Failure::new(Exit::Refused, format!("{}: {error}", dir.display())))?;
        }
        let write_file = if *secret { write_private } else { write_public };
        let written = write_file(path, content.as_bytes());
        written.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    }

    context.ui.info(&format!("Created the CA {}.", places[0].display()));
    Ok(ClusterCa {
        certificate: contents[0].1.clone(),
        key: resolve_key_location(&places[1].display().to_string())?,
        written: true,
    })
}
