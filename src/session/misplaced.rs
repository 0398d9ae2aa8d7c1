//! Hosts that lead to the etcd of another one. A plan refuses them; commands without a new plan find them here.

use super::Failure;
use super::manual::Units;
use super::settings::Settings;
use crate::cluster::host::Host;
use crate::cluster::observed::{Observed, Remembered};
use crate::host::misplaced::{Homes, Misplaced};
use crate::procedures::health::next_start::ask as ask_for_units;
use crate::transport::Transport;

/// Those of these hosts, as far as they answer.
pub(crate) async fn find(
    settings: &Settings,
    hosts: &[Host],
    observed: &Observed,
    transport: &dyn Transport,
) -> Vec<Misplaced> {
    among(settings, hosts, observed, &units(settings, hosts, transport).await)
}

/// The units of these hosts, as far as they answer.
pub(crate) async fn units(settings: &Settings, hosts: &[Host], transport: &dyn Transport) -> Units {
    let asked: Vec<&Host> = hosts.iter().collect();
    ask_for_units(&asked, transport, settings.look_timeout().0).await.into_iter().collect()
}

/// Those of these hosts that lead to the etcd of another one, by their units.
pub(crate) fn among(settings: &Settings, hosts: &[Host], observed: &Observed, units: &Units) -> Vec<Misplaced> {
    let before = Remembered::default();
    let homes = Homes::new(&settings.cluster, observed, &before);
    let unit = |host: &str| units.get(host);
    hosts.iter().filter_map(|host| homes.misplaced(host, &unit)).collect()
}

pub(crate) fn failure(cluster: &str, found: &Misplaced) -> Failure {
    Failure::refused(format!("{}: what is meant for {} would be done to another etcd", found.text, found.host))
        .cause("nothing was changed")
        .hint(found.remedy(cluster, "; "))
}
