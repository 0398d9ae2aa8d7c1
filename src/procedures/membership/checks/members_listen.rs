//! The condition `members_listen`.

use serde::{Deserialize, Serialize};

use crate::base::hint::Hint;
use crate::host::settings::called::AdvertisedUrl;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// The members of a new cluster are configured to listen at the addresses that they will use for each other.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MembersListen {
    /// The output of `service.inspect` for their hosts, as `${{ facts.….all }}`.
    pub found: Vec<HostMember>,
}

pub const KIND: ConditionKind = ConditionKind::new::<MembersListen>("members_listen").overridable();

/// A host, and its member as `name=peer-url,…`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
pub struct HostMember {
    pub host: String,
    pub as_member: String,
}

impl Condition for MembersListen {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let members: Vec<&str> = self.found.iter().map(|found| found.as_member.as_str()).collect();
        format!("the members listen at their new addresses: {}", members.join(","))
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let configs: Vec<_> =
            self.found.iter().map(|found| (found, observations.query_host(&found.host, op::ReadConfig))).collect();

        let mut problems = Vec::new();
        let mut hosts = Vec::new();
        for (found, config) in configs {
            let config = config?;
            let mut urls = found.as_member.split(',').filter_map(|part| part.split_once('='));
            if let Some(problem) =
                urls.find_map(|(_, url)| AdvertisedUrl::by_peers(url).find_connection_problem(config))
            {
                hosts.push(found.host.as_str());
                problems.push(format!("{}: {}", found.host, problem.reason));
            }
        }

        if problems.is_empty() {
            return Ok("they do".to_owned());
        }
        refuse(
            problems.join("; "),
            Hint::repair(format!(
                "let `peer_url:` of {} in the inventory, or initial-advertise-peer-urls there, say where etcd listens; if the listener there forwards to it: --accept members_listen",
                hosts.join(" and ")
            )),
        )
    }
}
