//! The condition `dead`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::cluster::host::{Host, Shell};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::op::host::Command;
use crate::op::http::HttpRequest;
use crate::op::{self, CallError, Fault, Observations, QueryResult};
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// Seconds that one attempt from another host may take.
const TIMEOUT: &str = "4";

/// The hosts declared dead respond neither to this machine nor to other hosts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dead {
    /// The dead hosts. The check passes if the list is empty.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// Additional hosts to test from.
    #[schemars(extend("x-host" = true))]
    pub asked_from: Vec<String>,
    /// The dead hosts had a majority of the voters. Adds a warning about their return.
    #[serde(default)]
    pub quorum: bool,
    /// All known members, which supply URLs that the inventory lacks.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub members: Vec<Member>,
}

pub const KIND: ConditionKind = ConditionKind::new::<Dead>("dead");

impl Condition for Dead {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        match self.hosts.as_slice() {
            [] => "no host is declared dead".to_owned(),
            hosts => format!("nothing responds on {}", hosts.join(", ")),
        }
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let alive = self.alive(context, observations);
        if !alive.is_empty() {
            return refuse(alive.join("; "), LEAVE_OUT.to_owned());
        }
        let names: Vec<&str> = self.hosts.iter().map(String::as_str).collect();
        Ok(match names.as_slice() {
            [] => "none".to_owned(),
            names => format!("no response; {}", given_up(names, self.quorum)),
        })
    }
}

/// The advice if a host declared dead is alive.
pub(super) const LEAVE_OUT: &str = "leave it out of --dead, so that its data is checked and its etcd is stopped and fenced\n\
     to abandon a host that responds: etcdops recover --without HOST";

impl Dead {
    /// Lists what still responds on a host that was declared dead, as checked from the bastion and each other host.
    /// Example: `its peer port, asked from etcd-1,`.
    fn list_responding_services(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        host: &Host,
    ) -> Vec<String> {
        let mut signs = Vec::new();
        if has_responded(observations.service(&host.name)) {
            signs.push("its shell".to_owned());
        }
        let urls = self.urls(context, host);
        let responding =
            urls.iter().filter(|(url, _)| has_responded(observations.http(HttpRequest::get(url, "/version"))));
        signs.extend(responding.map(|(_, what)| (*what).to_owned()));
        for (address, port, what) in ports(host, &urls) {
            for (other, ran) in observations.query_hosts(&self.asked_from, &connect(&address, port)) {
                // An error of the other host says nothing about this one.
                if ran.map_or_else(|error| other == host.name && comes_from_host(error), |ran| ran.code == 0) {
                    signs.push(format!("{what}, asked from {other},"));
                }
            }
        }
        signs
    }

    /// The messages about dead hosts that respond.
    fn alive(&self, context: &StepContext<'_>, observations: &Observations) -> Vec<String> {
        let hosts = self.hosts.iter().filter_map(|name| context.cluster.host(name));
        let first_sign = |host: &Host| {
            let what = self.list_responding_services(context, observations, host).into_iter().next()?;
            Some(format!("{} is not dead: {what} responds", host.name))
        };
        hosts.filter_map(first_sign).collect()
    }

    /// The URLs at which the host's etcd would respond, from the inventory or else from the members.
    fn urls(&self, context: &StepContext<'_>, host: &Host) -> Vec<(String, &'static str)> {
        let there =
            |member: &&Member| context.cluster.host_of_member(member).is_some_and(|home| home.name == host.name);
        let known: Vec<&Member> = self.members.iter().filter(there).collect();
        let either = |given: &Option<String>, told: fn(&Member) -> &Vec<String>| match given {
            Some(url) => BTreeSet::from([url.clone()]),
            None => {
                let told = known.iter().flat_map(|member| told(member));
                told.filter(|url| parse_url(url).is_some_and(|place| is_remote(&place.host))).cloned().collect()
            }
        };
        let clients = either(&host.client_url, |member| &member.client_urls);
        let peers = either(&host.peer_url, |member| &member.peer_urls);
        let clients = clients.into_iter().map(|url| (url, "its client port"));
        clients.chain(peers.into_iter().map(|url| (url, "its peer port"))).collect()
    }
}

/// Whether an address also leads to the host from elsewhere.
fn is_remote(address: &str) -> bool {
    let is_local = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    address != "localhost" && !address.parse().is_ok_and(is_local)
}

/// Tries to connect from a host.
fn connect(address: &str, port: u16) -> op::RunQuery {
    let argv = ["timeout", TIMEOUT, "bash", "-c", "exec 3<>\"/dev/tcp/$0/$1\"", address, &port.to_string()];
    let command = Command::Argv(argv.map(str::to_owned).to_vec());
    op::RunQuery { command, become_root: false }
}

/// The ports of the host: address, number, and name for the message.
fn ports(host: &Host, urls: &[(String, &'static str)]) -> Vec<(String, u16, &'static str)> {
    let places = urls.iter().filter_map(|(url, what)| Some((parse_url(url)?, *what)));
    let mut found: Vec<_> = places.map(|(place, what)| (place.host, place.port, what)).collect();
    if let Shell::Ssh { destination, port, .. } = &host.shell {
        let address = found.first().map_or(destination, |(address, ..)| address).clone();
        if is_remote(&address) {
            found.push((address, port.unwrap_or(22), "its ssh port"));
        }
    }
    found
}

fn has_responded<T>(response: QueryResult<'_, T>) -> bool {
    response.err().is_none_or(comes_from_host)
}

/// An error that only a running host can cause: ssh or etcd has responded.
fn comes_from_host(error: &CallError) -> bool {
    error.is_ssh_limit()
        || matches!(
            error.fault,
            Fault::Auth
                | Fault::HostKey
                | Fault::Sudo
                | Fault::Tls
                | Fault::NoResponse
                | Fault::InvalidResponse
                | Fault::DiskFull
        )
}

/// The text about voters that were given up and may return; `quorum`: they are enough to serve on their own.
pub(super) fn given_up(names: &[&str], quorum: bool) -> String {
    let mut text = format!("declared dead and NOT fenced: {}", names.join(", "));
    if quorum {
        text.push_str(
            ". If they come back together, they form a second cluster with stale data. Keep them off the network until they are wiped",
        );
    }
    text
}
