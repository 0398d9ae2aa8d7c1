//! Switches the inventory to TLS after `certs enable`, or before it closes plain HTTP.

use std::path::Path;

use serde_json::Value;

use super::{UpdateMode, require_manual_edit, save_edit};
use crate::base::files::{can_replace, replace};
use crate::base::hint::{Hint, etcdops};
use crate::base::quote::quote;
use crate::cluster::host::TlsFiles;
use crate::cluster::inventory::edit;
use crate::cluster::observed::MemberHealth;
use crate::engine::plan::summary::NextStep;
use crate::engine::plan::types::Plan;
use crate::observe::{Depth, observe};
use crate::session::input::act_options::ActOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure};

pub(super) async fn switch_to_tls(
    context: &Context,
    settings: &Settings,
    plan: &Plan,
    update: UpdateMode,
) -> Result<Option<NextStep>, Failure> {
    let Some(file) = &settings.file else {
        if update.is_write_requested() {
            return require_manual_edit("the inventory", update, "there is no inventory file");
        }
        return Ok(None);
    };
    let text = match std::fs::read_to_string(file) {
        Ok(text) => text,
        Err(error) => return require_manual_edit(file, update, &format!("failed to read it: {error}")),
    };

    let ca_key = settings.cluster.tls.ca_key.clone().or_else(|| plan.cluster.tls.ca_key.clone());
    let files = TlsFiles { ca_key, ..settings.cluster.tls.clone() };
    let port = plan.parameters.get("port").and_then(Value::as_u64).and_then(|port| u16::try_from(port).ok());
    let edited = match edit::with_tls(&text, &settings.cluster.name, &files, port) {
        Ok(edited) => edited,
        Err(reason) => return require_manual_edit(file, update, &reason),
    };
    if edited == text {
        if update.is_write_requested() {
            context.ui.eprint(&format!("{file} is already up to date."));
        }
        return Ok(None);
    }

    if let Some(reason) = find_tls_fault(context, settings, port).await? {
        return require_manual_edit(file, update, &reason);
    }
    save_edit(context, plan, file, &text, &edited, update).await
}

/// The changes without which other commands and timers would lose access once plain HTTP is closed.
pub(crate) struct RequiredTls {
    /// The separate TLS port, if there is one.
    pub port: Option<u16>,
    /// The inventory lacks the client certificate that the members will require.
    pub lacks_certificate: bool,
}

/// Refuses to close plain HTTP while the inventory file depends on it. `--write-inventory` updates the file instead.
/// `settings` has URLs and files that are known to work with TLS.
pub(crate) fn require_tls_in_file(
    context: &Context,
    settings: &Settings,
    options: &ActOptions,
    required: &RequiredTls,
) -> Result<(), Failure> {
    let Some(file) = &settings.file else { return Ok(()) };
    let name = &settings.cluster.name;
    let text = std::fs::read_to_string(file)
        .map_err(|error| Failure::refused(format!("failed to read {file}: {error}")).cause("nothing was changed"))?;

    // A cluster that only flags describe has no entry.
    let Some(written) = edit::read_cluster(&text, name) else { return Ok(()) };
    let lack = if written != written.with_https(None) {
        "still has http:// URLs"
    } else if required.lacks_certificate {
        "names no client certificate"
    } else {
        return Ok(());
    };
    let refusal = Failure::refused(format!("cannot close plain HTTP: {file} {lack}"))
        .cause("Backups and other commands would lose access. Nothing was changed.");

    let edited = match edit::with_tls(&text, name, &settings.cluster.tls, required.port) {
        Ok(edited) => edited,
        Err(reason) => {
            return Err(refusal.cause(reason).hint(Hint::repair("change its URLs to https://, and set `tls:`")));
        }
    };
    if !can_replace(Path::new(file)) {
        context.ui.eprint(&format!("{}\n", edit::format_diff(file, &text, &edited)));
        return Err(refusal.hint(Hint::repair(format!("apply the diff above: sudoedit {}", quote(file)))));
    }
    // A saved plan runs without this check.
    if !options.write_inventory || options.plan_out.is_some() || options.manual {
        return Err(refusal.hint(Hint::when("update it", etcdops("certs enable").arg("--write-inventory"))));
    }

    if options.is_dry_run() {
        context.ui.info(&format!("Without --plan, {file} is switched to TLS first."));
        return Ok(());
    }
    replace(Path::new(file), edited.as_bytes()).map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    context.ui.eprint(&format!("Switched {file} to TLS."));
    Ok(())
}

/// Why an endpoint does not work with TLS, as behind a proxy that speaks only HTTP.
async fn find_tls_fault(context: &Context, settings: &Settings, port: Option<u16>) -> Result<Option<String>, Failure> {
    let secure = Settings { cluster: settings.cluster.with_https(port), ..settings.clone() };
    let transport = context.connect(&secure).await?;
    let observed = observe(&secure.cluster, &transport, secure.cluster.call_timeout, Depth::Brief).await;

    // The endpoint of a former member fails with any scheme.
    let mut unreachable = observed.members.iter().filter(|state| state.standing == MemberHealth::Unreachable);
    let failed =
        unreachable.find(|state| state.member.is_some() || state.host.is_none() || !observed.member_list_known);
    Ok(failed.map(|state| {
        let cause = state.cause.as_ref().map_or("it does not respond", |cause| &cause.message);
        format!("{} fails: {cause}", state.endpoint)
    }))
}
