//! The list of all actions.

use std::sync::LazyLock;

use crate::procedures::{backup, certs, keys, maintenance, membership, recovery, settings, upgrade, v2};
use crate::step::{self, ActionKind};

const AREAS: &[&[ActionKind]] = &[
    step::actions::ACTIONS,
    membership::steps::ACTIONS,
    maintenance::steps::ACTIONS,
    settings::steps::ACTIONS,
    certs::steps::ACTIONS,
    upgrade::steps::ACTIONS,
    v2::steps::ACTIONS,
    backup::steps::ACTIONS,
    recovery::steps::ACTIONS,
    keys::steps::ACTIONS,
];

/// The actions, in the order of the reference.
pub static ACTIONS: LazyLock<Vec<&ActionKind>> = LazyLock::new(|| AREAS.iter().copied().flatten().collect());
