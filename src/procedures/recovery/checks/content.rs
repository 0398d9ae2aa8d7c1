//! The condition `content`.

use serde::{Deserialize, Serialize};

use crate::op::{Observations, StoreState};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse_without_hint};

/// The members have the same hash at one revision, and optionally the expected number of keys.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Content {
    /// The hosts to compare.
    pub equal_on: Vec<String>,
    /// Require responses from only a quorum. A responding member with different data still fails the check.
    #[serde(default)]
    pub quorum: bool,
    /// The name of the restored backup, for messages.
    #[serde(default)]
    pub backup: Option<String>,
    /// The revision to compare at, including any bump. Default: the highest revision among the members.
    #[serde(default)]
    pub revision: Option<u64>,
    /// The expected number of keys at that revision.
    #[serde(default)]
    pub keys: Option<u64>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Content>("content");

impl Content {
    /// The revision to compare at. An empty store is at revision 1, but its backup has 0.
    fn at(&self) -> u64 {
        self.revision.map_or(0, |revision| revision.max(1))
    }

    /// The store of the host's member, if it has reached the revision.
    fn held(&self, host: &str, observations: &Observations) -> Result<StoreState, Unmet> {
        let unknown = |reason: &str| Unmet::Unknown(format!("{host}: {reason}"));
        let store = match observations.stores(self.at())?.iter().find(|(place, _)| place == host) {
            Some((_, Ok(store))) => *store,
            Some((_, Err(reason))) => return Err(unknown(reason)),
            None => return Err(unknown("no member responded")),
        };
        if store.revision < self.at() {
            return Err(Unmet::Failed {
                detail: format!("{host} is at revision {}, before {}", store.revision, self.at()),
                hint: None,
            });
        }
        Ok(store)
    }
}

impl Condition for Content {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        if self.equal_on.is_empty() {
            return "the members' data need not be compared".to_owned();
        }
        let who = if self.quorum { "a quorum of " } else { "" };
        let mut text = format!("{who}{} hold the same", self.equal_on.join(", "));
        if let Some(backup) = &self.backup {
            text.push_str(&format!(", as backup {backup} has it"));
        }
        if let Some(revision) = self.revision {
            text.push_str(&format!(", at revision {}", revision.max(1)));
        }
        if let Some(keys) = self.keys {
            text.push_str(&format!(", {keys} keys"));
        }
        text
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let mut agree: Option<(StoreState, &str)> = None;
        let mut short = Vec::new();
        for host in &self.equal_on {
            match self.held(host, observations) {
                Err(reason) => short.push(reason),
                Ok(store) => {
                    if let Some(wanted) = self.keys.filter(|keys| *keys != store.keys) {
                        return refuse_without_hint(format!("{host} has {} keys, not {wanted}", store.keys));
                    }
                    let (one, other) = *agree.get_or_insert((store, host));
                    if one.compacted != store.compacted {
                        return Err(Unmet::Unknown(format!(
                            "{other} and {host} are not compacted up to the same revision yet"
                        )));
                    }
                    if one.hash != store.hash {
                        return refuse_without_hint(format!(
                            "{host} holds something else (hash {:08x}) than {other} (hash {:08x})",
                            store.hash, one.hash
                        ));
                    }
                }
            }
        }
        let enough = self.quorum && self.equal_on.len() - short.len() > self.equal_on.len() / 2;
        match (short.into_iter().next(), agree) {
            (Some(reason), _) if !enough => Err(reason),
            (_, Some((store, _))) => Ok(format!(
                "hash {:08x}, {} keys {}",
                store.hash,
                store.keys,
                if self.quorum { "on a quorum" } else { "everywhere" }
            )),
            (_, None) => Ok(self.describe(context)),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Content;
    use crate::op::{Observation, StoreState};
    use crate::step::condition::tests::ConditionTestExt;
    use crate::step::condition::{Unmet, Verdict};
    use crate::step::membership::tests::with_context;

    fn judged(content: &Content, stores: &[(u32, u64, u64)]) -> Verdict {
        let states = content.equal_on.iter().zip(stores).map(|(host, (hash, keys, revision))| {
            let (hash, keys, revision) = (*hash, *keys, *revision);
            let compacted = 0;
            let store = StoreState { hash, keys, revision, compacted };
            (host.clone(), Ok(store))
        });
        let observation = Observation::Hashes(states.collect());
        let mut verdict = None;
        with_context(|context| verdict = Some(content.evaluate_with(context, std::slice::from_ref(&observation))));
        verdict.unwrap()
    }

    #[test]
    fn another_hash_fewer_keys_or_an_earlier_revision_is_not_the_backup() {
        let content = Content {
            equal_on: vec!["etcd-1".to_owned(), "etcd-2".to_owned()],
            quorum: false,
            backup: Some("b".to_owned()),
            revision: Some(7),
            keys: Some(3),
        };
        assert!(judged(&content, &[(1, 3, 7), (1, 3, 9)]).is_ok());
        for (stores, fragment) in [
            ([(1, 3, 7), (2, 3, 7)], "holds something else"),
            ([(1, 3, 7), (1, 2, 7)], "has 2 keys, not 3"),
            ([(1, 3, 6), (1, 3, 7)], "at revision 6, before 7"),
        ] {
            let Err(Unmet::Failed { detail, .. }) = judged(&content, &stores) else { panic!("{stores:?} passed") };
            assert!(detail.contains(fragment), "{detail}");
        }
    }

    #[test]
    fn a_quorum_suffices_unless_a_member_has_other_data() {
        let three = ["etcd-1", "etcd-2", "etcd-3"].map(str::to_owned).to_vec();
        let content = Content { equal_on: three, quorum: true, backup: None, revision: Some(7), keys: Some(3) };
        let (right, behind, other, fewer) = ((1, 3, 7), (1, 2, 6), (2, 3, 7), (1, 2, 7));
        assert!(judged(&content, &[right, behind, right]).is_ok());
        assert!(judged(&content, &[right, right]).is_ok());
        assert!(matches!(judged(&content, &[right]), Err(Unmet::Unknown(_))));
        assert!(matches!(judged(&content, &[behind, right, behind]), Err(Unmet::Failed { .. })));
        for wrong in [other, fewer] {
            assert!(matches!(judged(&content, &[right, right, wrong]), Err(Unmet::Failed { .. })));
        }
        let all = Content { quorum: false, ..content };
        assert!(matches!(judged(&all, &[right, right, behind]), Err(Unmet::Failed { .. })));
    }
}
