//! The points of a run to which the inventory attaches runbooks.

use serde::{Deserialize, Serialize};

/// A key under `hooks:` in the inventory.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HookPoint {
    BeforeRun,
    AfterRun,
    BeforeMemberStop,
    AfterMemberStart,
    BeforeMemberJoin,
    AfterMembershipChange,
}

impl HookPoint {
    pub const ALL: [Self; 6] = [
        Self::BeforeRun,
        Self::AfterRun,
        Self::BeforeMemberStop,
        Self::AfterMemberStart,
        Self::BeforeMemberJoin,
        Self::AfterMembershipChange,
    ];

    /// The key in the inventory.
    pub const fn name(self) -> &'static str {
        match self {
            Self::BeforeRun => "before_run",
            Self::AfterRun => "after_run",
            Self::BeforeMemberStop => "before_member_stop",
            Self::AfterMemberStart => "after_member_start",
            Self::BeforeMemberJoin => "before_member_join",
            Self::AfterMembershipChange => "after_membership_change",
        }
    }
}
