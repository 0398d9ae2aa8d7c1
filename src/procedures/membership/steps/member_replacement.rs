//! The action `member.replacement`.

use serde::{Deserialize, Serialize};

use super::member_order::{ChosenOrder, MemberOrder};
use crate::base::hint::etcdops;
use crate::cluster::member_lookup::Ambiguous;
use crate::cluster::model::Model;
use crate::cluster::old_data_place::OldDataPlace;
use crate::op::Observations;
use crate::step::briefing::Briefing;
use crate::step::{ActionKind, Fact, NotDone, StepContext, membership};

/// Decides the steps of a replacement, and whether the new member joins before the old one is removed. Read-only.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct MemberReplacement {
    /// The member to replace: hex ID, name or host.
    pub member: String,
    /// The host of the new member.
    #[schemars(extend("x-host" = true))]
    pub host: String,
    /// Where the old data of that host goes: `backups` or `HOST:PATH`. By default it is renamed.
    #[serde(default)]
    #[schemars(with = "String")]
    pub old_data_to: OldDataPlace,
    /// All members.
    #[schemars(extend("x-supplied" = "cluster.members"))]
    pub members: Vec<String>,
    /// The hosts of all members.
    #[schemars(extend("x-supplied" = "cluster.hosts"))]
    pub member_hosts: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::fact::<MemberReplacement>("member.replacement");

#[derive(Debug, Serialize, schemars::JsonSchema)]
pub struct Replacement {
    /// The old member's name if it is unique, or else its host or its ID.
    name: String,
    /// The old member's name even if it is not unique, or else its host or its ID.
    label: String,
    /// The new member's host, for the title.
    destination: String,
    /// The reason for the order.
    why: String,
    /// The old member's data differs from the majority's.
    has_diverged: bool,
    /// The hosts whose data directories are given up.
    old_data_hosts: Vec<String>,
    /// The new host is configured before the old member is removed.
    configures_early: bool,
    /// The new member's `initial-cluster` after the removal.
    initial_cluster: String,
    /// The old member is removed before the new one joins.
    removes_first: bool,
    /// The old member is removed after the new one has joined.
    removes_last: bool,
    /// The removal leaves the data in place, because the join moves it to another host.
    keeps_data: bool,
    /// The command of this replacement, for hints.
    command: String,
    #[serde(flatten)]
    briefing: Briefing,
}

/// The ways to refer to the member that is replaced.
struct OldMember {
    /// Empty if it has never started.
    name: String,
    /// Several members may have one name, such as etcd's default.
    is_name_unique: bool,
    host: Option<String>,
    /// The hex ID. For a member that was already removed, the operator's word.
    id: String,
}

impl OldMember {
    fn host_or_id(&self) -> &str {
        self.host.as_deref().unwrap_or(&self.id)
    }

    fn label(&self) -> &str {
        if self.name.is_empty() { self.host_or_id() } else { &self.name }
    }

    fn unique_name(&self) -> &str {
        if self.is_name_unique { self.label() } else { self.host_or_id() }
    }
}

impl Fact for MemberReplacement {
    type Output = Replacement;

    fn describe_query(&self, _context: &StepContext<'_>) -> String {
        format!("decide how to replace {}", self.member)
    }

    fn evaluate(&self, context: &StepContext<'_>, observations: &Observations) -> Result<Replacement, NotDone> {
        let order =
            MemberOrder { member: self.member.clone(), host: self.host.clone() }.choose(context, observations)?;
        let old = self.find_old_member(context, &membership::require_member_list(observations)?.model())?;
        Ok(self.decide(&old, order))
    }
}

impl MemberReplacement {
    fn find_old_member(&self, context: &StepContext<'_>, model: &Model) -> Result<OldMember, Ambiguous> {
        let Some(member) = model.find(&self.member)? else {
            let host = context.cluster.host(&self.member).map(|host| host.name.clone());
            return Ok(OldMember { name: self.member.clone(), is_name_unique: true, host, id: self.member.clone() });
        };

        Ok(OldMember {
            name: member.name.clone(),
            is_name_unique: model.members.iter().filter(|other| other.name == member.name).count() == 1,
            host: member.host.clone(),
            id: member.id.map_or_else(|| self.member.clone(), |id| id.to_string()),
        })
    }

    fn decide(&self, old: &OldMember, order: ChosenOrder) -> Replacement {
        let is_same_host = old.host.as_ref() == Some(&self.host);
        let is_named_after_host = is_same_host && old.name == self.host;

        let mut old_data_hosts: Vec<String> = old.host.iter().cloned().collect();
        if !is_same_host {
            old_data_hosts.push(self.host.clone());
        }

        let mut briefing = Briefing::default();
        if !order.warning.is_empty() {
            briefing.warn(&order.warning);
        }
        let successor = if is_same_host { "a new member" } else { &self.host };
        briefing.result = format!("Replaced {} with {successor}", old.host_or_id());

        Replacement {
            name: old.unique_name().to_owned(),
            label: old.label().to_owned(),
            destination: if is_named_after_host { "the same host".to_owned() } else { self.host.clone() },
            has_diverged: !order.warning.is_empty(),
            old_data_hosts,
            configures_early: self.can_configure_early(&order),
            removes_first: !order.add_first,
            removes_last: order.add_first && self.is_still_member(),
            keeps_data: is_same_host && self.sends_old_data(),
            command: self.format_command(old, &order, is_same_host),
            why: order.why,
            initial_cluster: order.initial_cluster,
            briefing,
        }
    }

