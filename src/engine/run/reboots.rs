//! Delays a resume until the hosts that the run was rebooting are back.

use std::time::Duration;

use jiff::{SignedDuration, Timestamp};

use super::interrupt::Interrupt;
use super::recorder::Recorder;
use crate::engine::event::EventKind;
use crate::engine::plan::types::PlannedStep;
use crate::observe;
use crate::op::host::BOOT_ID;
use crate::op::query::HOST_QUERY_TIMEOUT;
use crate::op::{Observation, Query};
use crate::procedures::maintenance::steps::host_reboot::HostReboot;
use crate::step::Action as _;

const PAUSE: Duration = Duration::from_secs(1);

/// Waits for each rebooting host to respond, up to the timeout of its step.
pub(super) async fn wait_for_hosts(recorder: &Recorder<'_>, interrupt: &Interrupt) {
    let plan = recorder.plan;
    let transport = recorder.transport;
    for (step, call) in plan.calls().filter(|(_, call)| call.effects().reboots()) {
        let Some(host) = call.host.as_deref() else { continue };
        let Some(until) = find_reboot_deadline(recorder, step, host) else { continue };

        while transport.now() < until && !interrupt.is_stop_requested() {
            let observation =
                observe::execute_query(&Query::stat(host, BOOT_ID), &plan.cluster, transport, HOST_QUERY_TIMEOUT).await;
            let Observation::Failed(error) = observation else { break };
            if error.is_final_login_failure() {
                break;
            }

            recorder.show(EventKind::Waiting {
                step: step.path.clone(),
                host: Some(host.to_owned()),
                text: format!("{host} is still rebooting: {error}"),
            });
            transport.pause(PAUSE).await;
        }
    }
}

/// Returns `None` unless the step has started a reboot of this host whose outcome is unknown.
fn find_reboot_deadline(recorder: &Recorder<'_>, step: &PlannedStep, host: &str) -> Option<Timestamp> {
    let started_at = recorder
        .with_state(|state| state.call(&step.path, Some(host)).filter(|call| call.is_in_doubt())?.started_at)?;

    let timeout = step.within.unwrap_or_else(|| HostReboot { starts_etcd: true }.default_timeout());
    started_at.checked_add(SignedDuration::try_from(timeout.0).unwrap_or_default()).ok()
}
