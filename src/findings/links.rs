//! Which members can open new connections to each other's peer URLs, and what that means for quorum.
//!
//! A link counts for quorum only if it works in both directions. Raft can run over the connections of one member alone,
//! but etcd keeps sending into an open connection that a firewall has cut, and elections fail until TCP gives up.

use std::collections::BTreeMap;

use super::{Gap, Outcome};

/// The tested peer connections. A member is named by its host, or by its endpoint if the inventory has no host for it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Links {
    /// The result for each source and destination. A failure has the cause.
    pub tested: BTreeMap<(String, String), Outcome<String>>,
}

/// How many voters the cluster can lose, whichever they are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tolerance {
    /// If no untested link works.
    pub verified: usize,
    /// If every untested link works.
    pub at_most: usize,
}

impl Links {
    /// Whether `from` can open a new connection to `to`.
    pub fn connection(&self, from: &str, to: &str) -> Outcome<String> {
        let untested = || Outcome::NotChecked(Gap::Unavailable(format!("the link from {from} to {to} was not tested")));
        self.tested.get(&(from.to_owned(), to.to_owned())).cloned().unwrap_or_else(untested)
    }

    /// Whether either member can connect to the other. A failure explains an outage, but a pass does not exclude one.
    pub fn between(&self, one: &str, other: &str) -> Outcome<String> {
        match (self.connection(one, other), self.connection(other, one)) {
            (Outcome::Passed, _) | (_, Outcome::Passed) => Outcome::Passed,
            (Outcome::Failed(cause), Outcome::Failed(_)) => {
                Outcome::Failed(format!("{one} and {other} cannot reach each other ({cause})"))
            }
            (Outcome::NotChecked(gap), _) | (_, Outcome::NotChecked(gap)) => Outcome::NotChecked(gap),
        }
    }

    /// Whether quorum may depend on the link between two members.
    fn check_both_directions(&self, one: &str, other: &str) -> Outcome<String> {
        match (self.connection(one, other), self.connection(other, one)) {
            (Outcome::Passed, Outcome::Passed)
            | (Outcome::Failed(_), Outcome::Failed(_))
            | (Outcome::NotChecked(_), Outcome::NotChecked(_)) => self.between(one, other),
            (Outcome::Failed(_), _) => self.reached(other, &[one]),
            (_, Outcome::Failed(_)) => self.reached(one, &[other]),
            // One member without a host or without SSH must not block changes to the others, so this is only a warning.
            (Outcome::NotChecked(gap), Outcome::Passed) | (Outcome::Passed, Outcome::NotChecked(gap)) => {
                Outcome::NotChecked(Gap::Unavailable(gap.reason().to_owned()))
            }
        }
    }

    /// Whether each of `others` can open a new connection to `member`. `others` may include the member itself.
    pub fn reached(&self, member: &str, others: &[impl AsRef<str>]) -> Outcome<String> {
        let mut result = Outcome::Passed;
        for from in others.iter().map(AsRef::as_ref).filter(|from| *from != member) {
            match self.connection(from, member) {
                Outcome::Passed => {}
                Outcome::Failed(cause) => return Outcome::Failed(format!("{from} cannot reach {member} ({cause})")),
                Outcome::NotChecked(gap) => result = Outcome::NotChecked(gap),
            }
        }
        result
    }

