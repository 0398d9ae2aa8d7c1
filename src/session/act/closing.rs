//! Reports the end of a run: its result and next steps, or its error and the state of the cluster.

use crate::base::duration::Span;
use crate::base::hint::etcdops;
use crate::cluster::observed::{MemberHealth, Observed};
use crate::engine::event::RunOutcome;
use crate::engine::plan::types::Plan;
use crate::engine::run::driver::RunResult;
use crate::observe::losses::CurrentState;
use crate::observe::{Depth, observe};
use crate::procedures::health::examine::{Request, examine};
use crate::procedures::health::{risk, summary};
use crate::session::last_known::accepted::IntendedLosses;
use crate::session::last_known::descriptions::Inspected;
use crate::session::runs::LocalRuns;
use crate::session::settings::Settings;
use crate::session::{Context, Exit, Failure, inventory_change};
use crate::transport::Transport;
use crate::ui::Ui;
use crate::ui::closing::{self, Closing};

/// The timeout of the health check after a run.
const CLUSTER_CHECK_TIMEOUT: Span = Span::seconds(2);

/// The timeout of the checks on hosts after a run.
const HOST_CHECK_TIMEOUT: Span = Span::seconds(5);

/// How long the health check waits for members that respond but are not healthy yet.
const SETTLE_SECONDS: u32 = 3;

/// The inventory that a run may have made out of date.
#[derive(Clone, Copy)]
pub(crate) struct InventoryUpdate<'a> {
    pub settings: &'a Settings,
    pub update: inventory_change::UpdateMode,
}

/// Prints the closing screen of a successful run, or returns the failure of any other run.
pub(crate) async fn report_outcome(
    context: &Context,
    plan: &Plan,
    transport: &dyn Transport,
    ending: RunResult,
    inventory: InventoryUpdate<'_>,
) -> Result<(), Failure> {
    let ui = &context.ui;
    if ending.is_auto_abandoned || matches!(ending.outcome, RunOutcome::Done | RunOutcome::Refused) {
        crate::session::backups::pins::remove_ended(context, plan).await;
    }

    let observed = observe_if_needed(context, plan, transport, &ending).await;
    ui.set_status(None);

    if ending.outcome != RunOutcome::Done {
        let cluster = observed.as_ref().map(|observed| (plan.cluster.name.as_str(), observed));
        let journal_fault = ending.journal_fault;
        let mut failure = failure_from_ending(ending, cluster);
        if failure.has_run_record
            && let Ok(stored) = context.runs().load(&plan.run)
        {
            failure = crate::session::runs::advise_after_run(failure, &stored);
        }
        if let Some(fault) = journal_fault {
            let repair = crate::session::bastion::local_disk::suggest_journal_repair(fault, &plan.cluster);
            let sequel = failure.hint.take().unwrap_or_default();
            failure = failure.hint(repair.line(sequel));
        }
        return Err(failure);
    }

    crate::session::runs::share_settled_hosts(context, plan, transport).await;
    if let Some(observed) = &observed {
        crate::session::last_known::remembered::save_after_run(context, plan, observed, transport).await;
    }
    super::restored_keys::finish_key_restore(plan)?;
    if inventory.update == inventory_change::UpdateMode::Later {
        // The last run of the command reports the result.
        return Ok(());
    }

    let events = context.runs().load(&plan.run).map_or_default(|stored| stored.events);
    let hidden_risk = match &observed {
        Some(observed) if summary::is_healthy(observed) => {
            find_hidden_risk(context, inventory.settings, plan, observed, transport).await
        }
        _ => None,
    };
    let health = hidden_risk.clone().or_else(|| Some(closing::describe_health(&plan.cluster.name, observed.as_ref()?)));
    let screen = Closing { plan, took: closing::measure_elapsed(&events), health: health.as_deref() };

    let shows_screen = !ui.is_json() && !ui.options.quiet;
    if shows_screen {
        if let Some(head) = screen.render_head(ui, &events) {
            ui.event(&head);
        }
    } else if !ui.is_json() {
        for backup in closing::list_requested_backups(plan, &events) {
            ui.data(&backup.name);
        }
    }

    if let Some(sentence) = &hidden_risk {
        if !shows_screen {
            ui.warn(sentence);
        }
        ui.hint(etcdops("health"));
    } else if let Some(observed) = &observed {
        warn_if_unhealthy(ui, observed, health.as_deref().filter(|_| !shows_screen));
    }

    let updated =
        inventory_change::update_after_run(context, inventory.settings, transport, plan, inventory.update).await;
    let mut amended = plan.clone();
    if let Ok(Some(step)) = &updated {
        amended.summary.next_steps.insert(0, step.clone());
    }

    let screen = Closing { plan: &amended, ..screen };
    if shows_screen {
        if let Some(tail) = screen.render_tail(ui) {
            ui.event(&tail);
        }
    } else if let Some(next_steps) = closing::render_next_steps(&amended, ui) {
        ui.eprint(&next_steps);
    }
    updated?;
    fail_if_incomplete(plan)
}

