//! The action `side.fence`.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::duration::Span;
use crate::base::hint::{Hint, etcdops};
use crate::base::humanize::and_list;
use crate::cluster::model::Model;
use crate::cluster::side::ServingSide;
use crate::op::{Call, Observations};
use crate::step::actions::service_stop::ServiceStop;
use crate::step::effects::ServiceEffect;
use crate::step::majority::DataRisk;
use crate::step::{Action, ActionKind, Brief, Effects, Probe, Risk, StepContext};

/// Stops, fences and disables etcd on one side of a split cluster. The quorum of that side is not protected. It is
/// refused unless another side keeps serving.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct SideFence {
    /// All hosts of the side.
    pub hosts: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::on_hosts::<SideFence>("side.fence");

fn stop() -> ServiceStop {
    ServiceStop { fence: true, disable: true, ..ServiceStop::default() }
}

impl SideFence {
    fn has_host_of(&self, side: &ServingSide) -> bool {
        side.places.iter().any(|place| self.hosts.contains(place))
    }

    /// The fence does not protect the quorum of this side, so another side must keep serving.
    fn check_other_side(&self, sides: &[ServingSide]) -> Result<(), DataRisk> {
        if sides.iter().any(|side| !self.has_host_of(side)) {
            return Ok(());
        }

        let stop = etcdops("stop").args(&self.hosts);
        Err(DataRisk {
            reason: format!("cannot fence {}: no other side of the cluster is serving", and_list(&self.hosts)),
            hint: Hint::when("check the cluster", etcdops("health"))
                .otherwise(Hint::when("to stop members without a fence", stop)),
            confirmed: true,
        })
    }

    fn check(&self, sides: &[ServingSide]) -> Result<(), DataRisk> {
        self.check_other_side(sides)?;

        let places = sides.iter().filter(|side| self.has_host_of(side)).flat_map(|side| &side.places);
        let missing: Vec<&String> = places.filter(|place| !self.hosts.contains(place)).collect();
        if missing.is_empty() {
            return Ok(());
        }

        Err(DataRisk {
            reason: format!("cannot fence a part of a side: it also has {}", and_list(&missing)),
            hint: etcdops("stop").arg("--fence").args(&self.hosts).args(&missing).into(),
            confirmed: true,
        })
    }
}

impl Action for SideFence {
    fn effects(&self) -> Effects {
        ServiceEffect::FencesSide.into()
    }

    fn brief(&self) -> Brief {
        Brief::text("stop and fence etcd")
    }

    fn risk(&self) -> Risk {
        Risk::Destroy
    }

    fn describe(&self, context: &StepContext<'_>) -> String {
        stop().describe(context)
    }

    fn describe_loss(&self, context: &StepContext<'_>) -> Option<String> {
        stop().describe_loss(context)
    }

    /// The model may describe this side, so all that is known afterwards is that another one serves.
    fn apply_to_model(&self, _context: &StepContext<'_>, model: &mut Model) -> Result<(), String> {
        *model = Model { has_unobserved_quorum: true, ..Model::default() };
        Ok(())
    }

    fn check_majority(
        &self,
        _context: &StepContext<'_>,
        _model: &Model,
        observations: &Observations,
    ) -> Result<(), DataRisk> {
        self.check(observations.cluster().map_or(&[], |observed| &observed.sides))
    }

    fn probe(&self, context: &StepContext<'_>, before: Option<&Value>, observations: &Observations) -> Probe {
        let stopped = stop().probe(context, before, observations);
        // The other side may have failed since the plan was made.
        if stopped.is_err() && context.attempts == 0 {
            self.check_other_side(&observations.cluster()?.sides)?;
        }
        stopped
    }

    fn next_call(&self, context: &StepContext<'_>, observations: &Observations) -> Option<Call> {
        stop().next_call(context, observations)
    }

    fn manual_calls(&self, context: &StepContext<'_>) -> Vec<Call> {
        stop().manual_calls(context)
    }

    fn ignores_cluster_state(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        stop().default_timeout()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;

    fn check(hosts: &str, sides: &[&str]) -> Result<(), String> {
        let split = |text: &str| text.split(' ').map(str::to_owned).collect();
        let side = |places: &&str| ServingSide {
            cluster_id: Id(7),
            leader: Id(1),
            places: split(places),
            members: Vec::new(),
            revision: 1,
        };
        SideFence { hosts: split(hosts) }
            .check(&sides.iter().map(side).collect::<Vec<_>>())
            .map_err(|risk| risk.hint.to_string())
    }

    #[test]
    fn only_whole_sides_are_fenced_and_one_stays() {
        assert_eq!(check("a b", &["a b", "c"]), Ok(()));
        assert_eq!(check("a b d", &["a b", "c"]), Ok(()), "d is down");
        assert_eq!(check("a", &["a b", "c"]), Err("etcdops stop --fence a b".to_owned()));
        for sides in [&["a b"][..], &["a", "b"], &[]] {
            assert!(check("a b", sides).unwrap_err().contains("etcdops health"), "{sides:?}");
        }
    }
}
