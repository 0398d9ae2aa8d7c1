//! The condition `dead`.

use std::collections::BTreeSet;
use std::net::IpAddr;

use serde::{Deserialize, Serialize};

use crate::base::hint::{Hint, etcdops};
use crate::cluster::host::{Host, Shell};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::cluster::observed::Symptom;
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
    #[schemars(extend("x-host" = true, "x-supplied" = "run.dead"))]
    pub hosts: Vec<String>,
    /// Additional hosts to test from.
    #[schemars(extend("x-host" = true, "x-supplied" = "inventory.alive"))]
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
        let alive = self.describe_responding_hosts(context, observations);
        if !alive.is_empty() {
            return refuse(alive.join("; "), Hint::text(LEAVE_OUT).line(abandon_host_hint()));
        }

        let names: Vec<&str> = self.hosts.iter().map(String::as_str).collect();
        Ok(match names.as_slice() {
            [] => "none".to_owned(),
            names => format!("no response; {}", describe_unfenced(names, self.quorum)),
        })
    }
}

/// The advice if a host declared dead is alive.
pub(super) const LEAVE_OUT: &str =
    "leave it out of --dead, so that its data is checked and its etcd is stopped and fenced";

pub(super) fn abandon_host_hint() -> Hint {
    Hint::when("to abandon a host that responds", etcdops("recover").arg("--without").placeholder("HOST"))
}

/// A URL at which a host's etcd would respond.
struct Endpoint {
    url: String,
    /// The name in messages, such as `its peer port`.
    label: &'static str,
}

/// A port that other hosts try to connect to.
struct Port {
    address: String,
    number: u16,
    /// The name in messages, such as `its ssh port`.
    label: &'static str,
}

impl Dead {
    /// One message for each host that is declared dead but responds.
    fn describe_responding_hosts(&self, context: &StepContext<'_>, observations: &Observations) -> Vec<String> {
        let mut messages = Vec::new();
        for host in self.hosts.iter().filter_map(|name| context.cluster.host(name)) {
            let responding = self.list_responding_services(context, observations, host);

            // The rejection may come from a jump host or a proxy, so it does not show that the host is up.
            if let Err(error) = observations.service(&host.name)
                && error.symptom == Some(Symptom::SshDenied)
            {
                messages.push(format!(
                    "{} may be running, because only the login has failed: {}",
                    host.name, error.message
                ));
            } else if let Some(service) = responding.first() {
                messages.push(format!("{} is not dead: {service} responds", host.name));
            }
        }
        messages
    }

    /// Lists what still responds on a host that was declared dead, as checked from the bastion and each other host.
    /// Example: `its peer port, asked from etcd-1,`.
    fn list_responding_services(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        host: &Host,
    ) -> Vec<String> {
        let mut responding = Vec::new();
        if has_responded(observations.service(&host.name)) {
            responding.push("its shell".to_owned());
        }

        let endpoints = self.list_endpoints(context, host);
        for endpoint in &endpoints {
            if has_responded(observations.http(HttpRequest::get(&endpoint.url, "/version"))) {
                responding.push(endpoint.label.to_owned());
            }
        }

        for port in list_ports(host, &endpoints) {
            for (source, result) in observations.query_hosts(&self.asked_from, &connect_to(&port)) {
                let is_alive = match result {
                    Ok(output) => output.code == 0,
                    // An error of another host says nothing about this one.
                    Err(error) => source == host.name && comes_from_host(error),
                };
                if is_alive {
                    responding.push(format!("{}, asked from {source},", port.label));
                }
            }
        }
        responding
    }

    /// The client and peer URLs of the host, from the inventory or else from its members.
    fn list_endpoints(&self, context: &StepContext<'_>, host: &Host) -> Vec<Endpoint> {
        let is_on_host =
            |member: &&Member| context.cluster.host_of_member(member).is_some_and(|home| home.name == host.name);
        let members: Vec<&Member> = self.members.iter().filter(is_on_host).collect();

        let mut endpoints = Vec::new();
        for url in choose_urls(host.client_url.as_deref(), members.iter().flat_map(|member| &member.client_urls)) {
            endpoints.push(Endpoint { url, label: "its client port" });
        }
        for url in choose_urls(host.peer_url.as_deref(), members.iter().flat_map(|member| &member.peer_urls)) {
            endpoints.push(Endpoint { url, label: "its peer port" });
        }
        endpoints
    }
}

/// The inventory's URL, or else the advertised URLs that lead to the host from elsewhere.
fn choose_urls<'a>(in_inventory: Option<&str>, advertised: impl Iterator<Item = &'a String>) -> BTreeSet<String> {
    if let Some(url) = in_inventory {
        return BTreeSet::from([url.to_owned()]);
    }
    advertised.filter(|url| parse_url(url).is_some_and(|address| is_remote(&address.host))).cloned().collect()
}

/// Whether an address also leads to the host from elsewhere.
fn is_remote(address: &str) -> bool {
    let is_local = |address: IpAddr| address.is_loopback() || address.is_unspecified();
    address != "localhost" && !address.parse().is_ok_and(is_local)
}

/// The query that tries a TCP connection from the host on which it runs.
fn connect_to(port: &Port) -> op::RunQuery {
    let argv =
        ["timeout", TIMEOUT, "bash", "-c", "exec 3<>\"/dev/tcp/$0/$1\"", &port.address, &port.number.to_string()];
    let command = Command::Argv(argv.map(str::to_owned).to_vec());
    op::RunQuery { command, become_root: false }
}

/// The ports of the host's endpoints, and its SSH port.
fn list_ports(host: &Host, endpoints: &[Endpoint]) -> Vec<Port> {
    let mut ports = Vec::new();
    for endpoint in endpoints {
        if let Some(parsed) = parse_url(&endpoint.url) {
            ports.push(Port { address: parsed.host, number: parsed.port, label: endpoint.label });
        }
    }

    if let Shell::Ssh { destination, port, .. } = &host.shell {
        let address = ports.first().map_or(destination, |first| &first.address).clone();
        if is_remote(&address) {
            ports.push(Port { address, number: port.unwrap_or(22), label: "its ssh port" });
        }
    }
    ports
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

/// The text about dead voters, which may come back. `have_quorum`: they are enough to serve on their own.
pub(super) fn describe_unfenced(names: &[&str], have_quorum: bool) -> String {
    let mut text = format!("declared dead and NOT fenced: {}", names.join(", "));
    if have_quorum {
        text.push_str(
            ". If they come back together, they form a second cluster with stale data. Keep them off the network until they are wiped",
        );
    }
    text
}
