//! `init --statefulset`: pins kubectl's context, and refers to the Secrets that the pods use.

use std::path::{Path, PathBuf};

use super::start::draft_of;
use super::{InitArgs, refused};
use crate::cluster::host::AuthUser;
use crate::cluster::inventory::{ClusterEntry, Inventory};
use crate::cluster::statefulset::{StatefulSet, check_object_name};
use crate::procedures::discovery::draft::ClusterDraft;
use crate::session::settings::{
    Environment, GlobalOptions, LoadedInventory, ProcessEnv, Settings, resolve_with_inventory,
};
use crate::session::statefulset::{load_pods_and_secrets, parse_template, read_statefulset};
use crate::session::{Context, Failure};
use crate::transport::kubernetes::read_current_context;

/// Parses `NAMESPACE/NAME`.
pub(super) fn parse_name(text: &str) -> Result<StatefulSet, String> {
    let (namespace, name) = text.split_once('/').ok_or("expected NAMESPACE/NAME")?;
    check_object_name(namespace).and(check_object_name(name))?;
    Ok(StatefulSet { namespace: namespace.to_owned(), name: name.to_owned(), ..StatefulSet::default() })
}

pub(super) async fn create_draft(
    context: &Context,
    args: &InitArgs,
    set: &StatefulSet,
    name: String,
) -> Result<ClusterDraft, Failure> {
    let settings = resolve_flags(context, set, name).await?;
    let timeout = settings.query_timeout().0;
    let kube_context = match &args.context {
        Some(name) => name.clone(),
        None => read_current_context(timeout).await.map_err(|error| {
            Failure::refused("failed to read the current context of kubectl")
                .cause(&error.message)
                .hint(error.remedy().unwrap_or_else(|| "add --context NAME".to_owned()))
        })?,
    };
    let set = StatefulSet { context: kube_context, ..set.clone() };
    let object = read_statefulset(&set, timeout).await?;
    let template = parse_template(&set, &object)?;
    let (mut draft, tls) = (draft_of(settings.cluster, args), template.find_tls_secrets());
    draft.tls.ca = draft.tls.ca.or(tls.ca);
    if draft.tls.cert.is_none() {
        (draft.tls.cert, draft.tls.key) = (tls.cert, tls.key);
    }
    if let Some(password) = template.find_root_password().filter(|_| draft.auth.user.is_none()) {
        draft.auth = AuthUser { user: Some("root".to_owned()), password_file: Some(password.to_path()) };
    }
    draft.statefulset = Some(StatefulSet { kubeconfig: list_kubeconfigs(&context.process_env()), ..set.clone() });
    // Nothing is written unless later commands can read the Secrets.
    let mut written =
        Settings { cluster: draft.cluster().map_err(refused)?, timeout: settings.timeout, ..Settings::default() };
    load_pods_and_secrets(&mut written).await?;
    Ok(draft)
}

/// Variables are ignored, because those of etcdctl belong to another cluster.
async fn resolve_flags(context: &Context, set: &StatefulSet, name: String) -> Result<Settings, Failure> {
    let mut entry = ClusterEntry::empty(&name);
    entry.config.statefulset = Some(set.clone());
    let loaded = LoadedInventory { inventory: Inventory { clusters: vec![entry] }, ..LoadedInventory::default() };
    let global = GlobalOptions { cluster: Some(name), ..context.global.clone() };
    resolve_with_inventory(
        &global,
        &ProcessEnv { environment: Environment::default(), ..context.process_env() },
        &loaded,
    )
    .await
}

/// The files that kubectl reads now. Many clusters have a context with the same name, such as `default`.
fn list_kubeconfigs(process_env: &ProcessEnv) -> Vec<PathBuf> {
    let home = process_env.home.as_deref();
    let files: Vec<PathBuf> = match process_env.environment.get("KUBECONFIG") {
        Some(list) => std::env::split_paths(list).filter_map(|file| std::path::absolute(file).ok()).collect(),
        None => home.map(|home| home.join(".kube/config")).into_iter().collect(),
    };
    // With `~`, each account of a team uses its own login.
    let shorten = |file: &PathBuf| Some(Path::new("~").join(file.strip_prefix(home?).ok()?));
    files.into_iter().filter(|file| file.exists()).map(|file| shorten(&file).unwrap_or(file)).collect()
}
