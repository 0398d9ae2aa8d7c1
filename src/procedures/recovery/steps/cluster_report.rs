//! The action `cluster.report`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::humanize::format_count;
use crate::cluster::observed::Observed;
use crate::op::{CallError, Observations, StoreState, StoreStates};
use crate::step::{Action, ActionKind, Effects, Output, Probe, Risk, SUMMARY_KEY, StepContext, observation};

/// Lists the members, and the hash, revision and number of keys of their data.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterReport {}

pub const KIND: ActionKind = ActionKind::new::<ClusterReport>("cluster.report").with_outputs(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("members", "The names of the members, with their roles."),
    Output::bool("equal", "All members have the same hash."),
    Output::text("hash", "The hash of the first member that responded, or none without any response."),
    Output::number("revision", "The revision of that member, or none."),
    Output::number("keys", "The number of keys of that member, or none."),
    Output::SUMMARY,
];

/// The names of the members with their roles, sorted.
fn describe_members(observed: &Observed) -> Vec<String> {
    let mut members = Vec::new();
    for member in observation::members(observed) {
        let name = if member.has_started() { member.name.clone() } else { member.id.to_string() };
        let learner = if member.learner { ", a learner" } else { "" };
        let leads = if observed.leader == Some(member.id) { ", leads" } else { "" };
        members.push(format!("{name}{learner}{leads}"));
    }
    members.sort();
    members
}

fn describe_store(host: &str, store: &Result<StoreState, String>) -> String {
    match store {
        Ok(store) => format!("{host}: hash {:08x}, revision {}, {} keys", store.hash, store.revision, store.keys),
        Err(reason) => format!("{host}: {reason}"),
    }
}

fn report(observed: &Observed, queried: Result<&StoreStates, &CallError>) -> Value {
    let members = describe_members(observed);

    let stores = queried.map_or(&[][..], Vec::as_slice);
    let known: Vec<&StoreState> = stores.iter().filter_map(|(_, store)| store.as_ref().ok()).collect();
    // The list is empty if the query has failed. Nothing was compared then.
    let is_complete = !stores.is_empty() && known.len() == stores.len();
    let equal = is_complete && known.windows(2).all(|pair| pair[0].hash == pair[1].hash);
    let first = known.first();

    let held = match (queried, first) {
        (Err(error), _) => format!("hash, revision and keys are unknown: {error}"),
        (Ok(_), Some(first)) if equal => {
            let keys = format_count(first.keys, "key", "keys");
            format!("each holds the same: hash {:08x}, revision {}, {keys}", first.hash, first.revision)
        }
        // A member that is still behind the others reports no hash. An earlier step has waited for equal content.
        (Ok(_), _) => stores.iter().map(|(host, store)| describe_store(host, store)).collect::<Vec<_>>().join("\n"),
    };

    json!({
        "members": members,
        "equal": equal,
        "hash": first.map(|store| format!("{:08x}", store.hash)),
        "revision": first.map(|store| store.revision),
        "keys": first.map(|store| store.keys),
        SUMMARY_KEY: format!("{}: {}\n{held}", format_count(members.len() as u64, "member", "members"), members.join("; ")),
    })
}

impl Action for ClusterReport {
    fn effects(&self) -> Effects {
        Effects::NONE
    }

    fn risk(&self) -> Risk {
        Risk::ReadOnly
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        "report members, hash, revision and keys".to_owned()
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let observed = observations.cluster();
        let stores = observations.stores(0);
        Ok(report(observed?, stores))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::Fault;

    #[test]
    fn what_differs_is_not_called_the_same() {
        let store = |hash| StoreState { hash, keys: 3, revision: 7, compacted: 0 };
        let of = |hash| ("etcd-1".to_owned(), Ok(store(hash)));
        let observed = Observed::default();
        let same = report(&observed, Ok(&vec![of(1), of(1)]));
        assert_eq!((&same["equal"], &same["keys"]), (&json!(true), &json!(3)));
        assert!(same[SUMMARY_KEY].as_str().unwrap().contains("hash 00000001, revision 7, 3 keys"));
        assert_eq!(report(&observed, Ok(&vec![of(1), of(2)]))["equal"], json!(false));
        let failed = ("etcd-2".to_owned(), Err("no answer".to_owned()));
        assert_eq!(report(&observed, Ok(&vec![of(1), failed]))["equal"], json!(false));
    }

    #[test]
    fn members_are_not_called_equal_without_any_hash() {
        assert_eq!(report(&Observed::default(), Ok(&Vec::new()))["equal"], json!(false));
    }

    #[test]
    fn unknown_values_are_null_and_the_summary_has_the_error() {
        let error = CallError::new(Fault::Timeout, "query the hash", "etcd-1", "timed out");
        let no_response = vec![("etcd-1".to_owned(), Err(error.to_string()))];

        for queried in [Err(&error), Ok(&no_response)] {
            let output = report(&Observed::default(), queried);

            for key in ["hash", "revision", "keys"] {
                assert_eq!(output.get(key), Some(&Value::Null), "{output}");
            }
            assert_eq!(output["equal"], json!(false));
            assert!(output[SUMMARY_KEY].as_str().unwrap().contains("timed out"), "{output}");
        }
    }
}
