//! `recover --new-ca`: replaces a CA whose key is lost, when no host has certificates any more.

use std::path::Path;

use super::known_backups::KnownBackups;
use super::{RecoverArgs, Restorer};
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::base::join::join_all;
use crate::cluster::description::ClusterDescription;
use crate::cluster::host::{ClusterConfig, TlsFiles, is_host_location};
use crate::op;
use crate::op::host::CertificatesState;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::procedures::recovery::method::{Flag, Method};
use crate::session::bastion::client_files::find_client_name;
use crate::session::bastion::dirs;
use crate::session::bastion::local_pki::{CLIENT_VALIDITY, NewCa, PkiPaths};
use crate::session::input::act_options::ActOptions;
use crate::session::input::confirm::confirm_yes_no;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};
use crate::transport::query_host;
use crate::ui::can_prompt;

const UNCHANGED: &str = "no host was changed";

/// The CA that this command has created.
pub(super) struct CreatedCa {
    key: String,
}

impl CreatedCa {
    /// The key of a dry run is in no directory that is searched, and `tls.ca_key` may name a lost host.
    pub(super) fn apply(&self, settings: &mut Settings) {
        settings.cluster.tls.ca_key = Some(self.key.clone());
    }
}

/// Whether the method restores a backup, or may choose to.
pub(super) fn may_restore_backup(method: &Method) -> bool {
    *method == Method::Guided || method.accepts(Flag::NewCa)
}

/// Whether a new CA is all that the refused plan needs.
pub(super) fn is_needed(failure: &Failure) -> bool {
    failure.exit == Exit::Refused && failure.findings.lacks_only_ca_key
}

/// Whether the menu can still recommend a refused option, because a question about a new CA follows its choice.
pub(super) fn will_be_offered(restorer: &Restorer<'_>, refusal: &Failure) -> bool {
    is_needed(refusal) && can_ask(restorer.context, restorer.options)
}

/// `--yes` never agrees to a new CA, because every client depends on the old one.
fn can_ask(context: &Context, options: &ActOptions) -> bool {
    !options.yes && !context.ui.is_trial() && can_prompt()
}

/// For a plan that was refused because the CA key is lost.
pub(super) async fn replace_lost_key(
    context: &Context,
    settings: &Settings,
    args: &RecoverArgs,
    refusal: Failure,
) -> Result<CreatedCa, Failure> {
    let repair = Hint::repair("put the CA key on this machine, and name it in `tls.ca_key` of the inventory");
    if let Err(obstacle) = check_preconditions(context, settings, args, repair).await {
        return Err(if args.new_ca { obstacle } else { refusal });
    }

    obtain_confirmation(context, settings, args, refusal).await?;
    create(context, &settings.cluster, args, None)
}

/// For a machine that lacks these TLS files, and has no CA key with which it could issue them.
pub(super) async fn replace_missing_files(
    context: &Context,
    settings: &Settings,
    args: &RecoverArgs,
    missing: &[&Path],
    description: Option<&ClusterDescription>,
) -> Result<CreatedCa, Failure> {
    let paths: Vec<String> = missing.iter().map(|path| path.display().to_string()).collect();
    let files = and_list(&paths);
    let repair = Hint::repair(format!("put back {files}"));
    check_preconditions(context, settings, args, repair).await?;

    let refusal = Failure::refused(format!("cannot connect to {}: this machine lacks {files}", settings.cluster.name));
    obtain_confirmation(context, settings, args, refusal).await?;
    create(context, &settings.cluster, args, description)
}

/// A new CA would lock this machine out of every host that still has certificates. `repair` keeps the old CA.
async fn check_preconditions(
    context: &Context,
    settings: &Settings,
    args: &RecoverArgs,
    repair: Hint,
) -> Result<(), Failure> {
    let cluster = &settings.cluster;
    let refuse = |reason: String| Failure::refused(format!("cannot replace the CA of {}: {reason}", cluster.name));
    if cluster.tls.ca.is_none() {
        return Err(refuse("the inventory has no `tls.ca`".to_owned())
            .cause(UNCHANGED)
            .hint(Hint::repair("set `tls.ca` in the inventory to the path for the new CA certificate")));
    }

    let for_ssh = Settings { cluster: remove_tls_files(cluster), ..settings.clone() };
    let transport = context.without_password().connect(&for_ssh).await?;
    let alive = cluster.hosts.iter().filter(|host| !args.act.dead.contains(&host.name));
    let hosts: Vec<&str> = alive.map(|host| host.name.as_str()).collect();
    let queries = hosts.iter().map(|host| query_host(host, op::Certificates, &transport, HOST_QUERY_TIMEOUT));
    let responses = Box::pin(join_all(queries)).await;

    let mut with_certificates = Vec::new();
    let mut uninspected = None;
    for (host, response) in hosts.iter().zip(responses) {
        match response {
            Ok(state) if has_certificates(&state) => with_certificates.push(*host),
            Ok(_) => {}
            Err(error) => uninspected = Some((*host, error)),
        }
    }

    if !with_certificates.is_empty() {
        return Err(refuse(format!("etcd on {} still has certificates", and_list(&with_certificates)))
            .cause("A new CA would lock this machine out.")
            .cause(UNCHANGED)
            .hint(repair));
    }
    if let Some((host, error)) = uninspected {
        let declare_dead = args.to_restore_command().args(["--dead", host]);
        return Err(refuse(format!("failed to inspect {host}"))
            .cause(error.message)
            .cause(UNCHANGED)
            .hint(repair.or(Hint::when(format!("if {host} is permanently lost"), declare_dead))));
    }
    Ok(())
}

