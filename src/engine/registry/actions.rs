//! The list of all actions.

use std::sync::LazyLock;

use crate::procedures::backup::steps as backup;
use crate::procedures::certs::steps as certs;
use crate::procedures::keys::steps as keys;
use crate::procedures::maintenance::steps as maintenance;
use crate::procedures::membership::steps as membership;
use crate::procedures::recovery::steps as recovery;
use crate::procedures::repair::steps as repair;
use crate::procedures::settings::steps as settings;
use crate::procedures::upgrade::steps as upgrade;
use crate::procedures::v2::steps as v2;
use crate::step::{self, ActionKind};

const AREAS: &[&[ActionKind]] = &[
    step::actions::ACTIONS,
    membership::ACTIONS,
    maintenance::ACTIONS,
    settings::ACTIONS,
    certs::ACTIONS,
    upgrade::ACTIONS,
    v2::ACTIONS,
    backup::ACTIONS,
    recovery::ACTIONS,
    keys::ACTIONS,
    repair::ACTIONS,
];

/// The actions, in the order of the reference.
pub static ACTIONS: LazyLock<Vec<&ActionKind>> = LazyLock::new(|| AREAS.iter().copied().flatten().collect());
