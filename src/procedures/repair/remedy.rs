//! Takes the repair of one member from the full recovery that the recovery planner proposes.

use super::members::Reason;
use crate::base::hint::etcdops;
use crate::procedures::recovery::planner::{Findings, Gap, Impasse, Sequence};

/// The smaller change sorts first.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Remedy {
    /// The member's data is intact. `hangs`: its process still runs.
    Restart { hangs: bool },
    /// The new member runs on this host.
    Replace(String),
}

impl Remedy {
    pub fn new_host(&self) -> Option<&str> {
        match self {
            Self::Restart { .. } => None,
            Self::Replace(host) => Some(host),
        }
    }
}

/// Hides the spare hosts that a pass must not use. Clients lose an endpoint with each move, so the policy allows one
/// only for an unreachable host. A host with a fence or data was taken out of the cluster, or has another use.
pub fn exclude_forbidden_spares(findings: &mut Findings, replaces_unreachable_host: bool) {
    let observed = &findings.evidence.observed;
    findings.data_dirs.retain(|(host, data_dir)| {
        let is_unused = data_dir.as_ref().is_ok_and(|data| !data.fenced && (!data.has_data || data.is_blank()));
        (is_unused && replaces_unreachable_host) || observed.on_host(host).is_some()
    });
}

pub fn choose_remedy(host: &str, planned: &Result<Sequence, Impasse>) -> Result<Remedy, Reason> {
    let has_host = |hosts: &[String]| hosts.iter().any(|name| name == host);
    let Some(sequence) = planned.as_ref().ok().filter(|sequence| keeps_cluster(sequence)) else {
        return Err(Reason::new("The cluster needs a recovery that an operator must confirm.", etcdops("recover")));
    };
    if has_host(&sequence.save) || has_host(&sequence.overwritten) {
        return Err(Reason::without_proof(host));
    }

    if has_host(&sequence.start) {
        return Ok(Remedy::Restart { hangs: has_host(&sequence.restart) });
    }
    if has_host(&sequence.remove) {
        // The host of another broken member is not free, because only one member is removed.
        let own = sequence.join.iter().find(|joining| *joining == host);
        if let Some(new_host) = own.or(sequence.spares.first()) {
            return Ok(Remedy::Replace(new_host.clone()));
        }
    }
    Err(explain_gap(host, sequence))
}

/// Whether the serving members stay as they are.
fn keeps_cluster(sequence: &Sequence) -> bool {
    sequence.method.is_none() && sequence.fence_first.is_empty() && sequence.unforce.is_empty()
}

fn explain_gap(host: &str, sequence: &Sequence) -> Reason {
    let mut faults = sequence.gaps.iter().flat_map(Gap::faults).chain(&sequence.abandoned);
    let text = if let Some(fault) = faults.find(|fault| fault.host == host) {
        format!("etcd cannot run there: {}.", fault.cause.trim_end_matches('.'))
    } else if sequence.remove.iter().any(|name| name == host) {
        "Its own host cannot take a new member, and no unused spare host may replace it.".to_owned()
    } else {
        "Neither a restart nor a replacement would bring it back now.".to_owned()
    };
    Reason::new(text, etcdops("health"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::op::DataDirState;
    use crate::procedures::recovery::method::Method;

    fn hosts(names: &str) -> Vec<String> {
        names.split_whitespace().map(str::to_owned).collect()
    }

    fn restart() -> Sequence {
        Sequence { start: hosts("c"), ..Sequence::default() }
    }

    fn replacement(remove: &str, join: &str, spares: &str) -> Result<Remedy, Reason> {
        let sequence =
            Sequence { remove: hosts(remove), join: hosts(join), spares: hosts(spares), ..Sequence::default() };
        choose_remedy("c", &Ok(sequence))
    }

    #[test]
    fn a_member_is_restarted_or_replaced_on_its_own_host_before_a_spare_is_used() {
        assert_eq!(choose_remedy("c", &Ok(restart())), Ok(Remedy::Restart { hangs: false }));
        assert_eq!(
            choose_remedy("c", &Ok(Sequence { restart: hosts("c"), ..restart() })),
            Ok(Remedy::Restart { hangs: true })
        );
        assert_eq!(replacement("b c", "s c", "s"), Ok(Remedy::Replace("c".to_owned())));
        assert_eq!(replacement("b c", "b s", "s"), Ok(Remedy::Replace("s".to_owned())));
    }

    #[test]
    fn no_member_is_removed_without_a_host_for_its_replacement() {
        assert!(replacement("c", "", "").unwrap_err().text.contains("no unused spare host"));
        assert!(replacement("b c", "b", "").is_err());
    }

    #[test]
    fn nothing_is_restored_forced_or_fenced() {
        let recoveries = [
            Ok(Sequence { method: Some(Method::Start), ..restart() }),
            Ok(Sequence { method: Some(Method::Survivor(None)), ..restart() }),
            Ok(Sequence { fence_first: hosts("a"), ..restart() }),
            Ok(Sequence { unforce: hosts("a"), ..restart() }),
            Err(Impasse::Disputed),
        ];
        for planned in recoveries {
            assert!(choose_remedy("c", &planned).unwrap_err().text.contains("needs a recovery"), "{planned:?}");
        }
    }

    #[test]
    fn data_without_a_proof_is_left_alone() {
        let saved = Sequence { save: hosts("c"), remove: hosts("c"), join: hosts("c"), ..Sequence::default() };
        for sequence in [saved, Sequence { overwritten: hosts("c"), ..restart() }] {
            assert_eq!(choose_remedy("c", &Ok(sequence)), Err(Reason::without_proof("c")));
        }
    }

    #[test]
    fn a_host_with_a_fence_or_data_is_not_a_spare() {
        let data_dirs = vec![
            ("empty".to_owned(), Ok(DataDirState::default())),
            ("fenced".to_owned(), Ok(DataDirState { fenced: true, ..DataDirState::default() })),
            ("used".to_owned(), Ok(DataDirState { has_data: true, revision: 9, ..DataDirState::default() })),
        ];
        let mut findings = Findings { data_dirs, ..Findings::default() };
        exclude_forbidden_spares(&mut findings, true);
        assert_eq!(findings.readable_data_dirs().map(|(host, _)| host).collect::<Vec<_>>(), ["empty"]);

        exclude_forbidden_spares(&mut findings, false);
        assert_eq!(findings.readable_data_dirs().count(), 0);
    }
}
