//! The condition `reached`.

use serde::{Deserialize, Serialize};

use crate::base::humanize::and_list;
use crate::cluster::observed::{MemberHealth, MemberState};
use crate::findings::Outcome;
use crate::op::{self, Observations};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Unmet, Verdict, refuse};
use crate::step::peer_links::{
    BrokenLink, LinkDiagnosis, LinkTests, diagnose, distinct_values, member_label, peer_urls,
};

/// The other healthy members can open new connections to a member's peer URL. Members that are down are skipped. The
/// result names the members from whose hosts no test is possible.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Reached {
    /// The member's host.
    #[schemars(extend("x-host" = true))]
    pub on: String,
}

pub const KIND: ConditionKind = ConditionKind::new::<Reached>("reached");

impl Condition for Reached {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("the other members reach {} on its peer URL", self.on)
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let observed = observations.cluster()?;
        let on = &self.on;
        if !observed.member_list_known {
            return Err(Unmet::Unknown("no member returned the member list".to_owned()));
        }
        let Some(target) = observed.on_host(on).filter(|target| target.member.is_some()) else {
            return Ok(format!("{on} is not a member"));
        };

        let is_source = |other: &&MemberState| other.standing == MemberHealth::Healthy && other.member.is_some();
        let sources: Vec<&MemberState> =
            observed.members.iter().filter(is_source).filter(|other| member_label(other) != on).collect();
        if sources.is_empty() {
            return Ok("no other member is up".to_owned());
        }

        let query = op::InspectWithLinks { peer_urls: peer_urls(target).to_vec(), ..Default::default() };
        // `check_link` reports the links of a missing host as not checked.
        let inspect = |host: &String| Some((host.clone(), observations.query_host(host, query.clone()).ok()?.clone()));
        let mut hosts: Vec<_> = sources.iter().filter_map(|source| inspect(source.host.as_ref()?)).collect();
        hosts.extend(observations.service(on).ok().map(|service| (on.clone(), service.clone())));
        let tested = LinkTests { observed, hosts: &hosts };

        let mut results = Vec::new();
        let mut broken = Vec::new();
        for source in sources {
            match tested.check_link(source, target) {
                Outcome::Passed => results.push(format!("{} reaches {on}", member_label(source))),
                Outcome::Failed(link) => broken.push(link),
                // The guard of the next stop decides whether the quorum depends on this link.
                Outcome::NotChecked(gap) => {
                    results.push(format!("not checked from {} ({})", member_label(source), gap.reason()));
                }
            }
        }

        let broken: Vec<&BrokenLink> = broken.iter().collect();
        let Some(first) = broken.first() else { return Ok(results.join(", ")) };
        let LinkDiagnosis { cause, hint } = diagnose(&broken);
        let from = and_list(&distinct_values(&broken, |link| &link.from));
        let failed = format!("{from} cannot reach {on} at {}", first.url);
        let saw = match cause {
            Some(cause) => format!("{failed}. {}", cause.trim_end_matches('.')),
            None => format!("{failed} ({})", first.fault.summary()),
        };
        refuse(saw, hint)
    }
}
