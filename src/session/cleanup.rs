//! Deletes the old data directories that runs left on hosts, after a confirmation.

use crate::base::duration::Span;
use crate::base::humanize::format_count;
use crate::base::id::RunId;
use crate::base::quote::join;
use crate::base::size::format_bytes;
use crate::cluster::host::Host;
use crate::connect::RealTransport;
use crate::engine::run::confirmation::{Question, QuestionKind};
use crate::observe::{Depth, observe};
use crate::op::{self, NoProgress};
use crate::procedures::maintenance::old_data_dirs::{
    CleanupDecision, Covers, ask, decide, find_put_back, save_as_backup,
};
use crate::session::calls::{fetch_backup_list, host_call};
use crate::session::confirm::confirm;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, misplaced};
use crate::transport::Transport;
use crate::ui::can_prompt;
use futures_util::future::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Long enough to read some pages of each data directory, and the digest of each file.
const QUERY_TIMEOUT: Span = Span(Duration::from_secs(300));

const DELETE_TIMEOUT: Span = Span(Duration::from_secs(600));

/// Lists what an abandoned run left on the hosts, and offers to delete it. `yes` confirmed only the abandonment, so it
/// deletes nothing.
pub(crate) async fn offer_cleanup(
    context: &Context,
    settings: &Settings,
    transport: &RealTransport,
    run: &RunId,
    yes: bool,
) -> Result<(), Failure> {
    let hosts = &settings.cluster.hosts;
    if hosts.is_empty() {
        return Ok(());
    }

    let mut decisions = decide_cleanup(context, settings, transport, hosts, true).await?;
    decisions.retain(|decision| decision.data_dir.run.as_deref() == Some(run.as_str()));

    let ui = &context.ui;
    for decision in &decisions {
        let host = &decision.host;
        let data_dir = &decision.data_dir;
        ui.warn(&format!("{host} still has {} ({}): {}", data_dir.path, format_bytes(data_dir.size), decision.reason));
    }

    let removable: Vec<&CleanupDecision> = decisions.iter().filter(|decision| decision.is_removable).collect();
    if removable.is_empty() {
        return Ok(());
    }

    if yes || !can_prompt() {
        let named: BTreeSet<&str> = removable.iter().map(|decision| decision.host.as_str()).collect();
        let named = join(["etcdops", "clean"].into_iter().chain(named));
        ui.hint(&format!("to delete data that is no longer needed: {named}"));
        return Ok(());
    }

    match confirm_and_delete(context, settings, transport, hosts, &removable, false).await {
        Err(failure) if failure.exit == Exit::Declined => {
            ui.info("Nothing was removed.");
            Ok(())
        }
        ended => ended.map(drop),
    }
}

/// Prompts, checks again, and deletes. With `yes`, data directories that a recovery could use are kept.
pub(crate) async fn confirm_and_delete(
    context: &Context,
    settings: &Settings,
    transport: &RealTransport,
    hosts: &[Host],
    removable: &[&CleanupDecision],
    yes: bool,
) -> Result<Exit, Failure> {
    for decision in removable.iter().filter(|decision| decision.put_back) {
        let place = format!("{}:{}", decision.host, decision.data_dir.path);
        let then = if yes { "--yes keeps it." } else { "Deleting it removes that option." };
        context.ui.warn(&format!("`etcdops recover --put-back` could start etcd from {place}. {then}"));
    }

    let removable: Vec<&CleanupDecision> =
        removable.iter().copied().filter(|decision| !(yes && decision.put_back)).collect();
    if removable.is_empty() {
        context.ui.info("Nothing was removed.");
        return Ok(Exit::Done);
    }

    let total = removable.iter().map(|decision| decision.data_dir.size).sum();
    let question = Question {
        text: format!(
            "Permanently delete {} ({}) from the hosts of {}?",
            format_count(removable.len() as u64, "old copy", "old copies"),
            format_bytes(total),
            settings.cluster.name
        ),
        detail: removable.iter().map(|decision| format!("{}: {}", decision.host, decision.data_dir.path)).collect(),
        kind: QuestionKind::Typed(settings.cluster.name.clone()),
    };
    confirm(context, &question, yes, "nothing was removed").await?;

    if !yes {
        // A member or a backup may have been lost while the prompt was open.
        let again = decide_cleanup(context, settings, transport, hosts, false).await?;
        if let Some(changed) = removable.iter().find(|decision| !is_still_removable(decision, &again)) {
            let place = format!("{}:{}", changed.host, changed.data_dir.path);
            return Err(Failure::refused(format!("cannot delete {place}: it is no longer safe to delete"))
                .cause("nothing was removed")
                .hint("to see why: etcdops clean --plan"));
        }
    }

    save_unverified(context, transport, &removable).await?;
    delete_data_dirs(context, transport, &removable).await
}

