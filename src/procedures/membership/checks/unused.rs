//! The condition `unused`.

use serde::{Deserialize, Serialize};

use crate::base::hint::etcdops;
use crate::op::Observations;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// The hosts have no client data. An empty cluster that the etcd package started is allowed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Unused {
    /// The `all` output of an `etcd.survey` fact for these hosts.
    pub found: Vec<HostData>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Unused>("unused");

/// The data on a host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct HostData {
    pub host: String,
    /// The host responded.
    pub read: bool,
    /// There is no data.
    pub empty: bool,
    /// The revision of its database once the log has been applied; that of an unused one is 1.
    pub reaches: u64,
    /// It has keys of the v2 API, which have no revision.
    pub v2_data: bool,
    /// The number of members that it knows.
    pub members: Vec<serde_json::Value>,
    /// Why it is not intact.
    pub why: String,
}

impl HostData {
    fn used(&self) -> Option<String> {
        let Self { host, why: reason, .. } = self;
        if self.empty {
            None
        } else if !self.read || !reason.is_empty() {
            Some(format!("the data on {host} could not be checked: {reason}"))
        } else if self.reaches > 1 {
            Some(format!("{host} holds client data, up to revision {}", self.reaches))
        } else if self.v2_data {
            Some(format!("{host} holds client data, in the v2 API"))
        } else if self.members.len() > 1 {
            Some(format!("{host} is a member of a cluster with {} members", self.members.len()))
        } else {
            None
        }
    }
}

impl Condition for Unused {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let hosts: Vec<&str> = self.found.iter().map(|found| found.host.as_str()).collect();
        format!("{} hold no client data", hosts.join(", "))
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        _observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let used: Vec<String> = self.found.iter().filter_map(HostData::used).collect();
        if used.is_empty() {
            return Ok("none".to_owned());
        }
        refuse(
            used.join("; "),
            etcdops("health") + " shows that cluster; name only unused hosts, or move that data away first",
        )
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_data_of_a_fresh_installation_counts_as_unused() {
        let found = |empty, reaches, members: usize, reason: &str| HostData {
            host: "etcd-1".to_owned(),
            read: true,
            empty,
            reaches,
            v2_data: false,
            members: vec![serde_json::Value::Null; members],
            why: reason.to_owned(),
        };
        assert_eq!(found(true, 0, 0, "no data in /var/lib/etcd").used(), None);
        assert_eq!(found(false, 1, 1, "").used(), None);
        assert!(found(false, 2, 1, "").used().unwrap().contains("revision 2"));
        let old = HostData { v2_data: true, ..found(false, 1, 1, "") };
        assert!(old.used().unwrap().contains("v2 API"), "a revision counts only keys of the v3 API");
        assert!(found(false, 1, 3, "").used().unwrap().contains("3 members"));
        assert!(found(false, 1, 1, "a page is damaged").used().unwrap().contains("could not be checked"));
    }
}
