//! Decides whether a replacement adds the new member or removes the old one first.

use crate::cluster::member::Member;
use crate::cluster::member_lookup::Ambiguous;
use crate::cluster::model::{Model, ModelMember};
use crate::cluster::observed::Observed;
use crate::op::Observations;
use crate::step::majority::Majority;
use crate::step::{NotDone, StepContext, membership, observation};

/// The replacement whose order is to be chosen.
pub(super) struct MemberOrder {
    /// The member to replace: hex ID, name or host.
    pub(super) member: String,
    /// The host of the new member.
    pub(super) host: String,
}

pub(super) struct ChosenOrder {
    /// The new member is added before the old one is removed.
    pub(super) add_first: bool,
    /// The new member's `initial-cluster` after the removal. Empty if its host has no peer URL.
    pub(super) initial_cluster: String,
    /// The reason for the order, as the plan shows it.
    pub(super) why: String,
    /// Empty unless the old member's data differs from the majority's.
    pub(super) warning: String,
}

/// The order, and its reason.
struct Order {
    add_first: bool,
    reason: String,
}

/// How many members may fail in each of these states; `None`: quorum is lost in one of them.
fn tolerance(states: &[Model]) -> Option<usize> {
    let each: Option<Vec<usize>> = states.iter().map(Model::fault_tolerance).collect();
    each?.into_iter().min()
}

fn without(model: &Model, member: &ModelMember) -> Model {
    let mut rest = model.clone();
    rest.members.retain(|other| other != member);
    rest
}

/// The two stages after an addition: the new member is listed but not started, then it is a voter that is up.
fn after_adding(model: &Model) -> [Model; 2] {
    let learners = model.lowest_version().is_none_or(crate::cluster::version::Version::has_learners);
    let started = ModelMember { up: true, ..membership::unstarted_member(false) };
    [membership::unstarted_member(learners), started].map(|new| {
        let mut with = model.clone();
        with.members.push(new);
        with
    })
}

impl MemberOrder {
    fn order(&self, model: &Model) -> Result<Order, Ambiguous> {
        let Some(old) = model.find(&self.member)? else {
            let reason = format!("{} is no longer a member: only the new one is added", self.member);
            return Ok(Order { add_first: true, reason });
        };
        let name = if old.name.is_empty() { &self.member } else { &old.name };
        if old.learner {
            let reason =
                format!("{name} is removed first, because it is a learner and etcd allows one learner at a time");
            return Ok(Order { add_first: false, reason });
        }

        let before = model.voter_count();
        let down = format!("{before}→{}→{before}", before.saturating_sub(1));
        let up = format!("{before}→{}→{before}", before + 1);
        if old.host.as_deref() == Some(&self.host) {
            let reason = format!("{name} is removed first ({down}), because one host can run only one member");
            return Ok(Order { add_first: false, reason });
        }
        if let Err(cause) = membership::check_can_add(model) {
            let reason = format!("{name} is removed first ({down}): {cause}");
            return Ok(Order { add_first: false, reason });
        }

        // Both orders are possible, so compare how many failures each one tolerates.
        let rest = without(model, old);
        let [listed, voting] = after_adding(&rest);
        let remove_first = tolerance(&[rest, listed, voting]);
        let [listed, voting] = after_adding(model);
        let add_first = tolerance(&[listed, voting.clone(), without(&voting, old)]);

        let describe_tolerance = |tolerance: Option<usize>| match tolerance {
            None => "loses quorum".to_owned(),
            Some(0) => "tolerates no failure".to_owned(),
            Some(1) => "tolerates 1 failure".to_owned(),
            Some(count) => format!("tolerates {count} failures"),
        };
        if old.up && add_first >= remove_first || add_first > remove_first {
            let reason = format!(
                "The new member joins first ({up}). This order {}, and the opposite order {}",
                describe_tolerance(add_first),
                describe_tolerance(remove_first)
            );
            return Ok(Order { add_first: true, reason });
        }

        let state = if old.up { "is running" } else { "is down" };
        let reason = format!(
            "{name} {state} and is removed first ({down}). This order {}, and the opposite order {}",
            describe_tolerance(remove_first),
            describe_tolerance(add_first)
        );
        Ok(Order { add_first: false, reason })
    }

