//! Checks hosts that the operator declared dead: nothing on them may answer, neither to the bastion nor to other hosts.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::action::Site;
use crate::cluster::host::{Host, Shell};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::condition::{Condition, Verdict, refuse};
use crate::op::host::{Command, HostAnswer};
use crate::op::http::HttpRequest;
use crate::op::{self, CallError, Fault, Look, Observation};

/// Seconds that one attempt from another host may take.
const PATIENCE: &str = "4";

/// Hosts that the operator declared dead.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Dead {
    /// The hosts. None at all: it holds.
    #[schemars(extend("x-host" = true))]
    pub hosts: Vec<String>,
    /// Hosts from which they are looked for, besides the bastion.
    #[schemars(extend("x-host" = true))]
    pub asked_from: Vec<String>,
    /// They carried most of the old cluster's voters: it is said what they would do if they returned together.
    #[serde(default)]
    pub quorum: bool,
    /// The members from all sources: they contain the URLs of a host if the inventory does not.
    #[serde(default)]
    #[schemars(with = "Vec<serde_json::Value>")]
    pub members: Vec<Member>,
}

impl Condition for Dead {
    fn text(&self, _site: &Site<'_>) -> String {
        match self.hosts.as_slice() {
            [] => "no host is declared dead".to_owned(),
            hosts => format!("nothing answers on {}", hosts.join(", ")),
        }
    }

    fn looks(&self, site: &Site<'_>) -> Vec<Look> {
        self.attempts(site).into_iter().map(|attempt| attempt.look).collect()
    }

    fn judge(&self, site: &Site<'_>, seen: &[Observation], _earlier: Option<&[Observation]>) -> Verdict {
        let alive = self.alive(site, seen);
        if !alive.is_empty() {
            return refuse(alive.join("; "), LEAVE_OUT.to_owned());
        }
        let names: Vec<&str> = self.hosts.iter().map(String::as_str).collect();
        Ok(match names.as_slice() {
            [] => "none".to_owned(),
            names => format!("no answer; {}", super::given_up(names, self.quorum)),
        })
    }
}

/// The advice if a host declared dead is alive.
pub(super) const LEAVE_OUT: &str = "leave it out of --dead: its copy must be read, or its etcd stopped and fenced";

/// One attempt to get an answer from a dead host.
struct Attempt<'a> {
    dead: &'a str,
    look: Look,
    /// What was tried, for the message: `its peer port, asked from etcd-1,`.
    what: String,
}

impl Dead {
    /// All attempts, from the bastion and from each of the other hosts.
    fn attempts(&self, site: &Site<'_>) -> Vec<Attempt<'_>> {
        let mut found = Vec::new();
        for name in &self.hosts {
            let Some(host) = site.cluster.host(name) else { continue };
            let mut add = |look, what: String| found.push(Attempt { dead: name, look, what });
            let urls = self.urls(site, host);
            add(Look::service(name), "its shell".to_owned());
            for (url, what) in &urls {
                add(Look::Http(HttpRequest::get(url, "/version")), (*what).to_owned());
            }
            for (address, port, what) in ports(host, &urls) {
                for other in &self.asked_from {
                    let what = format!("{what}, asked from {other},");
                    add(connect_from(other, &address, port), what);
                }
            }
        }
        found
    }

    /// The URLs at which the host's etcd would answer, from the inventory or else from the members.
    fn urls(&self, site: &Site<'_>, host: &Host) -> Vec<(String, &'static str)> {
        let there = |member: &&Member| site.cluster.host_of_member(member).is_some_and(|home| home.name == host.name);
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

    /// The messages about dead hosts that answer.
    fn alive(&self, site: &Site<'_>, seen: &[Observation]) -> Vec<String> {
        let attempts = self.attempts(site);
        let mut found: Vec<String> = Vec::new();
        for host in &self.hosts {
            let mut tried = attempts.iter().zip(seen);
            if let Some((first, _)) = tried.find(|(attempt, sight)| attempt.dead == host && attempt.answered(sight)) {
                found.push(format!("{host} is not dead: {} answers", first.what));
            }
        }
        found
    }
}

/// Whether an address also leads to the host from elsewhere.
fn is_remote(address: &str) -> bool {
    let is_local = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    address != "localhost" && !address.parse().is_ok_and(is_local)
}

fn connect_from(from: &str, address: &str, port: u16) -> Look {
    let words = ["timeout", PATIENCE, "bash", "-c", "exec 3<>\"/dev/tcp/$0/$1\"", address, &port.to_string()];
    let command = Command::Argv(words.map(str::to_owned).to_vec());
    Look::on_host(from, op::RunLook { command, become_root: false })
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

impl Attempt<'_> {
    /// Whether the dead host has answered. If another host tried it, errors of that host do not count.
    fn answered(&self, sight: &Observation) -> bool {
        match sight {
            Observation::Host(HostAnswer::Ran(ran)) => ran.code == 0,
            Observation::Host(_) | Observation::Http(_) => true,
            Observation::Blind(error) => {
                comes_from_host(error) && !matches!(&self.look, Look::Host { host, .. } if host != self.dead)
            }
            _ => false,
        }
    }
}

/// An error that only a running host can cause: ssh or etcd has answered.
fn comes_from_host(error: &CallError) -> bool {
    matches!(
        error.fault,
        Fault::Auth | Fault::HostKey | Fault::Sudo | Fault::Tls | Fault::Silent | Fault::Garbage | Fault::DiskFull
    )
}
