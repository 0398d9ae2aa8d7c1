//! The member that a host has or would have, according to its unit and the inventory.

use crate::host::service::ServiceSeen;
use crate::host::settings::called::{AdvertisedUrl, FOR_PEERS};
use crate::host::settings::understood::Known;
use crate::step::actions::etcd_configure::only_loopback;
use crate::step::{Site, membership};

/// The member's name in the unit, or else the host's name.
pub(crate) fn name(service: &ServiceSeen, site: &Site<'_>) -> String {
    service.known("name").value().unwrap_or_else(|| site.host_name()).to_owned()
}

/// The peer URLs in the unit, unless they lead each machine to itself, and the inventory has others.
fn advertised<'s>(service: &'s ServiceSeen, site: &Site<'_>) -> Option<&'s str> {
    let urls = service.known("initial-advertise-peer-urls").value()?;
    let in_inventory = site.host.and_then(|host| host.peer_url.as_deref());
    (!only_loopback(urls) || in_inventory.is_none_or(only_loopback)).then_some(urls)
}

/// Whether the host has a usable peer URL. Settings that are not understood are not reported as missing.
pub(crate) fn is_configured(service: &ServiceSeen, site: &Site<'_>) -> bool {
    let is_unknown = matches!(service.known("initial-advertise-peer-urls"), Known::NotUnderstood(_));
    advertised(service, site).is_some() || is_unknown && site.host.is_some_and(|host| host.peer_url.is_some())
}

/// `name=peer-url,…` for an initial cluster, with the URLs that the unit advertises, or those of the inventory if others cannot reach the
/// former. etcd uses the unit's value only at its first start, so that it may be outdated after a `member update`: URLs that match the listen
/// address come first. Empty if both are unknown.
pub(crate) fn as_member(service: &ServiceSeen, site: &Site<'_>) -> String {
    let listen = service.known(FOR_PEERS).value();
    let listened_on = |urls: &[String]| -> Vec<String> {
        let matching = urls.iter().filter(|url| AdvertisedUrl::by_peers(url).is_served_by(listen));
        matching.cloned().collect()
    };
    let of_unit = membership::urls(advertised(service, site).unwrap_or_default());
    let of_inventory = site.host.and_then(|host| host.peer_url.as_deref());
    let of_inventory = membership::urls(of_inventory.unwrap_or_default());
    let candidates = [listened_on(&of_unit), listened_on(&of_inventory), of_unit, of_inventory];
    let name = name(service, site);
    let urls = candidates.into_iter().find(|urls| !urls.is_empty()).unwrap_or_default();
    let entries: Vec<String> = urls.iter().map(|url| format!("{name}={url}")).collect();
    entries.join(",")
}
