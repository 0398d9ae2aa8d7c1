//! Whether the other members can still reach this one: the host may have a new address, name or port.

use std::net::IpAddr;

use super::HostCall;
use crate::cluster::inventory::address::{Address, parse_url};
use crate::host::service::ServiceState;
use crate::op::CallError;
use crate::op::data_dir::DataDirState;
use crate::op::host::script::{EntryPoint, Script};

impl HostCall<'_> {
    /// The peer URL at which the others look for this member, if it no longer leads here. The host is asked only if the settings or the
    /// inventory name another URL: behind a router a host does not know the address that others use.
    pub(super) async fn lost_address(
        &self,
        data_dir: &DataDirState,
        service: &ServiceState,
    ) -> Result<Option<String>, CallError> {
        let Some(own) = data_dir.own_member() else { return Ok(None) };
        let setting = |name: &str| service.settings.get(name).map(|setting| urls(&setting.value));
        let wanted = setting("initial-advertise-peer-urls").unwrap_or_default();
        let wanted = wanted.into_iter().chain(self.state.host.peer_url.as_deref().and_then(parse_url));
        let wanted: Vec<Address> = wanted.collect();
        let known: Vec<Address> = own.peer_urls.iter().filter_map(|url| parse_url(url)).collect();
        if known.is_empty() || wanted.iter().all(|url| known.contains(url)) {
            return Ok(None);
        }
        let listens = setting("listen-peer-urls").unwrap_or_else(|| urls("http://localhost:2380"));
        for url in &known {
            let heard = listens.iter().any(|at| (at.is_https, at.port) == (url.is_https, url.port));
            if heard && self.leads_here(&url.host).await? {
                return Ok(None);
            }
        }
        Ok(own.peer_urls.first().cloned())
    }

    async fn leads_here(&self, name: &str) -> Result<bool, CallError> {
        let frame = self.run_query(&Script::new(EntryPoint::ResolveAddresses).with("name", name)).await?;
        let addresses = |key: &str| -> Vec<IpAddr> {
            let text = frame.text(key).unwrap_or_default();
            text.split_whitespace().filter_map(|word| word.parse().ok()).collect()
        };
        let own = addresses("own");
        let named = addresses("named");
        Ok(named.iter().any(|address| address.is_loopback() || own.contains(address)))
    }
}

fn urls(text: &str) -> Vec<Address> {
    text.split(',').filter_map(parse_url).collect()
}
