//! What has happened to the cluster since a run stopped, and whether the run may still continue.

use crate::base::hint::{Hint, etcdops};
use crate::base::id::RunId;
use crate::cluster::host::ClusterConfig;
use crate::cluster::model::Model;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::engine::plan::types::PlannedStep;
use crate::engine::run::left_behind;
use crate::engine::run::store::StoredRun;
use crate::observe::{Depth, observe};
use crate::procedures::health::problems::name;
use crate::session::connection::misplaced;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};
use crate::step::Effects;
use crate::transport::Transport;

/// Checks the cluster before prompting, because the stored plan may be out of date. Refuses a recovery whose old
/// cluster is serving again. Returns the current model, if the member list is known.
pub(super) async fn recheck_cluster(
    context: &Context,
    settings: &Settings,
    planned_cluster: &ClusterConfig,
    stored: &StoredRun,
    transport: &dyn Transport,
) -> Result<Option<Model>, Failure> {
    let cluster = &stored.plan.cluster;
    if !stored.plan.locks_hosts() {
        return Ok(None);
    }

    let now = observe(cluster, transport, cluster.call_timeout, Depth::Brief).await;

    // The inventory may have changed since planning. Only hosts with another shell or unit are checked, because the
    // run itself may have changed settings that this check reads.
    let route = |cluster: &ClusterConfig, host: &str| {
        let host = cluster.host(host)?;
        Some((host.shell.clone(), host.service.unit.clone()))
    };
    let mut changed = stored.plan.hosts();
    changed.retain(|host| route(planned_cluster, host) != route(cluster, host));
    if !changed.is_empty() {
        let found = misplaced::find_misplaced(settings, &cluster.hosts, &now, transport).await;
        if let Some(found) = found.iter().find(|found| changed.contains(&found.host.as_str())) {
            return Err(misplaced::misplaced_error(&cluster.name, found));
        }
    }

    let is_done = |step: &&PlannedStep| stored.state.is_done(&step.path);
    let last = stored.plan.steps.iter().rev().filter(is_done).find_map(|step| step.model_after.as_ref());
    let expected = last.unwrap_or(&stored.plan.baseline.model);
    if let Some(failure) = find_replaced_cluster_error(stored, expected, &now) {
        return Err(failure);
    }
    if let Some(change) = describe_voter_change(expected, &now) {
        context.ui.warn(&format!("{} has changed since the run stopped: {change}", cluster.name));
    }

    if now.quorum_verified && left_behind::expects_cluster_down(&stored.plan, &stored.state) {
        return Err(second_cluster_error(&stored.id, &now));
    }
    if let Some(loss) = describe_additional_loss(stored, &now) {
        context.ui.warn(&context.ui.with_cluster_flags(&loss));
    }
    Ok(now.member_list_known.then(|| now.model()))
}

/// Refuses a run whose cluster has been replaced by something else than the run itself.
fn find_replaced_cluster_error(stored: &StoredRun, expected: &Model, now: &Observed) -> Option<Failure> {
    let planned = expected.cluster_id?;
    let found = now.cluster_id?;
    // The plan of such a run may describe either side of the split.
    let fences_side = stored.plan.has_effect(Effects::fences_side);
    if planned == found || fences_side || left_behind::may_have_changed_cluster_id(&stored.plan, &stored.state) {
        return None;
    }
    let run = &stored.id;
    Some(
        Failure::refused(format!("cannot resume run {run}: the cluster has been recovered since"))
            .cause(format!("The cluster ID changed from {planned} to {found}."))
            .cause("nothing was changed")
            .hint(
                Hint::when("abandon the run", etcdops("runs abandon").arg(run))
                    .line(Hint::after("then check the cluster", etcdops("health"))),
            ),
    )
}

/// Reports only a change in the number of healthy voters.
fn describe_voter_change(expected: &Model, now: &Observed) -> Option<String> {
    let model = now.model();
    let before = expected.healthy_voters();
    let healthy = model.healthy_voters();
    (now.member_list_known && before != healthy).then(|| {
        let leader = now.leader.and_then(|id| now.by_id(id)).map(|state| format!(", leader {}", name(state)));
        format!(
            "{before} of {} voters were healthy, now {healthy} of {} are{}",
            expected.voter_count(),
            model.voter_count(),
            leader.unwrap_or_default()
        )
    })
}

