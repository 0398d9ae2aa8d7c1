//! Unattended repair of one member. Everything here is pure.
//!
//! 1. `examination` verifies the quorum, and reads `history` from the hosts and `members` from the observations.
//! 2. `sightings` measures how long each member has been broken, across passes.
//! 3. `decision` applies the policy, and `remedy` picks a restart or a replacement from the recovery planner's sequence.
//! 4. The condition `repairable` repeats the examination under the lock.
//!
//! - Commands: `converge --repair`
//! - Runbooks: `repair-member`, `rearm-repair`
//! - Actions: `repair.rearm`
//! - Conditions: `repairable`

pub mod checks;
pub mod decision;
pub mod examination;
pub mod history;
pub mod members;
pub mod remedy;
pub mod sightings;
pub mod steps;