/// The cluster as SSH alone needs it.
fn remove_tls_files(cluster: &ClusterConfig) -> ClusterConfig {
    let mut plain = ClusterConfig { tls: TlsFiles::default(), ..cluster.clone() };
    for host in &mut plain.hosts {
        host.tls = None;
    }
    plain
}

/// The certificates of auto-TLS depend on no CA.
fn has_certificates(state: &CertificatesState) -> bool {
    state.files.iter().any(|file| file.fault.is_none() && !file.setting.ends_with("auto-tls"))
}

/// Without the flag and without a terminal, `refusal` becomes the error.
async fn obtain_confirmation(
    context: &Context,
    settings: &Settings,
    args: &RecoverArgs,
    refusal: Failure,
) -> Result<(), Failure> {
    if args.new_ca {
        return Ok(());
    }

    let cluster = &settings.cluster;
    let create = Hint::when("to create a new CA", args.to_restore_command().arg(Flag::NewCa.name()));
    if let Some(backup) = Box::pin(find_backup_with_ca_key(context, settings)).await? {
        let extract = etcdops("backups extract").arg(&backup).arg("--files").placeholder("DIR");
        let causes =
            vec![format!("The host files of backup {backup} have a CA key. Extract it, and name it in `tls.ca_key`.")];
        return Err(Failure { causes, ..refusal }.cause(UNCHANGED).hint(Hint::from(extract).or(create)));
    }

    let facts = vec![describe_search(&cluster.tls), describe_consequences()];
    if can_ask(context, &args.act) {
        return confirm_yes_no(context, format!("Create a new CA for {}?", cluster.name), facts, false, UNCHANGED)
            .await;
    }

    let hint = create.or(Hint::repair("if you have the CA key, name it in `tls.ca_key` of the inventory"));
    Err(Failure { causes: facts, ..refusal }.cause(UNCHANGED).hint(hint))
}

/// The restored backup may lack a key that another one has, because a host was down or its files cannot be decrypted.
async fn find_backup_with_ca_key(context: &Context, settings: &Settings) -> Result<Option<String>, Failure> {
    let Some(known) = KnownBackups::open(context, settings, &Method::Full) else { return Ok(None) };
    let mut backups = known.list_all().await?;
    backups.retain(|backup| backup.manifest.attachments.files.as_ref().is_some_and(|files| files.has_ca_key));

    // A backup from before TLS was enabled lacks no key either.
    let found = known.find_described(&backups).await.filter(|(_, description)| !description.list_issuers().is_empty());
    Ok(found.map(|(backup, _)| backup.manifest.name))
}

fn describe_search(tls: &TlsFiles) -> String {
    let configured = tls.ca_key.as_ref().map_or_default(|place| format!("in {place}, "));
    format!(
        "The CA key was not found {configured}next to `tls.ca`, in {}, on the hosts or in the backup.",
        dirs::ca_keys().display()
    )
}

fn describe_consequences() -> String {
    format!(
        "Every client needs the certificate of the new CA. Clients that have certificates need new ones (`{}`).",
        etcdops("certs issue").placeholder("NAME")
    )
}

fn create(
    context: &Context,
    cluster: &ClusterConfig,
    args: &RecoverArgs,
    description: Option<&ClusterDescription>,
) -> Result<CreatedCa, Failure> {
    let ui = &context.ui;
    let paths = PkiPaths::of(cluster);
    let client_name = find_client_name(&cluster.tls, description);
    let new = NewCa::generate_with_client(context, &cluster.name, &paths, &client_name, CLIENT_VALIDITY)?;
    let created = CreatedCa { key: paths.ca_key.display().to_string() };

    if !args.act.may_write_local_files() {
        new.files.keep_in_memory();
        ui.info(&format!("A real run first creates a new CA in {}.", paths.ca.display()));
        return Ok(created);
    }

    new.files.rename_existing(context)?;
    new.files.write()?;
    ui.info(&format!("Created the CA {}, with its key in {}.", paths.ca.display(), created.key));
    ui.info(&format!("Created the client certificate {}.", paths.cert.display()));
    ui.warn(&describe_consequences());
    if let Some(place) = cluster.tls.ca_key.as_ref().filter(|place| is_host_location(place)) {
        ui.warn(&format!("{place} is not the key of the new CA. Remove `tls.ca_key` from the inventory."));
    }
    Ok(created)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::host::CertificateState;

    #[test]
    fn only_an_existing_certificate_from_a_ca_prevents_a_new_ca() {
        let prevents = |setting: &str, fault: Option<&str>| {
            let fault = fault.map(str::to_owned);
            let file = CertificateState { setting: setting.to_owned(), fault, ..CertificateState::default() };
            has_certificates(&CertificatesState { files: vec![file], ..CertificatesState::default() })
        };

        assert!(prevents("cert-file", None));
        assert!(!prevents("cert-file", Some("does not exist")));
        assert!(!prevents("peer-auto-tls", None));
    }
}
