//! Switches the inventory to TLS after `certs enable`.

use serde_json::Value;

use super::{UpdateMode, require_manual_edit, save_edit};
use crate::cluster::host::TlsFiles;
use crate::cluster::inventory::edit;
use crate::cluster::observed::MemberHealth;
use crate::engine::plan::summary::NextStep;
use crate::engine::plan::types::Plan;
use crate::observe::{Depth, observe};
use crate::session::settings::Settings;
use crate::session::{Context, Failure};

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
