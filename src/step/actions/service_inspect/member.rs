//! The member that a host has or would have, according to its unit and the inventory.

use crate::host::service::ServiceState;
use crate::host::settings::called::{AdvertisedUrl, LISTEN_PEER_URLS};
use crate::host::settings::understood::Known;
use crate::step::actions::etcd_configure::is_loopback_only;
use crate::step::{StepContext, membership};

/// The member's name in the unit, or else the host's name.
pub(crate) fn member_name(service: &ServiceState, context: &StepContext<'_>) -> String {
    service.known_setting("name").value().unwrap_or_else(|| context.host_name()).to_owned()
}

/// The unit's peer URLs, or `None` if they are all loopback and the inventory's URL is not.
fn advertised_peer_urls<'s>(service: &'s ServiceState, context: &StepContext<'_>) -> Option<&'s str> {
    let urls = service.known_setting("initial-advertise-peer-urls").value()?;
    let in_inventory = context.host.and_then(|host| host.peer_url.as_deref());
    (!is_loopback_only(urls) || in_inventory.is_none_or(is_loopback_only)).then_some(urls)
}

/// Whether the host has a usable peer URL. Settings that are not understood are not reported as missing.
pub(crate) fn is_configured(service: &ServiceState, context: &StepContext<'_>) -> bool {
    let is_unknown = matches!(service.known_setting("initial-advertise-peer-urls"), Known::NotUnderstood(_));
    advertised_peer_urls(service, context).is_some()
        || is_unknown && context.host.is_some_and(|host| host.peer_url.is_some())
}

/// The member's `name=peer-url,…` entry, or an empty string if no URL is known.
///
/// URLs that match the listen address are preferred, because the unit's value can be stale after a `member update`.
/// Otherwise the unit takes precedence over the inventory, unless it has only loopback URLs.
pub(crate) fn initial_cluster_entry(service: &ServiceState, context: &StepContext<'_>) -> String {
    let listen = service.known_setting(LISTEN_PEER_URLS).value();
    let listened_on = |urls: &[String]| -> Vec<String> {
        let matching = urls.iter().filter(|url| AdvertisedUrl::by_peers(url).is_served_by(listen));
        matching.cloned().collect()
    };
    let of_unit = membership::split_urls(advertised_peer_urls(service, context).unwrap_or_default());
    let of_inventory = context.host.and_then(|host| host.peer_url.as_deref());
    let of_inventory = membership::split_urls(of_inventory.unwrap_or_default());
    let candidates = [listened_on(&of_unit), listened_on(&of_inventory), of_unit, of_inventory];
    let name = member_name(service, context);
    let urls = candidates.into_iter().find(|urls| !urls.is_empty()).unwrap_or_default();
    let entries: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
    entries.join(",")
}
