//! Creates a cluster and changes its members.
//!
//! - Commands: `add-member`, `remove-member`, `replace-member`, `promote-member`, `update-member`, `converge`,
//!   `create-cluster`
//! - Runbooks: `add-member`, `join-member`, `remove-member`, `replace-member`, `promote-member`, `update-member`,
//!   `converge`, `create-cluster`
//! - Actions: `member.add`, `member.promote`, `member.remove`, `member.update`, `members.tell`, `service.listen`
//! - Facts that decide for a runbook: `member.advice`, `member.joining`, `member.removal`, `member.replacement`,
//!   `members.resizing`
//! - Conditions: `bootstrap`, `dns`, `listens`, `members`, `members_listen`, `peers`, `spares`, `unused`, `version`

pub mod checks;
pub mod steps;