    /// Whether the voters in `up` can elect a leader over new connections once those in `stopped` are down.
    ///
    /// `up` has the healthy voters and no learners. `needed` is the quorum after the change.
    pub fn quorum_without(
        &self,
        up: &[impl AsRef<str>],
        stopped: &[impl AsRef<str>],
        needed: usize,
    ) -> Outcome<String> {
        let stays = |name: &&str| stopped.iter().all(|other| other.as_ref() != *name);
        let left: Vec<&str> = up.iter().map(AsRef::as_ref).filter(stays).collect();
        if left.len() < needed {
            return Outcome::Failed(format!("{} of the {needed} voters needed for quorum would be up", left.len()));
        }
        if self.can_elect(&left, needed, Untested::Broken) {
            return Outcome::Passed;
        }

        let possible = self.can_elect(&left, needed, Untested::Working);
        let pairs = left.iter().enumerate().flat_map(|(at, one)| left[at + 1..].iter().map(move |other| (one, other)));
        let outcomes = pairs.map(|(one, other)| self.check_both_directions(one, other));
        let mut gaps = Vec::new();
        let mut broken = Vec::new();
        for outcome in outcomes {
            match outcome {
                Outcome::NotChecked(gap) if possible => gaps.push(gap),
                Outcome::Failed(text) => broken.push(text),
                Outcome::Passed | Outcome::NotChecked(_) => {}
            }
        }

        // A failed test is the reason only if the quorum depends on its link.
        let needs_failed_test = !self.can_elect(&left, needed, Untested::WorkingIfUntestable);
        let gap = gaps.into_iter().find(|gap| matches!(gap, Gap::Failed(_)) == needs_failed_test);
        match gap {
            Some(gap) => Outcome::NotChecked(gap),
            None => Outcome::Failed(broken.join(", and ")),
        }
    }

    /// How many of the healthy voters in `up` can fail before fewer than `needed` of them can work together.
    pub fn tolerance(&self, up: &[impl AsRef<str>], needed: usize) -> Tolerance {
        let up: Vec<&str> = up.iter().map(AsRef::as_ref).collect();
        let spare = up.len().saturating_sub(needed);
        let most = |untested| (1..=spare).take_while(|lost| self.survives(&up, 0, *lost, needed, untested)).count();
        Tolerance { verified: most(Untested::Broken), at_most: most(Untested::Working) }
    }

    /// Whether a leader can be elected after the loss of any `lost` voters from the index `from` on.
    fn survives(&self, up: &[&str], from: usize, lost: usize, needed: usize, untested: Untested) -> bool {
        if lost == 0 {
            return self.can_elect(up, needed, untested);
        }
        (from..up.len()).all(|at| {
            let left = [&up[..at], &up[at + 1..]].concat();
            self.survives(&left, at, lost - 1, needed, untested)
        })
    }

    /// A leader needs links to a quorum, itself included. Its followers need no links to each other.
    fn can_elect(&self, up: &[&str], needed: usize, untested: Untested) -> bool {
        let linked = |leader: &str, voter: &str| match self.check_both_directions(leader, voter) {
            Outcome::Passed => true,
            Outcome::Failed(_) => false,
            Outcome::NotChecked(Gap::Failed(_)) => untested == Untested::Working,
            Outcome::NotChecked(_) => untested != Untested::Broken,
        };
        let votes = |leader: &str| up.iter().filter(|voter| **voter == leader || linked(leader, voter)).count();
        needed == 0 || up.iter().any(|leader| votes(leader) >= needed)
    }
}

/// What to assume about a link that was not tested.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Untested {
    Broken,
    /// Broken only if the test was attempted.
    WorkingIfUntestable,
    Working,
}

#[cfg(test)]
mod tests {
    use super::*;

    const THREE: [&str; 3] = ["a", "b", "c"];
    const FIVE: [&str; 5] = ["a", "b", "c", "d", "e"];

    /// Each entry of `broken` and `untested` is a source followed by a destination.
    fn links(members: &[&str], broken: &[&str], untested: &[&str]) -> Links {
        let mut links = Links::default();
        for (from, to) in members.iter().flat_map(|from| members.iter().map(move |to| (*from, *to))) {
            let link = format!("{from}{to}");
            if from != to && !untested.contains(&link.as_str()) {
                let failed = broken.contains(&link.as_str());
                let outcome = if failed { Outcome::Failed("timed out".to_owned()) } else { Outcome::Passed };
                links.tested.insert((from.to_owned(), to.to_owned()), outcome);
            }
        }
        links
    }

