//! `init --statefulset`: pins kubectl's context, and refers to the Secrets that the pods use.

use std::path::{Path, PathBuf};

use super::InitArgs;
use super::defaults::{remove_unused_login, settings_of};
use super::start::{draft_of, repeat};
use crate::base::hint::Hint;
use crate::cluster::inventory::{ClusterEntry, Inventory};
use crate::cluster::statefulset::{StatefulSet, check_object_name};
use crate::host::settings::pod_template::PodTemplate;
use crate::procedures::discovery::defaults::Defaults;
use crate::procedures::discovery::draft::ClusterDraft;
use crate::procedures::statefulset::credentials::{Access, Lacks, Rejection, Search, Suggestions, Trial, try_access};
use crate::session::connection::statefulset::{list_kubeconfigs, load_pods_and_secrets, read_template};
use crate::session::settings::{
    Environment, GlobalOptions, LoadedInventory, PasswordSource, ProcessEnv, Settings, resolve_with_inventory,
};
use crate::session::{Context, Failure};
use crate::transport::kubernetes::read_current_context;
use crate::ui::can_prompt;

/// Parses `NAMESPACE/NAME`.
pub(super) fn parse_name(text: &str) -> Result<StatefulSet, String> {
    let (namespace, name) = text.split_once('/').ok_or("expected NAMESPACE/NAME")?;
    check_object_name(namespace).and(check_object_name(name))?;
    Ok(StatefulSet { namespace: namespace.to_owned(), name: name.to_owned(), ..StatefulSet::default() })
}

/// The draft, with only the credentials that flags name.
pub(super) async fn create_draft(
    context: &Context,
    args: &InitArgs,
    set: &StatefulSet,
    name: String,
    defaults: &Defaults,
) -> Result<ClusterDraft, Failure> {
    let settings = resolve_flags(context, set, name).await?;
    let kube_context = match &args.context {
        Some(name) => name.clone(),
        None => read_current_context(settings.query_timeout().0).await.map_err(|error| {
            Failure::refused("failed to read the current context of kubectl")
                .cause(&error.message)
                .hint(error.remedy().unwrap_or_else(|| Hint::text("add --context NAME")))
        })?,
    };

    let kubeconfig = pin_kubeconfigs(&context.process_env());
    let set = StatefulSet { context: kube_context, kubeconfig, ..set.clone() };
    Ok(ClusterDraft { statefulset: Some(set), ..draft_of(settings.cluster, args, defaults) })
}

/// Completes the draft with credentials that may take a backup.
pub(super) async fn add_credentials(
    context: &Context,
    args: &InitArgs,
    draft: &mut ClusterDraft,
) -> Result<(), Failure> {
    let settings = settings_of(context, draft)?;
    let Some(set) = &settings.cluster.statefulset else { return Ok(()) };
    let timeout = settings.query_timeout().0;
    let template = read_template(set, timeout).await?;

    if draft.defaults.has("tls") || draft.defaults.has("auth") {
        match try_draft(context, draft).await {
            Ok(Trial::MayBackUp) => return remove_unused_login(context, draft).await,
            Ok(Trial::Inconclusive(reason)) => return keep_defaults(context, &template, draft, &reason).await,
            Ok(Trial::Rejected(_)) | Err(_) => {}
        }
    }

    let given = Access { tls: draft.tls.clone(), auth: draft.auth.clone() };
    let mut search = Search::start(&template, given.clone(), timeout).await;
    match try_own_credentials(context, draft, &mut search).await? {
        Trial::MayBackUp => {}
        Trial::Inconclusive(reason) => warn_of_untested(context, &reason),
        // The operator may want an entry that can only monitor.
        Trial::Rejected(rejection) if rejection.lacks == Lacks::RootRole && given.has_identity() => {
            context.ui.warn(&format!("these credentials cannot take a backup: {}", rejection.message));
        }
        Trial::Rejected(rejection) => return Err(explain_rejection(context, args, &search, &rejection).await),
    }
    Ok(())
}

/// Replaces the defaults with the credentials of the pods, and tries them until none is rejected or none is left.
async fn try_own_credentials(
    context: &Context,
    draft: &mut ClusterDraft,
    search: &mut Search,
) -> Result<Trial, Failure> {
    draft.defaults.remove("tls");
    draft.defaults.remove("auth");

    loop {
        draft.tls = search.current.tls.clone();
        draft.auth = search.current.auth.clone();

        match try_draft(context, draft).await? {
            Trial::Rejected(rejection) if search.advance(rejection.lacks) => {}
            last => return Ok(last),
        }
    }
}

