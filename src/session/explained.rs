//! Which losses the runs of this machine can have caused or undone.

use jiff::Timestamp;
use serde_json::Value;

use crate::cluster::member::Member;
use crate::engine::plan::types::PlannedCall;
use crate::engine::run::store::Stored;
use crate::observe::losses::{LookResult, Lost};
use crate::observe::record::LastKnown;
use crate::session::Context;

/// The effect of a call on the cluster's data and members.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum Effect {
    /// A restore, old data that is put back, or a new cluster. The operator has chosen the data.
    ReplacesData,
    /// `force-new-cluster`, which continues this cluster ID with the data of one member.
    KeepsSurvivor {
        cluster: String,
    },
    /// `None`: the member was not known when the plan was made.
    RemovesMember(Option<String>),
    RestoresKeys {
        deletes: bool,
    },
}

impl Effect {
    /// The effects of these calls of one run.
    pub(super) fn of<'a>(calls: impl Iterator<Item = &'a PlannedCall> + Clone) -> Vec<Self> {
        // A restore into a staging directory changes nothing until etcd is started on it.
        let starts = calls.clone().any(|call| matches!(call.action.name.as_str(), "service.start" | "service.restart"));
        let effect = |call: &PlannedCall| {
            let with = &call.action.with;
            let text = |key: &str| with.get(key).and_then(Value::as_str).map(str::to_owned);
            match call.action.name.as_str() {
                "etcd.swap" => Some(Self::ReplacesData),
                "etcd.restore" | "file.swap" if starts => Some(Self::ReplacesData),
                "etcd.configure" if with["state"] == "new" => Some(Self::ReplacesData),
                "etcd.force_new_cluster" => Some(Self::KeepsSurvivor { cluster: text("cluster").unwrap_or_default() }),
                "member.remove" => Some(Self::RemovesMember(text("member"))),
                "keys.restore" => Some(Self::RestoresKeys { deletes: with["removed"] != 0 }),
                _ => None,
            }
        };
        calls.filter_map(effect).collect()
    }

    pub(super) fn rewrites_history(&self) -> bool {
        matches!(self, Self::ReplacesData | Self::KeepsSurvivor { .. })
    }
}

/// Whether runs since the record explain the loss.
pub(super) fn is_explained(context: &Context, seen: &LookResult<'_>, before: &LastKnown, lost: &Lost) -> bool {
    // Only a later run can undo a loss that is already known.
    let since = before.finding(lost).map_or(&before.at, |finding| &finding.found);
    let Ok(since) = since.parse::<Timestamp>() else {
        return false;
    };
    let store = context.runs();
    let runs = store.list().unwrap_or_default();
    let recent = runs.iter().filter(|run| {
        let modified = std::fs::metadata(store.journal_of(run)).and_then(|journal| journal.modified());
        !before.seen_runs.contains(run) && modified.is_ok_and(|at| Timestamp::try_from(at).is_ok_and(|at| at >= since))
    });
    let own = recent.filter_map(|run| store.load(run).ok()).filter(|run| run.plan.cluster.name == before.cluster);
    let effects: Vec<Effect> = own.flat_map(|run| begun(&run)).collect();
    explain(&effects, seen, before, lost)
}

fn begun(run: &Stored) -> Vec<Effect> {
    let calls = run.plan.calls().filter(|(step, call)| {
        let state = run.state.call(&step.path, call.host.as_deref());
        state.is_some_and(|call| call.attempts > 0)
    });
    let calls: Vec<&PlannedCall> = calls.map(|(_, call)| call).collect();
    Effect::of(calls.into_iter())
}

fn explain(effects: &[Effect], seen: &LookResult<'_>, before: &LastKnown, lost: &Lost) -> bool {
    let is_new = before.finding(lost).is_none();
    let explains = |effect: &Effect| match (effect, lost) {
        (Effect::ReplacesData, _) | (Effect::KeepsSurvivor { .. }, Lost::Members { .. }) => true,
        (Effect::KeepsSurvivor { cluster }, Lost::Cluster { now }) => is_new && *cluster == now.to_string(),
        // A survivor that had lost its data as well brings nothing back.
        (Effect::KeepsSurvivor { .. }, Lost::Revision { .. }) => {
            is_new || seen.observed.read_revision >= before.revision
        }
        (Effect::RestoresKeys { deletes }, Lost::Keys) => is_new && *deletes || seen.has_most_keys(before),
        _ => false,
    };
    let removes = |effect: &Effect, member: &Member| match effect {
        Effect::RemovesMember(Some(word)) => {
            let host = seen.cluster.host_of_member(member).map(|host| &host.name);
            *word == member.id.to_string() || *word == member.name || Some(word) == host
        }
        other => *other == Effect::RemovesMember(None),
    };
    let all_removed = |names: &[String]| {
        let mut gone = before.members.iter().filter(|member| names.contains(&member.name));
        gone.all(|member| effects.iter().any(|effect| removes(effect, member)))
    };
    effects.iter().any(explains) || matches!(lost, Lost::Members { names } if all_removed(names))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::host::ClusterConfig;
    use crate::cluster::member::Id;
    use crate::cluster::observed::Observed;
    use crate::observe::losses::UnexplainedLoss;
    use crate::observe::sample::member;

    #[test]
    fn a_run_explains_only_what_it_can_have_caused_or_undone() {
        let (cluster, observed) =
            (ClusterConfig::default(), Observed { read_revision: Some(5), ..Observed::default() });
        let seen = LookResult { cluster: &cluster, observed: &observed, keys: Some(0), now: Timestamp::UNIX_EPOCH };
        let members = (1..=3).map(member).collect();
        let mut before = LastKnown { revision: Some(100), keys: Some(90), members, ..LastKnown::default() };
        let gone = |names: &[&str]| Lost::Members { names: names.iter().map(ToString::to_string).collect() };
        let fell = Lost::Revision { to: 5 };

        let removal = [Effect::RemovesMember(Some("3".to_owned()))];
        assert!(explain(&removal, &seen, &before, &gone(&["etcd-3"])));
        assert!(!explain(&removal, &seen, &before, &gone(&["etcd-2", "etcd-3"])));
        assert!(!explain(&removal, &seen, &before, &fell));
        assert!(!explain(&[Effect::RestoresKeys { deletes: false }], &seen, &before, &Lost::Keys));

        let survivor = [Effect::KeepsSurvivor { cluster: "7".to_owned() }];
        assert!(explain(&survivor, &seen, &before, &fell));
        assert!(!explain(&survivor, &seen, &before, &Lost::Cluster { now: Id(8) }));
        before.findings.push(UnexplainedLoss { lost: fell.clone(), found: String::new(), away: Vec::new() });
        assert!(!explain(&survivor, &seen, &before, &fell), "the data was lost before, and is not back");
        assert!(explain(&[Effect::ReplacesData], &seen, &before, &fell));
    }
}