async fn observe_if_needed(
    context: &Context,
    plan: &Plan,
    transport: &dyn Transport,
    ending: &RunResult,
) -> Option<Observed> {
    let may_have_changed = plan.locks_hosts() && ending.outcome != RunOutcome::Refused;
    let must_stop_now = ending.outcome != RunOutcome::Done
        && crate::session::bastion::signals::listen(&context.ui).is_abort_requested();
    if !may_have_changed || must_stop_now {
        return None;
    }

    context.ui.set_status(Some("Checking the cluster"));
    if ending.outcome == RunOutcome::Done || ending.is_auto_abandoned {
        Some(observe_after_run(plan, transport).await)
    } else {
        Some(observe(&plan.cluster, transport, CLUSTER_CHECK_TIMEOUT, Depth::Brief).await)
    }
}

/// A timer must not take a run that has skipped some of its work for a success.
fn fail_if_incomplete(plan: &Plan) -> Result<(), Failure> {
    if plan.summary.left_out.is_empty() {
        return Ok(());
    }
    let failure = Failure::new(Exit::Degraded, format!("{} is incomplete", plan.runbook));
    Err(plan.summary.left_out.iter().fold(failure, Failure::cause).hint(etcdops("health")))
}

/// Checks the cluster after a run. Members that the run started get a few seconds to join the others.
pub async fn observe_after_run(plan: &Plan, transport: &dyn Transport) -> Observed {
    let mut retries = if plan.calls().any(|(_, call)| call.starts_member()) { SETTLE_SECONDS } else { 0 };
    loop {
        let observed = observe(&plan.cluster, transport, CLUSTER_CHECK_TIMEOUT, Depth::Brief).await;
        let all_respond = observed.members.iter().all(|state| state.standing != MemberHealth::Unreachable);
        if retries == 0 || !all_respond || summary::is_healthy(&observed) {
            return observed;
        }
        retries -= 1;
        transport.pause(Span::seconds(1).0).await;
    }
}

/// The headline of `health`, if the hosts or the last known state show a fault that the running members do not notice.
async fn find_hidden_risk(
    context: &Context,
    settings: &Settings,
    plan: &Plan,
    observed: &Observed,
    transport: &dyn Transport,
) -> Option<String> {
    let current = CurrentState { cluster: &plan.cluster, observed, keys: None, now: context.now() };
    let before = crate::session::last_known::remembered::read_last_record(&plan.cluster.name)
        .filter(|before| !current.unresolved_losses(before).is_empty());
    let runs = before.as_ref().map(|_| LocalRuns::read_known(context, &plan.cluster));
    let intended = IntendedLosses::new(settings);
    let request = Request {
        dead: &plan.dead,
        before: before.as_ref(),
        runs: runs.as_ref(),
        is_explained: &|current, before, lost| intended.covers(current, before, lost),
        ..Request::new(HOST_CHECK_TIMEOUT, Depth::Brief)
    };

    let found = examine(&plan.cluster, transport, request).await;
    Inspected::from_responses(&plan.cluster.name, &found.evidence.observed, &found.hosts)
        .remember(context, &found.health);
    if !risk::is_at_risk(&found.health) && found.health.alert.is_none() {
        return None;
    }

    let (state, counts) = summary::headline(&found.health, &found.evidence.observed);
    Some(format!("{} {state}: {counts}.", plan.cluster.name))
}

/// The run still counts as successful.
fn warn_if_unhealthy(ui: &Ui, observed: &Observed, unprinted_health: Option<&str>) {
    if summary::is_healthy(observed) {
        return;
    }
    let unhealthy =
        observed.members.iter().filter(|state| state.standing != MemberHealth::Healthy && !state.is_out_of_reach);
    let names = unhealthy.filter_map(|state| Some(state.member.as_ref()?.name.as_str()));
    let names: Vec<&str> = names.filter(|name| !name.is_empty()).collect();
    let members = match names.as_slice() {
        [] => None,
        [name] => Some(format!("{name} is not healthy.")),
        names => Some(format!("{} are not healthy.", names.join(", "))),
    };
    let sentences: Vec<&str> = unprinted_health.into_iter().chain(members.as_deref()).collect();
    if !sentences.is_empty() {
        ui.warn(&sentences.join(" "));
    }
    ui.hint(etcdops("health"));
}

