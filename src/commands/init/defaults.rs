//! Connects with the login that a new entry inherits from `defaults:`.

use super::refused;
use crate::base::secret::Secret;
use crate::cluster::inventory::Origin;
use crate::observe::{Depth, observe_with_evidence};
use crate::procedures::discovery::draft::ClusterDraft;
use crate::session::connection::connect::Secrets;
use crate::session::connection::statefulset::load_pods_and_secrets;
use crate::session::settings::{PasswordSource, Settings};
use crate::session::{Context, Failure};

/// The settings that later commands will get from the written entry.
pub(super) fn settings_of(context: &Context, draft: &ClusterDraft) -> Result<Settings, Failure> {
    let cluster = draft.cluster().map_err(refused)?;
    let environment = context.process_env().environment;

    let variable = environment.find_first(&["ETCDOPS_PASSWORD", "ETCDCTL_PASSWORD"]);
    let password = match (&cluster.auth.password_file, variable) {
        _ if cluster.auth.user.is_none() => PasswordSource::NotNeeded,
        (Some(file), _) => PasswordSource::File(file.clone(), Origin::Default),
        (None, Some((name, value))) => PasswordSource::Known(Secret::new(value.to_owned()), Origin::Environment(name)),
        (None, None) => PasswordSource::Ask,
    };
    Ok(Settings { cluster, password, timeout: context.global.timeout, ..Settings::default() })
}

/// Replaces the secrets from flags with those of the inherited user, if there is one.
pub(super) async fn inherit_login(context: &Context, draft: &ClusterDraft, given: Secrets) -> Result<Secrets, Failure> {
    if draft.inherits_login() { context.load_secrets(&settings_of(context, draft)?).await } else { Ok(given) }
}

/// Removes the inherited user if the cluster has authentication disabled. `health` would warn about it.
pub(super) async fn remove_unused_login(context: &Context, draft: &mut ClusterDraft) -> Result<(), Failure> {
    if !draft.inherits_login() {
        return Ok(());
    }

    let mut settings = settings_of(context, draft)?;
    load_pods_and_secrets(&mut settings).await?;
    let transport = context.connect(&settings).await?;
    let evidence = observe_with_evidence(&settings.cluster, &transport, settings.query_timeout(), Depth::Brief).await;

    if evidence.auth_disabled {
        draft.defaults.remove("auth");
    }
    Ok(())
}
