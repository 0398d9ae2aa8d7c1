//! Abandons a run that has left markers or a pin, but no journal that this account can read.

use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::base::join::join_all;
use crate::cluster::host::ClusterConfig;
use crate::engine::run::confirmation::{Question, QuestionKind};
use crate::engine::run::lock;
use crate::op::host::Marker;
use crate::session::backups::pins;
use crate::session::backups::pins::PinRemoval;
use crate::session::input::confirm::confirm;
use crate::session::runs::abandon::clear_markers;
use crate::session::{Context, Exit, Failure};
use crate::transport::Transport;

/// Clears the run's markers. If it is still running after all, it stops before its first change, because they are gone.
pub(super) async fn abandon(
    context: &Context,
    run: &RunId,
    from: &str,
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    yes: bool,
) -> Result<Exit, Failure> {
    let hosts = cluster.hosts.iter().map(|host| host.name.as_str());
    let queries = hosts.map(async |host| (host, lock::read_marker(transport, host).await));
    let mut locked: Vec<(&str, Marker)> = Vec::new();
    let mut unreachable: Vec<String> = Vec::new();
    for (host, marker) in join_all(queries).await {
        match marker {
            Ok(Some(marker)) if marker.run == *run => locked.push((host, marker)),
            Ok(_) => {}
            Err(error) => unreachable.push(format!("{host} is unreachable: {}", error.message)),
        }
    }

    let Some((_, marker)) = locked.first() else {
        let failure = Failure::usage(format!("run {run} not found on any reachable host"));
        let failure = unreachable.into_iter().fold(failure, Failure::cause);
        return Err(failure
            .cause("nothing was changed")
            .hint(Hint::when("to list the runs that have locked hosts", etcdops("health"))));
    };

    let hosts: Vec<&str> = locked.iter().map(|(host, _)| *host).collect();
    let mut detail = vec![
        format!("It has locked {} since {}.", hosts.join(", "), marker.since),
        "No reachable host has its journal, so it was killed before its first change.".to_owned(),
    ];
    detail.extend(unreachable);
    let question = Question {
        text: format!("Abandon run {run} of {} ({}) on cluster {}?", marker.who, marker.doing, cluster.name),
        detail,
        kind: QuestionKind::Typed(cluster.name.clone()),
    };
    confirm(context, &question, yes, "nothing was changed").await?;

    let cleared = clear_markers(cluster, run, transport, Some(from)).await;
    if let Some((store, pin)) = pins::find(cluster, run).await {
        pins::remove(context, &store, &pin).await;
    }
    context.ui.info(&format!("Abandoned run {run}."));
    cleared.map(|()| Exit::Done)
}

/// Removes the pin of the run with this full ID. Returns `None` if it has no pin.
pub(super) async fn release_pin(context: &Context, run: &str, yes: bool) -> Result<Option<Exit>, Failure> {
    let Ok(run) = run.parse::<RunId>() else { return Ok(None) };
    let Ok(settings) = context.local_settings().await else { return Ok(None) };
    let Some((store, pin)) = pins::find(&settings.cluster, &run).await else { return Ok(None) };
    let mut detail = vec!["Its journal was not found. Another account may still want to resume it.".to_owned()];
    detail.extend(pin.backups.iter().map(|name| format!("Retention may then delete {name}.")));
    let question = Question {
        text: format!("Release the backups of run {run}?"),
        detail,
        kind: QuestionKind::Typed(settings.cluster.name),
    };
    confirm(context, &question, yes, "nothing was changed").await?;
    if pins::remove(context, &store, &pin).await == PinRemoval::Incomplete {
        return Ok(Some(Exit::Failed));
    }
    context.ui.info(&format!("Released the backups of run {run}."));
    Ok(Some(Exit::Done))
}