    /// The initial cluster once the old member is removed and the new one is added.
    fn initial_cluster(&self, context: &StepContext<'_>, observed: &Observed) -> Result<String, Ambiguous> {
        let model = observed.model();
        let old = model.find(&self.member)?.and_then(|old| old.id);
        let Some(url) = context.cluster.host(&self.host).and_then(|host| host.peer_url.as_ref()) else {
            return Ok(String::new());
        };
        let others: Vec<&Member> = observation::members(observed).filter(|member| Some(member.id) != old).collect();
        let urls = membership::initial_cluster_entries(context, &others, &self.host).into_iter();
        Ok(membership::format_initial_cluster(urls.chain([format!("{}={url}", self.host)])))
    }

    /// Removes a member with diverged data first. Otherwise simulates both orders, and takes the safer one.
    pub(super) fn choose(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
    ) -> Result<ChosenOrder, NotDone> {
        let observed = membership::require_member_list(observations)?;
        let majority = Majority::from_observations(observations);
        let majority = majority.as_ref();

        let model = observed.model();
        let is_outsider =
            |old: &&ModelMember| old.id.zip(majority).is_some_and(|(id, majority)| majority.outsiders().contains(&id));
        let outsider = model.find(&self.member)?.filter(is_outsider).zip(majority);

        let Order { add_first, reason } = match outsider {
            Some((old, majority)) => Order {
                add_first: false,
                reason: format!(
                    "{}. {} is removed first, so that its data cannot be copied.",
                    majority.summary(),
                    old.name
                ),
            },
            None => self.order(&model)?,
        };

        let initial_cluster = self.initial_cluster(context, observed)?;
        let warning = match outsider {
            Some((old, _)) => format!("{} is removed first, so that its diverged data cannot be copied.", old.name),
            None => String::new(),
        };
        Ok(ChosenOrder { add_first, initial_cluster, why: reason, warning })
    }
}

#[cfg(test)]
mod tests {
    use super::MemberOrder;
    use crate::cluster::version::Version;
    use crate::step::membership::tests::{member, observed, with_context};

    /// `size` members of which the last is replaced; whether the new one joins first.
    fn joins_first(size: u64, alive: bool, version: Version, host: &str) -> (bool, String) {
        let members = (1..=size).map(|number| member(number, &format!("etcd-{number}"), false));
        let mut model = observed(members.collect()).model();
        for member in &mut model.members {
            member.version = Some(version);
        }
        model.members.last_mut().unwrap().up = alive;
        let order = MemberOrder { member: format!("etcd-{size}"), host: host.to_owned() };
        let order = order.order(&model).unwrap();
        (order.add_first, order.reason)
    }

    #[test]
    fn the_dead_leave_first_and_the_living_last() {
        let (old, new) = (Version::new(3, 5, 16), Version::new(3, 5, 35));
        let (first, reason) = joins_first(3, false, new, "etcd-9");
        assert!(!first && reason.contains("3→2→3") && reason.contains("etcd refuses"), "{reason}");
        let (first, reason) = joins_first(3, true, new, "etcd-9");
        assert!(
            first
                && reason.contains("3→4→3")
                && reason.contains("tolerates 1 failure, and the opposite order tolerates no failure"),
            "{reason}"
        );
        // With five and one down newer versions would take a learner; the dead one gains nothing from waiting.
        assert!(!joins_first(5, false, new, "etcd-9").0);
        assert!(!joins_first(5, false, old, "etcd-9").0);
        assert!(joins_first(5, true, old, "etcd-9").0);
        let (first, reason) = joins_first(3, true, new, "etcd-3");
        assert!(!first && reason.contains("one host"), "{reason}");
        assert!(joins_first(1, true, new, "etcd-9").0, "a single member never leaves first");
    }

    #[test]
    fn the_new_member_is_listed_in_place_of_the_old_one() {
        let mut three: Vec<_> = (1..=3).map(|number| member(number, &format!("etcd-{number}"), false)).collect();
        three[1] = member(2, "", false);
        let observed = observed(three);
        let order = MemberOrder { member: "etcd-3".to_owned(), host: "etcd-4".to_owned() };
        with_context(|context| {
            assert_eq!(
                order.initial_cluster(context, &observed).unwrap(),
                "etcd-1=http://etcd-1:2380,etcd-2=http://etcd-2:2380,etcd-4=http://etcd-4:2380"
            );
            let unknown_host = MemberOrder { member: "etcd-3".to_owned(), host: "etcd-9".to_owned() };
            assert_eq!(unknown_host.initial_cluster(context, &observed).unwrap(), "");
        });
    }
}
