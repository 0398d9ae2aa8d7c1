//! HTTP clients. reqwest makes its connections itself: to the same addresses, through the same ssh and with the same certificates as
//! gRPC.

use std::net::IpAddr;
use std::sync::Arc;

use reqwest::Client;
use reqwest::redirect::Policy;

use super::{DIRECT_TIMEOUT, Dialer, SharedNotes, forward_through_ssh};
use crate::cluster::host::Route;
use crate::cluster::inventory::address::Address;
use crate::op::Fault;
use crate::transport::target::DialError;
use crate::transport::tls::{Protocol, config_for_plain_http};

/// How an HTTP client connects.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ClientRoute {
    /// Directly and with a short timeout, because ssh is tried next.
    DirectBeforeSsh,
    /// Through ssh if the route to the target allows it, and otherwise directly.
    Final,
}

impl Dialer {
    /// Whether a direct connection is tried before ssh.
    pub fn tries_both_routes(&self, target: &Address) -> bool {
        self.route_to(target) == Route::Auto
    }

    /// reqwest takes SNI from the URL. An IP address is never sent as SNI, and would change the destination.
    fn request_host<'a>(&'a self, target: &'a Address) -> &'a str {
        let name = self.tls_for(target).server_name(&target.host);
        if target.is_https && name.parse::<IpAddr>().is_err() { name } else { &target.host }
    }

    /// The form of `url` that [`Self::build_client`] needs.
    pub fn request_url(&self, url: &str, target: &Address) -> String {
        let host = self.request_host(target);
        if host == target.host && self.forwards.is_none() {
            return url.to_owned();
        }
        self.replace_host(url, host).unwrap_or_else(|| url.to_owned())
    }

    fn replace_host(&self, url: &str, host: &str) -> Option<String> {
        let mut url = url::Url::parse(url).ok()?;
        if self.forwards.is_some() {
            // A port in the URL would override the local port of the forward.
            url.set_port(None).ok()?;
        }
        url.set_host(Some(host)).ok()?;
        Some(url.into())
    }

    /// Builds an HTTP client for this port only. Its connection stays open until it is dropped.
    pub async fn build_client(
        &self,
        target: &Address,
        route: ClientRoute,
        notes: &SharedNotes,
    ) -> Result<Client, DialError> {
        let connect_timeout = match route {
            ClientRoute::DirectBeforeSsh => DIRECT_TIMEOUT,
            ClientRoute::Final => self.dial_timeout,
        };
        let builder = Client::builder()
            .no_proxy()
            .http1_only()
            .redirect(Policy::none())
            .user_agent("etcdops")
            .connect_timeout(connect_timeout);
        let builder = match &self.hosts {
            Some(hosts) if route == ClientRoute::Final && self.route_to(target) != Route::Direct => {
                builder.unix_socket(forward_through_ssh(hosts, target, notes).await?.socket)
            }
            _ => builder.resolve_to_addrs(self.request_host(target), &self.resolve(target, notes).await?),
        };

        let tls_error = |error: &dyn std::fmt::Display| DialError::new(Fault::Tls, error.to_string());
        let config = if target.is_https {
            let config = self.tls_for(target).config(Protocol::Http1);
            Arc::unwrap_or_clone(config.map_err(|error| tls_error(&error))?)
        } else {
            config_for_plain_http()
        };
        builder.tls_backend_preconfigured(config).build().map_err(|error| tls_error(&error))
    }
}
