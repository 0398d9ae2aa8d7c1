//! Replays a transaction in etcd's order: all comparisons, then all checks, then the steps.

use super::super::admission::Verdict;
use super::super::compare::{Holds, compare_leniently, compare_strictly};
use super::super::request::{Compare, Txn, TxnStep, result, target};
use super::super::state::UncertainEffect;
use super::{Effect, Replay};

/// The steps of a transaction, including those of nested ones.
#[derive(Default)]
struct Path {
    taken: Vec<TxnStep>,
    /// The steps that etcd may have taken instead.
    alternatives: Vec<TxnStep>,
    passed: Vec<Compare>,
    is_guessed: bool,
}

impl Path {
    fn add_alternatives(&mut self, steps: Vec<TxnStep>) {
        self.is_guessed = true;
        for step in steps {
            match step.txn {
                Some(nested) => self.add_alternatives([nested.success, nested.failure].concat()),
                None => self.alternatives.push(step),
            }
        }
    }
}

impl Replay<'_> {
    pub(super) fn run_transaction(&mut self, index: u64, txn: Txn, verdict: Verdict) -> Effect {
        let mut path = Path::default();
        self.choose_path(index, txn, &mut path);

        let verdict = path.taken.iter().map(|step| self.check_step(index, step)).fold(verdict, Verdict::max);
        self.doubt = match verdict {
            Verdict::Refused if !path.is_guessed => return Effect::Unchanged,
            Verdict::Accepted if !path.is_guessed => UncertainEffect::None,
            Verdict::Accepted => UncertainEffect::Condition,
            Verdict::Refused | Verdict::Doubtful => UncertainEffect::Refusal,
        };
        if verdict == Verdict::Refused {
            path.alternatives.append(&mut path.taken);
        }
        if !path.taken.iter().chain(&path.alternatives).any(|step| step.put.is_some() || step.delete.is_some()) {
            return Effect::Unchanged;
        }

        self.learn_from_comparisons(index, &path.passed);
        for step in path.alternatives {
            if let Some(put) = step.put {
                self.mark_doubtful(index, put.key);
            } else if let Some(delete) = step.delete {
                self.mark_deletion_doubtful(index, delete);
            }
        }

        let mut effect = Effect::Unchanged;
        for step in path.taken {
            if let Some(put) = step.put {
                self.apply_put(index, put);
                effect = Effect::Changed;
            } else if let Some(delete) = step.delete {
                effect = effect.max(self.apply_delete(index, delete));
            }
        }
        if self.doubt == UncertainEffect::None { effect } else { Effect::Unknown }
    }

    fn choose_path(&self, index: u64, txn: Txn, path: &mut Path) {
        // Entries that the databases have applied only fill gaps in them, and their revisions are rarely known.
        let decide = if self.is_past_databases { compare_strictly } else { compare_leniently };
        let results = txn.compare.iter().map(|compare| decide(&self.state_before(index, &compare.key), compare));
        let holds = results.min().unwrap_or(Holds::Yes);

        let (taken, other) = match holds {
            Holds::Yes | Holds::Probably => {
                path.passed.extend(txn.compare);
                (txn.success, txn.failure)
            }
            Holds::No | Holds::ProbablyNot => (txn.failure, txn.success),
            Holds::Unknown => (Vec::new(), [txn.success, txn.failure].concat()),
        };
        if !matches!(holds, Holds::Yes | Holds::No) {
            path.add_alternatives(other);
        }

        for step in taken {
            match step.txn {
                Some(nested) => self.choose_path(index, nested, path),
                None => path.taken.push(step),
            }
        }
    }

    /// If one step fails its check, etcd refuses the whole transaction.
    fn check_step(&self, index: u64, step: &TxnStep) -> Verdict {
        // The revision may be compacted, which not even all members of one cluster notice.
        if step.range.as_ref().is_some_and(|range| range.revision != 0) {
            return Verdict::Doubtful;
        }
        let Some(put) = &step.put else { return Verdict::Accepted };

        let mut verdict = Verdict::Accepted;
        if put.lease != 0 {
            verdict = Verdict::requiring(self.admission.has_lease(put.lease));
        }
        if put.keep_value || put.keep_lease {
            let before = self.state_before(index, &put.key);
            verdict = verdict.max(Verdict::requiring(before.exists.filter(|_| !before.is_doubtful())));
        }
        verdict
    }

    /// After a successful comparison, the key has the revision or version that the client names.
    fn learn_from_comparisons(&mut self, index: u64, compares: &[Compare]) {
        for compare in compares.iter().filter(|compare| compare.result == result::EQUAL) {
            let read = |number: i64| u64::try_from(number).ok().filter(|number| *number > 0);
            let before = self.state_before(index, &compare.key);
            let mut state = before.clone();
            match compare.target {
                target::VERSION => state.version = state.version.or(read(compare.version)),
                target::MODIFIED => {
                    state.modified = state.modified.or(read(compare.modified));
                    self.revision_floor = self.revision_floor.max(read(compare.modified).unwrap_or_default());
                }
                _ => continue,
            }
            if state != before {
                state.exists = Some(true);
                state.doubt = state.doubt.max(self.doubt);
                self.keys.insert(compare.key.clone(), state);
            }
        }
    }
}
