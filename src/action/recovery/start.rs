//! The action `recovery.start`.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::action::{Action, ActionKind, Output, Probe, Risk, Site};
use crate::op::{self, CopySeen, MemberRole, Observations};

/// Finds the hosts on which etcd can be started without a loss. A look: for `facts`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct RecoveryStart {
    /// The hosts to look at.
    #[schemars(extend("x-host" = true))]
    pub among: Vec<String>,
}

pub const KIND: ActionKind = ActionKind::of::<RecoveryStart>("recovery.start").gives(OUTPUT);

const OUTPUT: &[Output] = &[
    Output::list("started", "The hosts with intact data."),
    Output::list("unfenced", "Those of them whose fence is lifted."),
];

impl Action for RecoveryStart {
    fn risk(&self) -> Risk {
        Risk::Look
    }

    fn describe(&self, _site: &Site<'_>) -> String {
        "find the hosts on which etcd can be started".to_owned()
    }

    fn probe(&self, _site: &Site<'_>, _before: Option<&Value>, seen: &Observations) -> Probe {
        let copies = seen.ask_each(&self.among, &op::ReadCopy);
        let read = copies.iter().filter_map(|(host, copy)| Some((*host, copy.ok()?)));
        let intact = without_blank(read.filter(|(_, copy)| copy.intact()).collect());
        let mut voting: Vec<_> = intact.iter().filter(|(_, copy)| copy.part == MemberRole::Voter).collect();
        voting.sort_by_key(|(_, copy)| copy.rank());
        // A copy that was not read may know that a fenced member was removed.
        let newest = voting.last().filter(|_| copies.iter().all(|(_, copy)| copy.is_ok()));
        let votes =
            |copy: &CopySeen| newest.zip(copy.member).is_some_and(|((_, newest), id)| newest.voters.contains(&id));
        let unfenced = voting.iter().filter(|(_, copy)| copy.fenced && votes(copy));
        let unfenced: Vec<&str> = unfenced.map(|(host, _)| *host).collect();
        let free = intact.iter().filter(|(_, copy)| !copy.fenced).map(|(host, _)| host);
        Ok(json!({ "started": free.chain(&unfenced).collect::<Vec<_>>(), "unfenced": unfenced }))
    }
}

/// Leaves out copies that began again without any key, unless there are no others: such a member would vote and know nothing.
pub(super) fn without_blank<'a>(mut copies: Vec<(&'a str, &'a CopySeen)>) -> Vec<(&'a str, &'a CopySeen)> {
    if copies.iter().any(|(_, copy)| !copy.is_blank()) {
        copies.retain(|(_, copy)| !copy.is_blank());
    }
    copies
}