/// Keeps defaults that could not be tested, unless the credentials of the pods are seen to work.
async fn keep_defaults(
    context: &Context,
    template: &PodTemplate,
    draft: &mut ClusterDraft,
    reason: &str,
) -> Result<(), Failure> {
    let given = Access { tls: draft.tls.clone(), auth: draft.auth.clone() };
    let mut search = Search::start(template, given, settings_of(context, draft)?.query_timeout().0).await;
    let mut own = draft.clone();
    if matches!(try_own_credentials(context, &mut own, &mut search).await, Ok(Trial::MayBackUp)) {
        *draft = own;
        return Ok(());
    }

    if template.serves_only_http() {
        draft.defaults.remove("tls");
    }
    if !draft.defaults.has("tls") {
        draft.tls = own.tls;
    }
    if !draft.defaults.has("auth") {
        draft.auth = own.auth;
    }
    warn_of_untested(context, reason);
    Ok(())
}

fn warn_of_untested(context: &Context, reason: &str) {
    context.ui.warn(&format!("could not test that these credentials may take a backup: {reason}"));
}

/// Connects as later commands will, so nothing is written unless they can read the Secrets.
async fn try_draft(context: &Context, draft: &ClusterDraft) -> Result<Trial, Failure> {
    let mut settings = settings_of(context, draft)?;
    load_pods_and_secrets(&mut settings).await?;
    if settings.password == PasswordSource::Ask && !can_prompt() {
        return Ok(Trial::Inconclusive("no password is given".to_owned()));
    }

    let transport = context.connect(&settings).await?;
    context.ui.set_status(Some("Testing the credentials"));
    let trial = try_access(&settings.cluster, &transport, settings.query_timeout()).await;
    context.ui.set_status(None);
    Ok(trial)
}

async fn explain_rejection(context: &Context, args: &InitArgs, search: &Search, rejection: &Rejection) -> Failure {
    let again = |replaced: &[&str]| repeat(context, args, None, replaced).args(args.yes.then_some("--yes"));
    let Suggestions { candidates, gaps } = search.suggest(rejection.lacks).await;

    let mut hint = Hint::default();
    for suggestion in candidates {
        let replaced: Vec<&str> = suggestion.flags.iter().map(String::as_str).collect();
        let command = again(&replaced).args(&suggestion.flags);
        hint = hint.line(Hint::when(format!("to use {}", suggestion.description), command));
    }

    let (problem, other) = match rejection.lacks {
        Lacks::Ca => ("no CA of the pods verifies etcd", "to name a CA, add: --cacert secret:NAME/KEY"),
        Lacks::ServerName => {
            ("the certificate is not valid for the pods", "to expect one of its names, add: --tls-server-name NAME")
        }
        Lacks::Certificate => (
            "etcd rejects the client certificate",
            "to name a certificate, add: --cert secret:NAME/KEY --key secret:NAME/KEY",
        ),
        Lacks::RootRole => (
            "no credentials of the pods may take a backup",
            "to name a certificate of root, add: --cert secret:NAME/KEY --key secret:NAME/KEY\n\
             to name its password, add: --user root --password-file secret:NAME/KEY",
        ),
    };
    if hint.is_empty() {
        hint = Hint::text(other);
    }

    let failure = Failure::refused(format!("cannot create the inventory: {problem}")).cause(&rejection.message);
    gaps.into_iter().fold(failure, Failure::cause).cause("nothing was written").hint(hint)
}

/// Variables are ignored, because those of etcdctl belong to another cluster.
async fn resolve_flags(context: &Context, set: &StatefulSet, name: String) -> Result<Settings, Failure> {
    let mut entry = ClusterEntry::empty(&name);
    entry.config.statefulset = Some(set.clone());
    let loaded = LoadedInventory { inventory: Inventory::of_cluster(entry), ..LoadedInventory::default() };
    let global = GlobalOptions { cluster: Some(name), ..context.global.clone() };
    resolve_with_inventory(
        &global,
        &ProcessEnv { environment: Environment::default(), ..context.process_env() },
        &loaded,
    )
    .await
}

/// Many clusters have a context with the same name, such as `default`, so the entry also names kubectl's files.
fn pin_kubeconfigs(process_env: &ProcessEnv) -> Vec<PathBuf> {
    let home = process_env.home.as_deref();
    // With `~`, each account of a team uses its own login.
    let shorten = |file: &PathBuf| Some(Path::new("~").join(file.strip_prefix(home?).ok()?));
    list_kubeconfigs(process_env).into_iter().map(|file| shorten(&file).unwrap_or(file)).collect()
}