/// The error of a run that did not succeed. `cluster` is the cluster's name and its state afterwards.
pub fn failure_from_ending(ending: RunResult, cluster: Option<(&str, &Observed)>) -> Failure {
    let exit = match ending.outcome {
        _ if ending.bug => Exit::Bug,
        RunOutcome::Done | RunOutcome::DoneUncleanly | RunOutcome::Failed => Exit::Failed,
        RunOutcome::InDoubt => Exit::InDoubt,
        RunOutcome::Stopped => Exit::Stopped,
        RunOutcome::Refused => Exit::Refused,
    };
    let mut failure = Failure {
        causes: ending.causes,
        needs_new_plan: ending.is_auto_abandoned,
        is_paused: ending.is_paused,
        has_run_record: exit != Exit::Refused && !ending.is_paused,
        ..Failure::new(exit, ending.headline)
    };

    if let Some((name, observed)) = cluster
        && !ending.broke_promise
    {
        failure = failure.cause(describe_availability(name, observed));
    }
    if !ending.hint.is_empty() {
        failure = failure.hint(ending.hint);
    }
    failure
}

/// Says whether clients are still served.
fn describe_availability(cluster: &str, observed: &Observed) -> String {
    let model = observed.model();
    let is_serving =
        observed.member_list_known && !summary::is_unverified(observed) && summary::find_alarm(observed).is_none();
    match model.fault_tolerance().filter(|_| is_serving) {
        Some(spare) => {
            let up = model.healthy_voters();
            let voters = model.voter_count();
            format!("{cluster} is still serving: {up} of {voters} voters up, can lose {spare}.")
        }
        None => summary::sentence(cluster, observed),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::observed::{MemberState, Role};
    use crate::observe::sample;
    use crate::ui::OutputOptions;
    use crate::ui::screen::Screen;

    fn observed(up: &[bool]) -> Observed {
        let members = up.iter().zip(1..).map(|(up, id)| MemberState {
            member: Some(sample::member(id)),
            standing: if *up { MemberHealth::Healthy } else { MemberHealth::Unreachable },
            role: Some(Role::Follower),
            ..MemberState::unreachable("")
        });
        Observed { members: members.collect(), member_list_known: true, ..Observed::default() }
    }

    #[test]
    fn only_an_unhealthy_cluster_causes_a_warning() {
        let warning = |observed: &Observed| {
            let (ui, captured) = Ui::captured(OutputOptions::default(), Screen::plain(200));
            warn_if_unhealthy(&ui, observed, Some(&closing::describe_health("c", observed)));
            captured.stderr()
        };
        assert_eq!(warning(&observed(&[true, true, true])), "");
        let degraded = warning(&observed(&[true, false, true]));
        assert!(degraded.starts_with("warning: c is degraded: 2 of 3"), "{degraded}");
        assert!(degraded.contains(&format!("{} is not healthy", sample::member(2).name)), "{degraded}");
        assert!(warning(&observed(&[true, false, false])).contains("c has no quorum: 1 of 3"));
        assert!(warning(&Observed::default()).starts_with("warning:"));
    }

    #[test]
    fn a_healthy_cluster_without_fault_tolerance_is_reported() {
        assert_eq!(closing::describe_health("c", &observed(&[true; 3])), "c is healthy: 3 of 3 members up.");
        assert_eq!(
            closing::describe_health("c", &observed(&[true; 2])),
            "c is healthy: 2 of 2 members up, can lose 0."
        );
    }

    #[test]
    fn a_failure_says_whether_the_cluster_serves() {
        let causes = |up: &[bool]| {
            failure_from_ending(RunResult::new(RunOutcome::Failed, "x"), Some(("c", &observed(up)))).causes
        };
        assert_eq!(causes(&[true, true, false]), ["c is still serving: 2 of 3 voters up, can lose 0."]);
        assert!(causes(&[true, false, false])[0].starts_with("c has no quorum"));
    }

    #[test]
    fn a_cluster_that_refuses_writes_is_not_called_serving() {
        let mut full = observed(&[true; 3]);
        full.members[1].alarms = Some(vec!["NOSPACE".to_owned()]);
        assert_eq!(describe_availability("c", &full), "c refuses all writes (alarm NOSPACE): 3 of 3 members up.");
    }

    #[test]
    fn a_bug_exits_with_70() {
        let failed = RunResult::new(RunOutcome::Failed, "no such condition");
        assert_eq!(failure_from_ending(RunResult { bug: true, ..failed.clone() }, None).exit.code(), 70);
        assert_eq!(failure_from_ending(failed, None).exit.code(), 1);
    }
}