    #[test]
    fn a_cut_link_makes_the_third_member_essential() {
        let cut = links(&THREE, &["bc", "cb"], &[]);
        let text = "b and c cannot reach each other (timed out)".to_owned();
        assert_eq!(cut.quorum_without(&THREE, &["a"], 2), Outcome::Failed(text));
        assert_eq!(cut.quorum_without(&THREE, &["b"], 2), Outcome::Passed);
        assert_eq!(cut.tolerance(&THREE, 2), Tolerance { verified: 0, at_most: 0 });
        assert_eq!(links(&THREE, &[], &[]).tolerance(&THREE, 2), Tolerance { verified: 1, at_most: 1 });
    }

    #[test]
    fn a_link_that_fails_in_either_direction_does_not_count() {
        for (broken, untested) in [("bc", ""), ("cb", ""), ("bc", "cb")] {
            let one_way = links(&THREE, &[broken], &[untested]);
            assert!(matches!(one_way.quorum_without(&THREE, &["a"], 2), Outcome::Failed(_)));
            assert_eq!(one_way.quorum_without(&THREE, &["b"], 2), Outcome::Passed);
            assert_eq!(one_way.tolerance(&THREE, 2).at_most, 0);
        }
        let one_way = links(&THREE, &["bc"], &[]);
        assert_eq!(one_way.reached("c", &THREE), Outcome::Failed("b cannot reach c (timed out)".to_owned()));
        assert_eq!(one_way.reached("b", &THREE), Outcome::Passed);
    }

    #[test]
    fn an_untested_link_never_counts_as_working() {
        for partial in [links(&THREE, &[], &["bc", "cb"]), links(&THREE, &[], &["cb"])] {
            assert!(matches!(partial.quorum_without(&THREE, &["a"], 2), Outcome::NotChecked(_)));
            assert_eq!(partial.tolerance(&THREE, 2), Tolerance { verified: 0, at_most: 1 });
        }
        assert!(matches!(Links::default().reached("a", &THREE), Outcome::NotChecked(_)));
    }

    #[test]
    fn failed_tests_matter_only_if_no_possible_leader_could_test_its_links() {
        let without_ssh = |hosts: &str| {
            let mut links = links(&FIVE, &[], &[]);
            for (_, outcome) in links.tested.iter_mut().filter(|((from, _), _)| hosts.contains(from.as_str())) {
                *outcome = Outcome::NotChecked(Gap::Failed("no SSH".to_owned()));
            }
            links.quorum_without(&FIVE, &["e"], 3)
        };
        assert_eq!(without_ssh("a"), Outcome::Passed);
        assert!(matches!(without_ssh("ab"), Outcome::NotChecked(Gap::Unavailable(_))));
        assert!(matches!(without_ssh("abcd"), Outcome::NotChecked(Gap::Failed(_))));
    }

    #[test]
    fn only_the_leader_needs_links_to_a_quorum() {
        let cut = links(&FIVE, &["de", "ed"], &[]);
        assert_eq!(cut.quorum_without(&FIVE, &["a", "b"], 3), Outcome::Passed);
        assert_eq!(cut.tolerance(&FIVE, 3).verified, 2);
        let worse = links(&FIVE, &["de", "ed", "ce", "ec"], &[]);
        assert!(matches!(worse.quorum_without(&FIVE, &["a", "b"], 3), Outcome::Failed(_)));
        assert_eq!(worse.tolerance(&FIVE, 3).verified, 1);
    }

    #[test]
    fn a_single_voter_needs_no_links() {
        let none = Links::default();
        assert_eq!(none.quorum_without(&["a", "b"], &["b"], 1), Outcome::Passed);
        assert!(matches!(none.quorum_without(&["a"], &["a"], 1), Outcome::Failed(_)));
        assert_eq!(none.tolerance(&["a"], 1), Tolerance { verified: 0, at_most: 0 });
    }
}