    fn is_still_member(&self) -> bool {
        self.members.contains(&self.member)
    }

    /// If the new host cannot be configured, the run should fail while the old member is still listed. The settings of a
    /// host that has a member are never touched, because a restart would give that member the wrong cluster.
    fn can_configure_early(&self, order: &ChosenOrder) -> bool {
        let is_host_free = !self.member_hosts.contains(&self.host);
        !order.add_first && self.is_still_member() && is_host_free && !order.initial_cluster.is_empty()
    }

    /// The join sends the data from the data directory, so the removal must not rename that.
    fn sends_old_data(&self) -> bool {
        self.old_data_to.host().is_some()
    }

    /// Once the old member is removed, only its host still identifies it.
    fn format_command(&self, old: &OldMember, order: &ChosenOrder, is_same_host: bool) -> String {
        let member = if order.add_first { old.unique_name() } else { old.host_or_id() };
        let command = etcdops("replace-member").arg(member);
        let command = if is_same_host { command } else { command.args(["--host", &self.host]) };
        command.to_string()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Replaces the member `a3`, which is called `third` and runs on etcd-3.
    fn onto(host: &str) -> MemberReplacement {
        MemberReplacement {
            member: "a3".to_owned(),
            host: host.to_owned(),
            old_data_to: OldDataPlace::SameDisk,
            members: vec!["a2".to_owned(), "a3".to_owned()],
            member_hosts: vec!["etcd-2".to_owned(), "etcd-3".to_owned()],
        }
    }

    fn third() -> OldMember {
        OldMember {
            name: "third".to_owned(),
            is_name_unique: true,
            host: Some("etcd-3".to_owned()),
            id: "a3".to_owned(),
        }
    }

    fn order(add_first: bool) -> ChosenOrder {
        let initial_cluster = "etcd-4=http://etcd-4:2380".to_owned();
        ChosenOrder { add_first, initial_cluster, why: String::new(), warning: String::new() }
    }

    #[test]
    fn only_a_host_without_a_member_is_configured_before_the_removal() {
        assert!(onto("etcd-4").can_configure_early(&order(false)));
        assert!(!onto("etcd-4").can_configure_early(&order(true)));
        assert!(!onto("etcd-3").can_configure_early(&order(false)));
        assert!(!onto("etcd-2").can_configure_early(&order(false)));

        let without_peer_url = ChosenOrder { initial_cluster: String::new(), ..order(false) };
        assert!(!onto("etcd-4").can_configure_early(&without_peer_url));
    }

    #[test]
    fn the_old_member_is_removed_once_or_not_at_all_if_it_is_gone() {
        let removals = |wanted: &MemberReplacement, add_first| {
            let replacement = wanted.decide(&third(), order(add_first));
            (replacement.removes_first, replacement.removes_last)
        };
        assert_eq!(removals(&onto("etcd-4"), false), (true, false));
        assert_eq!(removals(&onto("etcd-4"), true), (false, true));
        assert_eq!(removals(&MemberReplacement { members: Vec::new(), ..onto("etcd-4") }, true), (false, false));
    }

    #[test]
    fn the_data_of_both_hosts_is_checked_for_writes_of_its_own() {
        assert_eq!(onto("etcd-4").decide(&third(), order(true)).old_data_hosts, ["etcd-3", "etcd-4"]);
        assert_eq!(onto("etcd-3").decide(&third(), order(false)).old_data_hosts, ["etcd-3"]);
    }

    #[test]
    fn the_removal_keeps_only_the_data_that_the_join_sends_away() {
        let keeps_data = |host: &str, to: &str| {
            MemberReplacement { old_data_to: to.to_owned().try_into().unwrap(), ..onto(host) }
                .decide(&third(), order(false))
                .keeps_data
        };
        assert!(keeps_data("etcd-3", "etcd-1:/srv/old"));
        assert!(!keeps_data("etcd-4", "etcd-1:/srv/old"));
        assert!(!keeps_data("etcd-3", "backups") && !keeps_data("etcd-3", ""));
    }

    #[test]
    fn a_name_that_several_members_have_appears_in_no_command() {
        let old = OldMember { is_name_unique: false, ..third() };
        for add_first in [false, true] {
            let replacement = onto("etcd-4").decide(&old, order(add_first));
            assert_eq!(replacement.command, "etcdops replace-member etcd-3 --host etcd-4");
            assert_eq!(replacement.briefing.result, "Replaced etcd-3 with etcd-4");
        }
    }
}