/// What a recovery loses if its cluster has been serving since it stopped. The question about the loss was answered when the run began.
fn describe_additional_loss(stored: &StoredRun, now: &Observed) -> Option<String> {
    let is_lost = now.quorum_verified && left_behind::will_replace_cluster(&stored.plan, &stored.state);
    is_lost.then(|| {
        let revision = now.highest_revision().map(|revision| format!(" at revision {revision}"));
        format!(
            "{} is serving{}, and this run replaces all its data. Writes since the start of the run will also be lost. To keep the cluster unchanged: {}",
            stored.plan.cluster.name,
            revision.unwrap_or_default(),
            etcdops("runs abandon").arg(&stored.id)
        )
    })
}

fn second_cluster_error(run: &RunId, now: &Observed) -> Failure {
    let serving = now.members.iter().filter(|state| state.standing == MemberHealth::Healthy).map(name);
    let serving: Vec<String> = serving.collect();
    Failure::refused(format!("cannot resume run {run}: it would create a second cluster"))
        .cause(format!("The original cluster has quorum again: {}", serving.join(", ")))
        .cause("nothing was changed")
        .hint(
            Hint::when("to keep the original cluster", etcdops("runs abandon").arg(run))
                .line(Hint::after("then check it", etcdops("health"))),
        )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;
    use crate::engine::plan::sample;
    use crate::engine::run::state::{CallState, State};
    use crate::session::Exit;

    #[test]
    fn a_run_is_refused_if_another_recovery_has_changed_the_cluster_id() {
        let plan = sample::plan();
        let mut stored = StoredRun {
            id: plan.run.clone(),
            plan: plan.clone(),
            events: Vec::new(),
            state: State::default(),
            bytes: 0,
        };
        let with = |id| Observed { cluster_id: id, ..Observed::default() };
        let refused = |stored: &StoredRun, id| find_replaced_cluster_error(stored, &plan.baseline.model, &with(id));
        assert_eq!(refused(&stored, plan.baseline.cluster_id), None);
        assert_eq!(refused(&stored, None), None, "no member answers");
        let failure = refused(&stored, Some(Id(7))).unwrap();
        assert_eq!(failure.exit, Exit::Refused);
        assert!(failure.hint_text().unwrap().contains(&format!("etcdops runs abandon {}", plan.run)));
        // A restored cluster has an ID that its plan could not know.
        assert_eq!(find_replaced_cluster_error(&stored, &Model::default(), &with(Some(Id(7)))), None);
        // It has put old data back itself.
        let step = &mut stored.plan.steps[1];
        step.model_before = None;
        let paths = serde_json::json!({ "path": "/var/lib/etcd", "new": "/var/lib/etcd.old" });
        step.calls[0] = sample::call_with(Some("etcd-2"), "file.swap", paths, "put the old data back");
        let begun = CallState { attempts: 1, ..CallState::default() };
        stored.state.calls.insert((step.path.clone(), step.calls[0].host.clone()), begun);
        assert_eq!(refused(&stored, Some(Id(7))), None);
    }

    #[test]
    fn a_resumed_recovery_of_a_serving_cluster_warns_of_the_later_writes() {
        let mut plan = sample::plan();
        let swap = serde_json::json!({ "data_dir": "/var/lib/etcd", "new": "/var/lib/new", "initial_cluster": "" });
        plan.steps[1].calls[0] = sample::call_with(Some("etcd-2"), "etcd.swap", swap, "switch to the restored data");
        let stored = StoredRun { id: plan.run.clone(), plan, events: Vec::new(), state: State::default(), bytes: 0 };
        let now = |quorum_verified| Observed { quorum_verified, ..Observed::default() };
        let loss = describe_additional_loss(&stored, &now(true)).unwrap();
        assert!(loss.contains("Writes since the start of the run will also be lost"), "{loss}");
        assert_eq!(describe_additional_loss(&stored, &now(false)), None);
        let mut begun = stored;
        let step = &begun.plan.steps[1];
        let call = CallState { attempts: 1, ..CallState::default() };
        begun.state.calls.insert((step.path.clone(), step.calls[0].host.clone()), call);
        assert_eq!(describe_additional_loss(&begun, &now(true)), None, "it has its new data");
    }
}
