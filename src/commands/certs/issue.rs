//! `certs issue`: a new key and a certificate for a client of etcd.

use std::path::PathBuf;

use super::client::issue_new;
use crate::base::clock::rfc3339;
use crate::base::duration::Span;
use crate::base::files::sanitize_file_name;
use crate::base::hint::{Hint, etcdops};
use crate::cluster::certificate::Certificate;
use crate::op::host::CaKey;
use crate::session::bastion::local_pki::{NewFiles, find_tls_files};
use crate::session::input::cert_args::{DEFAULT_VALIDITY, read_text_file, resolve_key_location};
use crate::session::{Context, Exit, Failure};

/// The limit of X.509.
const MAX_NAME_LENGTH: usize = 64;

#[derive(Clone, Debug, clap::Args)]
pub struct IssueArgs {
    /// Common name of the certificate. With authentication, it logs in as this etcd user
    #[arg(value_name = "NAME", value_parser = parse_name)]
    pub name: String,
    /// Write NAME.crt and NAME.key to DIR
    #[arg(long, value_name = "DIR", default_value = ".", value_hint = clap::ValueHint::DirPath)]
    pub dir: PathBuf,
    /// Leave the common name out, as Patroni needs it with authentication
    #[arg(long)]
    pub no_common_name: bool,
    /// Sign with this CA key, a local FILE or HOST:FILE (default: tls.ca_key, or the key that matches the CA)
    #[arg(long, value_name = "FILE", value_hint = clap::ValueHint::FilePath)]
    pub ca_key: Option<String>,
    /// Set the lifetime of the certificate
    #[arg(long, value_name = "DURATION", default_value = DEFAULT_VALIDITY)]
    pub valid_for: Span,
}

fn parse_name(name: &str) -> Result<String, String> {
    if name.is_empty() || name.chars().count() > MAX_NAME_LENGTH || name.contains(char::is_control) {
        return Err(format!("expected 1 to {MAX_NAME_LENGTH} printable characters"));
    }
    Ok(name.to_owned())
}

pub(super) async fn run(context: &Context, args: &IssueArgs) -> Result<Exit, Failure> {
    let mut settings = context.settings().await?;
    if settings.cluster.tls.ca.is_none() {
        settings.cluster.tls = find_tls_files(&settings.cluster);
    }
    let Some(ca_file) = &settings.cluster.tls.ca else {
        let message = format!("cannot issue a certificate: this machine has no CA for {}", settings.cluster.name);
        return Err(
            Failure::refused(message).hint(Hint::from(etcdops("certs enable")).or("name the CA with --cacert FILE"))
        );
    };

    let key = args.ca_key.as_deref().map(resolve_key_location).transpose()?;
    let ca = CaKey { key, certificate: Some(read_text_file(ca_file)?) };
    let common_name = if args.no_common_name { None } else { Some(args.name.as_str()) };
    let transport = context.without_password().connect(&settings).await?;
    let issued = issue_new(&settings, &transport, common_name, ca, args.valid_for).await?;
    let Some(certificate) = Certificate::first_from_pem(&issued.certificate) else {
        return Err(Failure::bug("the new certificate cannot be read"));
    };

    let stem = sanitize_file_name(&args.name);
    let cert_file = args.dir.join(format!("{stem}.crt"));
    let key_file = args.dir.join(format!("{stem}.key"));
    let mut files = NewFiles::default();
    files.add_pair(&cert_file, &key_file, issued);
    files.write()?;

    context.ui.info(&format!(
        "Issued a client certificate that expires at {}.\n\n  Certificate  {}\n  Key          {}\n  CA           {}",
        rfc3339(certificate.not_after),
        cert_file.display(),
        key_file.display(),
        ca_file.display()
    ));
    Ok(Exit::Done)
}
