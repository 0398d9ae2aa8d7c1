//! The limits of a plan that runs without a reader. They hold whatever the decision and the runbook have done.

use crate::base::hint::etcdops;
use crate::engine::plan::impact::DataLoss;
use crate::engine::plan::types::Plan;
use crate::procedures::repair::members::Reason;
use crate::step::Effects;

pub(super) fn find_violation(plan: &Plan) -> Option<Reason> {
    if !plan.is_built_in() {
        let text = "A runbook of the repair is overridden, and only the built-in ones run unattended.";
        return Some(Reason::new(text, etcdops("runbooks list")));
    }

    let violation = if !plan.accepted.is_empty() || !plan.dead.is_empty() {
        "override a safety check"
    } else if plan.is_recovery() || plan.data_loss(&plan.pending_steps(|_| false)) != DataLoss::None {
        "risk losing writes"
    } else if plan.steps.iter().any(|step| step.outage.is_some()) {
        "interrupt the cluster"
    } else if !plan.has_effect(Effects::takes_snapshot) {
        "run without a backup"
    } else {
        return None;
    };
    Some(Reason::new(format!("The repair would {violation}."), etcdops("recover")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::engine::plan::sample::{call, plan, step};
    use crate::step::Risk;

    fn violation(change: impl FnOnce(&mut Plan)) -> String {
        let backup = step("backup", Risk::Change, vec![call(None, "backup.take", "take a snapshot")]);
        let mut plan = Plan { accepted: Vec::new(), steps: vec![backup], ..plan() };
        change(&mut plan);
        find_violation(&plan).map_or_default(|reason| reason.text)
    }

    #[test]
    fn no_plan_with_an_override_a_loss_or_an_outage_runs_unattended() {
        assert_eq!(violation(|_| {}), "");
        assert!(violation(|plan| plan.runbook = "own".to_owned()).contains("overridden"));
        assert!(violation(|plan| plan.accepted.push("quorum".to_owned())).contains("override a safety check"));
        assert!(violation(|plan| plan.dead.push("etcd-3".to_owned())).contains("override a safety check"));
        assert!(violation(|plan| plan.summary.data_loss = Some("writes".to_owned())).contains("losing writes"));
        assert!(violation(|plan| plan.runbook = "recover-full".to_owned()).contains("losing writes"));
        assert!(violation(|plan| plan.steps[0].outage = Some("no quorum".to_owned())).contains("interrupt"));
        assert!(violation(|plan| plan.steps.clear()).contains("without a backup"));
    }
}
