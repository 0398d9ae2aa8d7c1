//! A start that would be refused, because etcd is set to listen on an address that its host has lost.

use std::net::IpAddr;

use super::{Choices, Findings, Obstacle, Way};
use crate::host::service::ServiceSeen;
use crate::step::explain::for_member;

/// An address in etcd's configuration that the host lacks.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct LostAddress {
    pub host: String,
    pub address: IpAddr,
    /// How to correct the configuration.
    pub advice: String,
}

impl LostAddress {
    pub(super) fn of((host, service): &(String, ServiceSeen)) -> Option<Self> {
        let address = service.lost_listen_address()?;
        let hint = for_member(&service.replace_address(address, None), host, host);
        let sentences: Vec<String> =
            hint.lines().map(|line| line.to_string().trim_end_matches('.').to_owned()).collect();
        let advice = format!("{}.", sentences.join(". "));
        Some(Self { host: host.clone(), address, advice })
    }
}

impl Findings {
    /// Replaces the start with the repair that it needs. The data is intact, so no other option is recommended.
    pub(super) fn advise_on_lost_address(&self, choices: &mut Choices) {
        let Some(start) = choices.all.iter_mut().find(|choice| choice.way == Way::Start && choice.refused.is_none())
        else {
            return;
        };
        let is_started =
            |lost: &&LostAddress| start.from.iter().flat_map(|hosts| hosts.split(',')).any(|host| host == lost.host);
        let Some(lost) = self.lost_addresses.iter().find(is_started) else { return };
        choices.better = Some(format!("{} No data is lost. Then run: {}", lost.advice, start.command));
        start.refused = Some(Obstacle::AddressLost { host: lost.host.clone(), address: lost.address });
        for choice in &mut choices.all {
            choice.sound = false;
        }
    }
}