/// Whether a second inspection, `again`, still allows the deletion that the operator has confirmed.
fn is_still_removable(confirmed: &CleanupDecision, again: &[CleanupDecision]) -> bool {
    again.iter().any(|now| {
        let is_same_dir = now.host == confirmed.host && now.data_dir.path == confirmed.data_dir.path;
        let newly_needs_backup = now.needs_backup && !confirmed.needs_backup;
        is_same_dir && now.is_removable && !newly_needs_backup
    })
}

async fn save_unverified(
    context: &Context,
    transport: &RealTransport,
    removable: &[&CleanupDecision],
) -> Result<(), Failure> {
    for decision in removable.iter().filter(|decision| decision.needs_backup) {
        let place = format!("{}:{}", decision.host, decision.data_dir.path);
        let name = format!("{}-old-data", RunId::new(context.now()));

        context.ui.status(Some(&format!("Saving {place}")));
        let saved = save_as_backup(decision, &name, transport).await;
        context.ui.status(None);

        saved.map_err(|reason| {
            Failure::new(Exit::Failed, format!("failed to save {place}: {reason}"))
                .cause("nothing was removed")
                .hint("copy the directory to this machine and import it: etcdops backups add DIRECTORY")
        })?;
        context.ui.info(&format!("Saved {place} as backup {name}."));
    }
    Ok(())
}

/// Decides for each data directory on these hosts whether it can be removed. Asks all hosts of the cluster: one may
/// have entries that another one lacks.
pub(crate) async fn decide_cleanup(
    context: &Context,
    settings: &Settings,
    transport: &RealTransport,
    hosts: &[Host],
    warn_unreachable: bool,
) -> Result<Vec<CleanupDecision>, Failure> {
    let cluster = &settings.cluster;
    let all: Vec<&Host> = cluster.hosts.iter().collect();
    let (mut found, observed, listed, units) = tokio::join!(
        ask(&all, transport, QUERY_TIMEOUT, true),
        observe(cluster, transport, settings.query_timeout(), Depth::Thorough),
        fetch_backup_list(transport, QUERY_TIMEOUT),
        misplaced::inspect_services(settings, &cluster.hosts, transport)
    );

    // If two names lead to one host, its only data directory would count as two.
    if let Some(found) = misplaced::filter_misplaced(settings, &cluster.hosts, &observed, &units).first() {
        return Err(misplaced::misplaced_error(&cluster.name, found));
    }

    let backup_list = listed.map_err(|error| Failure::from_error(Exit::Refused, &error))?;
    for (host, state) in &found {
        if warn_unreachable && let Err(error) = state {
            context.ui.warn(&format!("cannot check {host}: {}", error.message));
        }
    }
    if found.iter().all(|(_, state)| state.is_err()) {
        return Err(Failure::new(Exit::Unknown, "cannot check any host for old data").hint("etcdops config check"));
    }

    let mut covers = Covers::new(&observed, &backup_list);
    covers.read(&mut found, &backup_list, transport, QUERY_TIMEOUT).await;
    let mut decisions = decide(&found, covers, &observed, &backup_list);
    decisions.retain(|decision| hosts.iter().any(|host| host.name == decision.host));
    find_put_back(&mut decisions, &observed, transport, QUERY_TIMEOUT).await;
    Ok(decisions)
}

async fn delete_data_dirs(
    context: &Context,
    transport: &RealTransport,
    removable: &[&CleanupDecision],
) -> Result<Exit, Failure> {
    let mut on: BTreeMap<&str, Vec<String>> = BTreeMap::new();
    for decision in removable {
        on.entry(&decision.host).or_default().push(decision.data_dir.path.clone());
    }
    let removals = on.into_iter().map(async |(host, paths)| {
        let call = host_call(host, op::RemoveOldDataDirs { paths }, DELETE_TIMEOUT);
        transport.perform(&call, &NoProgress).await
    });
    let failures: Vec<String> =
        join_all(removals).await.into_iter().filter_map(|ended| Some(ended.err()?.to_string())).collect();
    if failures.is_empty() {
        context.ui.info(&format!("Deleted {}.", format_count(removable.len() as u64, "old copy", "old copies")));
        return Ok(Exit::Done);
    }
    let failure = Failure::new(Exit::Failed, "failed to delete some of the old data")
        .hint("to see what is left: etcdops clean --plan");
    Err(failures.into_iter().fold(failure, Failure::cause))
}
