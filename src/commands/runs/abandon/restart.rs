//! Starts etcd where an abandoned run had stopped it only temporarily. A start that keeps failing must not keep the run from ending.

use serde_json::json;

use crate::base::hint::{Hint, etcdops};
use crate::base::join::join_all;
use crate::base::quote::join;
use crate::connect::RealTransport;
use crate::engine::event::CallEnd;
use crate::engine::plan::types::PlannedStep;
use crate::engine::run::left_behind;
use crate::engine::run::store::StoredRun;
use crate::host::service::ServiceState;
use crate::observe;
use crate::op::Query;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::session::act::{self, non_empty_parameters};
use crate::session::input::act_options::ActOptions;
use crate::session::settings::Settings;
use crate::session::{Context, Failure};
use crate::step::effects::ServiceEffect;

/// What to do about an etcd that the run has not started again.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Restart {
    /// Nothing has tried to start etcd yet.
    First,
    /// An earlier start never reached the host, so another one may succeed.
    Retry,
    /// An earlier start reached the host, and etcd is not running. Holds the error, if the run has recorded it.
    Skip(Option<String>),
}

impl Restart {
    /// The decision after an earlier start. `None`: etcd is running. A start that reaches the host disarms the host's own restart timer.
    fn after(failure: Option<&str>, service: Option<&ServiceState>) -> Option<Self> {
        match service {
            Some(service) if service.is_active() && service.process.main_pid.is_some() => None,
            Some(service) if !service.changes.restart_timer_armed => Some(Self::Skip(failure.map(str::to_owned))),
            _ => Some(Self::Retry),
        }
    }
}

/// The hosts on which a run still has to start etcd.
pub(super) struct Restarts(Vec<(String, Restart)>);

impl Restarts {
    pub(super) async fn find(stored: &StoredRun, transport: &RealTransport) -> Self {
        let plan = &stored.plan;
        let state = &stored.state;
        let owed = left_behind::find_release_steps(plan, state).into_iter().flat_map(PlannedStep::with_calls);
        let starts = owed
            .filter(|(_, call)| matches!(call.effects().service, Some(ServiceEffect::Starts { unfence: false, .. })));
        let decisions = starts.map(async |(step, call)| {
            let host = call.host.clone()?;
            let failure = match state.call(&step.path, Some(&host)).and_then(|call| call.end.as_ref()) {
                Some(CallEnd::Failed { why: reason, .. }) => Some(reason.as_str()),
                _ => None,
            };
            // If the run is already abandoned, the previous `runs abandon` has tried the start.
            if failure.is_none() && !state.abandoned {
                return Some((host, Restart::First));
            }
            let observation =
                observe::execute_query(&Query::service(&host), &plan.cluster, transport, HOST_QUERY_TIMEOUT).await;
            Some((host, Restart::after(failure, observation.read().ok())?))
        });
        Self(join_all(decisions).await.into_iter().flatten().collect())
    }

    /// The hosts on which [`Self::run`] starts etcd.
    pub(super) fn hosts(&self) -> Vec<&str> {
        let started = self.0.iter().filter(|(_, restart)| !matches!(restart, Restart::Skip(_)));
        started.map(|(host, _)| host.as_str()).collect()
    }

    /// Starts etcd in a new run, which the operator has already confirmed, and reports where etcd stays down. Only a start that fails for the
    /// first time is an error.
    pub(super) async fn run(
        &self,
        context: &Context,
        settings: &Settings,
        transport: &RealTransport,
    ) -> Result<(), Failure> {
        let ui = &context.ui;
        for (host, restart) in &self.0 {
            if let Restart::Skip(failure) = restart {
                let cause = failure.as_ref().map_or_default(|reason| format!(": {reason}"));
                ui.warn(&format!("etcd is not running on {host}. Its last start failed and is not repeated{cause}"));
                ui.hint(suggest_start(&[host.as_str()]));
            }
        }

        let hosts = self.hosts();
        if hosts.is_empty() {
            return Ok(());
        }

        let options = ActOptions { yes: true, ..ActOptions::default() };
        let parameters = non_empty_parameters([("hosts", json!(hosts))]);
        let Err(failure) = act::plan_and_run_on(context, &options, settings, transport, "start", &parameters).await
        else {
            return Ok(());
        };

        let hint = suggest_start(&hosts);
        let hosts = join(hosts);
        if self.0.iter().any(|(_, restart)| *restart == Restart::First) {
            return Err(failure.cause(format!("The run was abandoned, and etcd is still stopped on {hosts}.")));
        }
        ui.warn(&format!("etcd is not running on {hosts}. Its start failed again: {}", failure.one_line()));
        ui.hint(hint);
        Ok(())
    }
}

fn suggest_start(hosts: &[&str]) -> Hint {
    Hint::when("find the cause", etcdops("health")).line(Hint::after("once it is fixed", etcdops("start").args(hosts)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::service::{ChangesState, ProcessState, UnitState};

    #[test]
    fn a_start_is_repeated_only_if_it_never_reached_the_host() {
        let service = |active: &str, main_pid, restart_timer_armed| ServiceState {
            unit: UnitState { active: active.into(), ..UnitState::default() },
            process: ProcessState { main_pid, ..ProcessState::default() },
            changes: ChangesState { restart_timer_armed, ..ChangesState::default() },
            ..ServiceState::default()
        };
        let after = |service: Option<&ServiceState>| Restart::after(Some("crashed"), service);
        let skip = Some(Restart::Skip(Some("crashed".to_owned())));
        assert_eq!(after(Some(&service("failed", None, false))), skip);
        assert_eq!(after(Some(&service("activating", None, false))), skip, "a crash loop");
        assert_eq!(after(Some(&service("inactive", None, true))), Some(Restart::Retry), "the timer is still armed");
        assert_eq!(after(None), Some(Restart::Retry), "the host is unreachable");
        assert_eq!(after(Some(&service("active", Some(7), false))), None);
    }
}
