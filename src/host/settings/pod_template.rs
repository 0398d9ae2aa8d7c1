//! Reads etcd's settings from the pod template of a StatefulSet.
//!
//! Charts often compute settings in a script or generate a file. Every value therefore has a conventional default.

mod controllers;
mod patch;
pub mod progress;
#[cfg(test)]
mod tests;
mod variables;
mod volumes;

use std::collections::BTreeMap;

use serde_json::Value;

pub use self::controllers::MembershipScript;
pub use self::patch::{TemplatePatch, keep_update_strategy};
use self::variables::Variables;
pub use self::volumes::Storage;
use super::container::file_name;
use super::{SettingFrom, env_var_name, is_true};
use crate::base::sort::StableSort;
use crate::cluster::host::{Host, Shell};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::statefulset::StatefulSet;

/// Each pod needs a kubectl process. A StatefulSet with more replicas is not an etcd cluster.
const MAX_REPLICAS: u64 = 32;

/// ConfigMaps by name, as the Kubernetes API returns them.
pub type ConfigMaps = BTreeMap<String, Value>;

pub struct PodTemplate {
    set: StatefulSet,
    /// The StatefulSet as the Kubernetes API returns it.
    object: Value,
    /// The position of etcd's container in the pod.
    container_index: usize,
    /// Never empty.
    pods: Vec<Pod>,
}

struct Pod {
    name: String,
    variables: Variables,
}

#[derive(Clone, Copy)]
enum Port {
    Client,
    Peer,
}

impl Port {
    fn name(self) -> &'static str {
        match self {
            Self::Client => "client",
            Self::Peer => "peer",
        }
    }

    fn advertise_flag(self) -> &'static str {
        match self {
            Self::Client => "advertise-client-urls",
            Self::Peer => "initial-advertise-peer-urls",
        }
    }

    fn default_number(self) -> u16 {
        match self {
            Self::Client => 2379,
            Self::Peer => 2380,
        }
    }
}

fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl PodTemplate {
    /// Settings in a ConfigMap that is not among `config_maps` get their defaults.
    pub fn new(set: &StatefulSet, object: Value, config_maps: &ConfigMaps) -> Result<Self, String> {
        let container_index = find_etcd_container(set, &object["spec"]["template"]["spec"]["containers"])?;
        let replicas = progress::count_replicas(&object);
        if !(1..=MAX_REPLICAS).contains(&replicas) {
            return Err(format!("it is scaled to {replicas} replicas"));
        }

        let first_index = object["spec"]["ordinals"]["start"].as_u64().unwrap_or(0);
        let mut template = Self { set: set.clone(), object, container_index, pods: Vec::new() };
        for offset in 0..replicas {
            let index = first_index.saturating_add(offset);
            let name = format!("{}-{index}", set.name);
            let variables = template.read_variables(&name, index, config_maps)?;
            template.pods.push(Pod { name, variables });
        }
        Ok(template)
    }

    /// The StatefulSet with the facts that only its definition has.
    pub fn statefulset(&self) -> StatefulSet {
        StatefulSet {
            container: Some(text(&self.container()["name"]).to_owned()),
            uses_auto_tls: self.is_enabled("auto-tls") && self.setting("cert-file").is_none(),
            ..self.set.clone()
        }
    }

    /// The pods that the StatefulSet should have. With `requires_tls`, no client URL uses plain HTTP.
    pub fn list_pods(&self, requires_tls: bool) -> Vec<Host> {
        let mut hosts = Vec::new();
        for pod in &self.pods {
            let host = Host { shell: Shell::Pod, ..Host::named(&pod.name) };
            let mut client = self.find_url(&host, &pod.variables, Port::Client);
            client.is_https |= requires_tls;
            let peer = self.find_url(&host, &pod.variables, Port::Peer);
            hosts.push(Host { client_url: Some(client.url()), peer_url: Some(peer.url()), ..host });
        }
        hosts
    }

    /// Whether the template names the client listeners, and none has TLS.
    pub fn serves_only_http(&self) -> bool {
        self.setting("listen-client-urls").is_some_and(|urls| urls.split(',').all(|url| url.starts_with("http:")))
    }

    /// The value of an etcd flag in the first pod, from any source.
    pub fn setting(&self, flag: &str) -> Option<&str> {
        self.variable(&env_var_name(flag))
    }

    /// A variable of etcd's container in the first pod. etcd ignores empty variables.
    pub fn variable(&self, name: &str) -> Option<&str> {
        let value = self.pods.first()?.variables.get(name)?;
        Some(value.as_str()).filter(|value| !value.is_empty())
    }

    pub fn pod_spec(&self) -> &Value {
        &self.object["spec"]["template"]["spec"]
    }

    pub fn container(&self) -> &Value {
        &self.pod_spec()["containers"][self.container_index]
    }

    fn is_enabled(&self, flag: &str) -> bool {
        self.setting(flag).is_some_and(|value| is_true(value, &SettingFrom::Flag))
    }

    /// The URL that works through a port forward. Its host is the name that the certificate must have.
    fn find_url(&self, pod: &Host, variables: &Variables, port: Port) -> Address {
        let advertised = parse_urls(variables, port.advertise_flag()).into_iter().find(|url| pod.is_pod_at(&url.host));

        // A forward connects to localhost in the pod, where etcd may use another scheme or port than it advertises.
        let mut reachable = parse_urls(variables, &format!("listen-{}-urls", port.name()));
        reachable.retain(Address::is_local);
        let has_same_port = |listener: &&Address| advertised.as_ref().is_some_and(|url| url.port == listener.port);
        let listener = reachable.iter().find(has_same_port).or(reachable.first()).cloned();

        match (advertised, listener) {
            (Some(url), Some(listener)) if matches!(port, Port::Client) => Address { host: url.host, ..listener },
            (Some(url), _) => url,
            (None, Some(listener)) => Address { host: self.dns_name(pod), ..listener },
            (None, None) => Address { is_https: false, host: self.dns_name(pod), port: self.declared_port(port) },
        }
    }

    fn dns_name(&self, pod: &Host) -> String {
        let service = self.object["spec"]["serviceName"].as_str().filter(|name| !name.is_empty());
        format!("{}.{}.{}.svc.cluster.local", pod.name, service.unwrap_or(&self.set.name), self.set.namespace)
    }

    fn declared_port(&self, port: Port) -> u16 {
        let declared = items(&self.container()["ports"]).find(|entry| text(&entry["name"]).contains(port.name()));
        let number = declared.and_then(|entry| u16::try_from(entry["containerPort"].as_u64()?).ok());
        number.unwrap_or(port.default_number())
    }
}

/// The URLs of a flag that have no unknown variable, with those for HTTPS first.
fn parse_urls(variables: &Variables, flag: &str) -> Vec<Address> {
    let urls = variables.get(&env_var_name(flag)).into_iter().flat_map(|urls| urls.split(','));
    let mut urls: Vec<Address> = urls.filter(|url| !url.contains('$')).filter_map(parse_url).collect();
    urls.stable_sort_by_key(|url| !url.is_https);
    urls
}

fn find_etcd_container(set: &StatefulSet, containers: &Value) -> Result<usize, String> {
    let named = |name: &str| items(containers).position(|container| container["name"] == name);
    let index = match &set.container {
        Some(name) => named(name),
        None if items(containers).count() == 1 => Some(0),
        None => named("etcd").or_else(|| items(containers).position(runs_etcd)),
    };

    index.ok_or_else(|| {
        let candidates: Vec<&str> = items(containers).map(|container| text(&container["name"])).collect();
        format!("set `kubernetes.container` to the one that runs etcd: {}", candidates.join(", "))
    })
}

fn runs_etcd(container: &Value) -> bool {
    let image = file_name(text(&container["image"])).split([':', '@']).next();
    file_name(text(&container["command"][0])) == "etcd" || image == Some("etcd")
}
