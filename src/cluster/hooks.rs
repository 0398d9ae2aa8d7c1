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

    pub const fn is_after(self) -> bool {
        matches!(self, Self::AfterRun | Self::AfterMemberStart | Self::AfterMembershipChange)
    }

    /// Whether its hooks concern one member, and receive its host.
    pub const fn has_host(self) -> bool {
        !matches!(self, Self::BeforeRun | Self::AfterRun)
    }

    /// The point whose hooks revert those of this one, or are reverted by them.
    pub const fn counterpart(self) -> Option<Self> {
        match self {
            Self::BeforeRun => Some(Self::AfterRun),
            Self::AfterRun => Some(Self::BeforeRun),
            Self::BeforeMemberStop => Some(Self::AfterMemberStart),
            Self::AfterMemberStart => Some(Self::BeforeMemberStop),
            Self::BeforeMemberJoin | Self::AfterMembershipChange => None,
        }
    }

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
