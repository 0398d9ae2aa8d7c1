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

/// The store of the member on a host.
#[derive(Clone, Copy)]
struct HostStore<'a> {
    host: &'a str,
    store: StoreState,
}

impl Content {
    /// The revision to compare at. An empty store is at revision 1, but its backup has 0.
    fn compared_revision(&self) -> u64 {
        self.revision.map_or(0, |revision| revision.max(1))
    }

    /// The store of the host's member, if it has reached the revision.
    fn read_store(&self, host: &str, observations: &Observations) -> Result<StoreState, Unmet> {
        let revision = self.compared_revision();
        let unknown = |reason: &str| Unmet::Unknown(format!("{host}: {reason}"));
        let store = match observations.stores(revision)?.iter().find(|(place, _)| place == host) {
            Some((_, Ok(store))) => *store,
            Some((_, Err(reason))) => return Err(unknown(reason)),
            None => return Err(unknown("no member responded")),
        };

        if store.revision < revision {
            return Err(Unmet::Failed {
                detail: format!("{host} is at revision {}, before {revision}", store.revision),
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
        let mut first: Option<HostStore<'_>> = None;
        let mut unread = Vec::new();
        for host in &self.equal_on {
            let store = match self.read_store(host, observations) {
                Ok(store) => store,
                Err(reason) => {
                    unread.push(reason);
                    continue;
                }
            };

            if let Some(wanted) = self.keys
                && wanted != store.keys
            {
                return refuse_without_hint(format!("{host} has {} keys, not {wanted}", store.keys));
            }

            // A hash covers only what compaction has left, so equal data can have different hashes until then.
            let reference = *first.get_or_insert(HostStore { host, store });
            if reference.store.compacted != store.compacted {
                return Err(Unmet::Unknown(format!(
                    "{} and {host} are not compacted up to the same revision yet",
                    reference.host
                )));
            }
            if reference.store.hash != store.hash {
                return refuse_without_hint(format!(
                    "{host} holds something else (hash {:08x}) than {} (hash {:08x})",
                    store.hash, reference.host, reference.store.hash
                ));
            }
        }

        let compared = self.equal_on.len() - unread.len();
        let may_skip_unread = self.quorum && compared > self.equal_on.len() / 2;
        if !may_skip_unread && let Some(reason) = unread.into_iter().next() {
            return Err(reason);
        }

        let Some(HostStore { store, .. }) = first else { return Ok(self.describe(context)) };
        let scope = if self.quorum { "on a quorum" } else { "everywhere" };
        Ok(format!("hash {:08x}, {} keys {scope}", store.hash, store.keys))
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
