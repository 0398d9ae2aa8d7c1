//! `--manual`: the commands that a person would type for a call of a plan.

use std::collections::BTreeMap;

use crate::base::sort::CollectMap;
use crate::cluster::host::Host;
use crate::cluster::url_policy::UrlPolicy;
use crate::cluster::version::Version;
use crate::engine::plan::types::{CALL_TIMEOUT, Plan, PlannedCall, PlannedStep};
use crate::engine::registry;
use crate::host::service::ServiceState;
use crate::op::etcd::EtcdOp;
use crate::op::{Call, CallTarget};
use crate::procedures::health::next_start::ask as ask_for_units;
use crate::step::Risk;
use crate::step::effects::SettingsEffect;
use crate::transport::Transport;

/// The service state by host name.
pub(crate) type ServiceStates = BTreeMap<String, ServiceState>;

/// Inspects the services whose settings the plan overrides. The manual commands depend on where those settings are
/// defined.
pub(in crate::session) async fn inspect_overridden_services(plan: &Plan, transport: &dyn Transport) -> ServiceStates {
    let calls = plan.steps.iter().flat_map(|step| &step.calls);
    let calls = calls.filter(|call| matches!(call.effects().settings, Some(SettingsEffect::Overrides(_))));
    let hosts: Vec<&Host> = calls.filter_map(|call| plan.cluster.host(call.host.as_deref()?)).collect();
    ask_for_units(&hosts, transport, CALL_TIMEOUT.0).await.into_iter().collect_map()
}

/// The commands to type for a call.
pub(crate) fn list_manual_commands(
    plan: &Plan,
    step: &PlannedStep,
    call: &PlannedCall,
    services: &ServiceStates,
) -> Vec<String> {
    let Ok(action) = registry::build_action(&call.action) else {
        return Vec::new();
    };

    let context = plan.context(step, call);
    let service = call.host.as_ref().and_then(|host| services.get(host));
    let calls = action.manual_calls(&context);
    if let Some(line) = format_leader_transfer(plan, call) {
        return vec![line];
    }

    if calls.is_empty() && action.risk() > Risk::ReadOnly {
        // The command depends on the result of an earlier step or query.
        return vec![format!("# {}", plan.replace_member_ids(&action.describe(&context)))];
    }

    calls
        .iter()
        .map(|manual_call| crate::op::manual::format_manual_commands(manual_call, &plan.cluster, service))
        .filter(|line| !line.is_empty())
        .collect()
}

/// The command that transfers leadership away from a member. etcd rejects it if that member is no longer the leader.
fn format_leader_transfer(plan: &Plan, call: &PlannedCall) -> Option<String> {
    let former_leader = call.effects().former_leader()?;
    let model = &plan.baseline.model;
    let leaving =
        model.find(former_leader).ok()?.filter(|member| member.version.is_none_or(Version::can_transfer_leadership))?;

    let is_in_plan = |host: &str| plan.hosts().contains(&host);
    let candidates = model.voters().filter(|member| member.up && member.id != leaving.id);
    let successor = candidates.min_by_key(|member| member.host.as_deref().is_some_and(is_in_plan))?;

    let host = leaving.host.as_deref().and_then(|host| plan.cluster.host(host));
    let endpoint = host.and_then(|host| host.client_url.clone());
    let to = CallTarget::Etcd {
        endpoint: endpoint
            .or_else(|| UrlPolicy::of(&plan.cluster).pick_client_url(&leaving.client_urls).map(str::to_owned))?,
        op: EtcdOp::MoveLeader { to: successor.id? },
    };
    let call = Call { to, timeout: CALL_TIMEOUT };
    let command = crate::op::manual::format_manual_commands(&call, &plan.cluster, None);
    Some(format!("{command}  # only if {} leads", leaving.name))
}
