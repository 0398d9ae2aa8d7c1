//! The action `debug_log.deactivation`.

use serde::{Deserialize, Serialize};

use crate::host::service::ServiceState;
use crate::op::{self, Observations};
use crate::step::actions::service_inspect::is_debug_until_restart;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext};

/// Decides how each host returns to its configured log level. Read-only.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct DebugLogDeactivation {
    /// The hosts to turn debug logging off for.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// The hosts whose etcd reads its log level only at startup.
    #[schemars(extend("x-supplied" = "inventory.hosts | selectattr('log_level_needs_restart') | names"))]
    pub needs_restart: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<DebugLogDeactivation>("debug_log.deactivation");

/// The name that `debug-log-on` gives to its override.
const OVERRIDE: &str = "debug-log";

#[derive(Debug, Default, Serialize, schemars::JsonSchema)]
pub struct Deactivation {
    /// The hosts on which etcd changes its level while it runs.
    live: Vec<String>,
    /// The hosts that have the debug override, or the timer that reverts it.
    overridden: Vec<String>,
    /// The hosts on which etcd logs at debug level until it restarts.
    restarted: Vec<String>,
    #[serde(flatten)]
    briefing: Briefing,
}

/// The state of debug logging on one host.
#[derive(Clone, Copy, Debug, Default)]
struct DebugState {
    is_running: bool,
    reads_level_at_startup: bool,
    has_override: bool,
    has_timer: bool,
    /// The override is gone, but the process was started with it.
    is_debug_until_restart: bool,
}

impl DebugState {
    fn from_service(service: &ServiceState, reads_level_at_startup: bool) -> Self {
        Self {
            is_running: service.is_active(),
            reads_level_at_startup,
            has_override: service.changes.overrides.contains_key(OVERRIDE),
            has_timer: service.changes.revert_timers.contains_key(OVERRIDE),
            is_debug_until_restart: is_debug_until_restart(service),
        }
    }

    fn can_change_live(self) -> bool {
        self.is_running && !self.reads_level_at_startup
    }

    /// A timer that is left behind would restart etcd later. On older versions, the live change cancels the timer.
    fn needs_override_removal(self) -> bool {
        self.has_override || (self.reads_level_at_startup && self.has_timer)
    }

    /// A restart would start a member that the operator has stopped, and is needless at the configured level.
    fn needs_restart(self) -> bool {
        if !self.is_running {
            return false;
        }
        self.has_override || (self.reads_level_at_startup && self.is_debug_until_restart)
    }
}

impl Fact for DebugLogDeactivation {
    type Output = Deactivation;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        "decide how each host turns off debug logging".to_owned()
    }

    fn evaluate(&self, _context: &StepContext<'_>, observations: &Observations) -> Result<Deactivation, NotDone> {
        let mut deactivation = Deactivation::default();
        for (host, service) in observations.query_hosts(&self.hosts, &op::InspectService) {
            let state = DebugState::from_service(service?, self.needs_restart.iter().any(|name| name == host));
            if state.can_change_live() {
                deactivation.live.push(host.to_owned());
            }
            if state.needs_override_removal() {
                deactivation.overridden.push(host.to_owned());
            }
            if state.needs_restart() {
                deactivation.restarted.push(host.to_owned());
            }
        }

        deactivation.briefing.result = format!("Turned off debug logging on {}", self.hosts.join(", "));
        Ok(deactivation)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn running() -> DebugState {
        DebugState { is_running: true, reads_level_at_startup: true, ..DebugState::default() }
    }

    #[test]
    fn a_stopped_member_loses_its_override_and_stays_stopped() {
        let stopped = DebugState { is_running: false, has_override: true, ..running() };

        assert!(stopped.needs_override_removal());
        assert!(!stopped.needs_restart());
        assert!(!DebugState { reads_level_at_startup: false, ..stopped }.can_change_live());
    }

    #[test]
    fn only_a_member_at_debug_level_restarts() {
        assert!(!running().needs_restart());
        assert!(!DebugState { has_timer: true, ..running() }.needs_restart());
        assert!(DebugState { has_override: true, ..running() }.needs_restart());
        assert!(DebugState { is_debug_until_restart: true, ..running() }.needs_restart());
    }

    #[test]
    fn a_timer_without_an_override_is_canceled() {
        assert!(!running().needs_override_removal());
        assert!(DebugState { has_timer: true, ..running() }.needs_override_removal());
    }

    #[test]
    fn an_old_version_needs_only_the_live_change() {
        let old =
            DebugState { reads_level_at_startup: false, has_timer: true, is_debug_until_restart: true, ..running() };

        assert!(old.can_change_live());
        assert!(!old.needs_override_removal());
        assert!(!old.needs_restart());
    }
}
