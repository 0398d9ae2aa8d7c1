//! Reads etcd's URLs and credentials from the pod template of a StatefulSet.
//!
//! Charts often compute settings in a script or mount them as a file. Every value therefore has a conventional default.

use std::collections::BTreeMap;
use std::path::Path;

use serde_json::Value;

use super::container::file_name;
use super::reader::flags;
use super::shell::{self, ShellContext};
use super::{env_var_name, literal_argument};
use crate::cluster::host::{Host, Shell, TlsFiles};
use crate::cluster::inventory::address::{Address, parse_url};
use crate::cluster::statefulset::{SecretKey, StatefulSet};

/// Each pod needs a kubectl process. A StatefulSet with more replicas is not an etcd cluster.
const MAX_REPLICAS: u64 = 32;

/// A StatefulSet as the Kubernetes API returns it.
pub struct PodTemplate<'a> {
    set: &'a StatefulSet,
    spec: &'a Value,
    container: &'a Value,
}

/// The environment of etcd in one pod. Flags are included under the names of their variables.
type Variables = BTreeMap<String, String>;

fn items(list: &Value) -> impl Iterator<Item = &Value> + Clone {
    list.as_array().into_iter().flatten()
}

fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

impl<'a> PodTemplate<'a> {
    pub fn new(set: &'a StatefulSet, object: &'a Value) -> Result<Self, String> {
        let spec = &object["spec"];
        let containers = items(&spec["template"]["spec"]["containers"]);
        let named = |name: &str| containers.clone().find(|container| container["name"] == name);
        let runs_etcd = |container: &&Value| {
            file_name(text(&container["command"][0])) == "etcd"
                || file_name(text(&container["image"])).split([':', '@']).next() == Some("etcd")
        };
        let container = match &set.container {
            Some(name) => named(name),
            None if containers.clone().count() == 1 => containers.clone().next(),
            None => named("etcd").or_else(|| containers.clone().find(runs_etcd)),
        };
        let candidates: Vec<&str> = containers.clone().map(|container| text(&container["name"])).collect();
        let container = container.ok_or_else(|| {
            format!("set `kubernetes.container` to the one that runs etcd: {}", candidates.join(", "))
        })?;
        Ok(Self { set, spec, container })
    }

    pub fn container_name(&self) -> &str {
        text(&self.container["name"])
    }

    /// The pods that the StatefulSet should have. With `requires_tls`, no client URL uses plain HTTP.
    pub fn list_pods(&self, requires_tls: bool) -> Result<Vec<Host>, String> {
        let replicas = self.spec["replicas"].as_u64().unwrap_or(1);
        if !(1..=MAX_REPLICAS).contains(&replicas) {
            return Err(format!("it is scaled to {replicas} replicas"));
        }
        let pods = (0..replicas).map(|offset| {
            let index = self.first_index().saturating_add(offset);
            let pod = Host { shell: Shell::Pod, ..Host::named(&self.pod_name(index)) };
            let variables = self.read_variables(index);
            let client = self.find_url(&pod, &variables, ("client", "ETCD_ADVERTISE_CLIENT_URLS", 2379));
            let peer = self.find_url(&pod, &variables, ("peer", "ETCD_INITIAL_ADVERTISE_PEER_URLS", 2380));
            let client = Address { is_https: client.is_https || requires_tls, ..client };
            Host { client_url: Some(client.url()), peer_url: Some(peer.url()), ..pod }
        });
        Ok(pods.collect())
    }

    /// The Secrets with the TLS files that a client in the pod would use.
    pub fn find_tls_secrets(&self) -> TlsFiles {
        let variables = self.read_variables(self.first_index());
        let find = |name: &str| self.find_mounted_secret(variables.get(name)?);
        let next_to_certificate = || Some(SecretKey { key: "ca.crt".to_owned(), ..find("ETCD_CERT_FILE")? });
        let ca = find("ETCDCTL_CACERT").or_else(|| find("ETCD_TRUSTED_CA_FILE")).or_else(next_to_certificate);
        // etcd requires a client certificate whenever it has a CA for clients.
        let of_server = find("ETCD_CERT_FILE").zip(find("ETCD_KEY_FILE"));
        let of_server = of_server.filter(|_| variables.contains_key("ETCD_TRUSTED_CA_FILE"));
        let (cert, key) = find("ETCDCTL_CERT").zip(find("ETCDCTL_KEY")).or(of_server).unzip();
        let [ca, cert, key] = [ca, cert, key].map(|secret| Some(secret?.to_path()));
        TlsFiles { ca, cert, key, ..TlsFiles::default() }
    }

    /// The Secret with the password of root, under the variable names of Bitnami's chart.
    pub fn find_root_password(&self) -> Option<SecretKey> {
        let from_variable = || {
            let variable = items(&self.container["env"]).find(|variable| variable["name"] == "ETCD_ROOT_PASSWORD")?;
            let source = &variable["valueFrom"]["secretKeyRef"];
            Some(SecretKey { name: source["name"].as_str()?.to_owned(), key: source["key"].as_str()?.to_owned() })
        };
        from_variable().or_else(|| {
            self.find_mounted_secret(self.read_variables(self.first_index()).get("ETCD_ROOT_PASSWORD_FILE")?)
        })
    }

    fn first_index(&self) -> u64 {
        self.spec["ordinals"]["start"].as_u64().unwrap_or(0)
    }

    fn pod_name(&self, index: u64) -> String {
        format!("{}-{index}", self.set.name)
    }

    fn read_variables(&self, index: u64) -> Variables {
        let pod = self.pod_name(index);
        let mut variables = Variables::new();
        for variable in items(&self.container["env"]) {
            let value = match (text(&variable["valueFrom"]["fieldRef"]["fieldPath"]), variable["value"].as_str()) {
                ("metadata.name", _) => pod.clone(),
                ("metadata.namespace", _) => self.set.namespace.clone(),
                ("metadata.labels['apps.kubernetes.io/pod-index']", _) => index.to_string(),
                (_, Some(value)) => expand_references(value, &variables),
                (_, None) => continue,
            };
            variables.insert(text(&variable["name"]).to_owned(), value);
        }
        // Without `command`, the arguments go to the entry point of the image.
        let entry_point = (self.container["command"].is_null() && text(&self.container["args"][0]).starts_with('-'))
            .then_some("etcd");
        let words = items(&self.container["command"]).chain(items(&self.container["args"])).map(text);
        let mut argv: Vec<_> = entry_point
            .into_iter()
            .chain(words)
            .map(|word| literal_argument(expand_references(word, &variables)))
            .collect();
        let context = ShellContext { environment: &variables, env_files: &[], machine: &pod, script: None };
        if let Some(started) = shell::started(&argv, &context) {
            variables.extend(started.environment);
            argv.extend(started.arguments);
        }
        variables
            .extend(flags(&argv, |word| &word.text).iter().map(|flag| (env_var_name(flag.key), flag.value.to_owned())));
        variables
    }

    /// The pod's own advertised URL, or else its DNS name with the port that it listens on.
    fn find_url(&self, pod: &Host, variables: &Variables, (role, advertised, port): (&str, &str, u16)) -> Address {
        let parse = |name: &str| -> Vec<Address> {
            let urls = variables.get(name).into_iter().flat_map(|urls| urls.split(','));
            let mut urls: Vec<Address> = urls.filter(|url| !url.contains('$')).filter_map(parse_url).collect();
            urls.sort_by_key(|url| !url.is_https);
            urls
        };
        if let Some(own) = parse(advertised).into_iter().find(|url| pod.is_pod_at(&url.host)) {
            return own;
        }
        let service = self.spec["serviceName"].as_str().filter(|name| !name.is_empty()).unwrap_or(&self.set.name);
        let host = format!("{}.{service}.{}.svc.cluster.local", pod.name, self.set.namespace);
        if let Some(listener) = parse(&env_var_name(&format!("listen-{role}-urls"))).into_iter().next() {
            return Address { host, ..listener };
        }
        let declared = items(&self.container["ports"]).find(|port| text(&port["name"]).contains(role));
        let declared = declared.and_then(|port| u16::try_from(port["containerPort"].as_u64()?).ok());
        Address { is_https: false, host, port: declared.unwrap_or(port) }
    }

    /// The Secret that is mounted at this path in the container.
    fn find_mounted_secret(&self, path: &str) -> Option<SecretKey> {
        let mounts = items(&self.container["volumeMounts"]);
        let mounts =
            mounts.filter_map(|mount| Some((mount, Path::new(path).strip_prefix(mount["mountPath"].as_str()?).ok()?)));
        let (mount, below) = mounts.min_by_key(|(_, below)| below.as_os_str().len())?;
        let file = Path::new(text(&mount["subPath"])).join(below);
        let file = file.to_str()?.trim_end_matches('/');
        let volume = items(&self.spec["template"]["spec"]["volumes"]).find(|volume| volume["name"] == mount["name"])?;
        let renamed = items(&volume["secret"]["items"]).find(|item| item["path"] == file);
        let key = renamed.map_or(file, |item| text(&item["key"]));
        Some(SecretKey { name: volume["secret"]["secretName"].as_str()?.to_owned(), key: key.to_owned() })
    }
}

/// Replaces each `$(NAME)` that has a value, as kubelet does.
fn expand_references(text: &str, variables: &Variables) -> String {
    variables.iter().fold(text.to_owned(), |text, (name, value)| text.replace(&format!("$({name})"), value))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    fn build_object(container: &Value) -> (StatefulSet, Value) {
        let set = StatefulSet { namespace: "apps".into(), name: "kv".into(), ..StatefulSet::default() };
        let volumes = json!([{"name": "tls", "secret": {"secretName": "kv-tls", "items": [{"key": "tls.key", "path": "k.pem"}]}}]);
        let pod = json!({"containers": [{"name": "sidecar", "image": "proxy"}, container], "volumes": volumes});
        (
            set,
            json!({"spec": {"replicas": 2, "serviceName": "kv-headless", "ordinals": {"start": 1}, "template": {"spec": pod}}}),
        )
    }

    #[test]
    fn each_pod_gets_its_own_url() {
        let pod = json!({"name": "POD", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}});
        let shared_first = json!({"name": "ETCD_ADVERTISE_CLIENT_URLS", "value": "http://kv.apps:2379,http://$(POD).kv-headless.apps:2379"});
        let script = "exec etcd --name ${HOSTNAME} --advertise-client-urls http://${HOSTNAME}.kv:4001";
        let by_address =
            ["--advertise-client-urls=https://$(POD_IP):4001", "--listen-client-urls", "https://0.0.0.0:4001"];
        for (container, expected) in [
            (json!({"name": "etcd", "env": [pod, shared_first]}), "http://kv-2.kv-headless.apps:2379"),
            (json!({"name": "etcd", "command": ["sh", "-c", script]}), "http://kv-2.kv:4001"),
            (
                json!({"name": "db", "image": "a/etcd:3", "args": by_address}),
                "https://kv-2.kv-headless.apps.svc.cluster.local:4001",
            ),
            (
                json!({"name": "etcd", "ports": [{"name": "client", "containerPort": 7}]}),
                "http://kv-2.kv-headless.apps.svc.cluster.local:7",
            ),
        ] {
            let (set, object) = build_object(&container);
            let pods = PodTemplate::new(&set, &object).unwrap().list_pods(false).unwrap();
            assert_eq!((pods.len(), pods[1].client_url.as_deref()), (2, Some(expected)));
        }
        let (set, object) = build_object(&json!({"name": "app"}));
        assert!(PodTemplate::new(&set, &object).err().unwrap().ends_with("sidecar, app"));
    }

    #[test]
    fn mounted_files_become_references_to_secrets() {
        let mounts = json!([{"name": "tls", "mountPath": "/tls/"}, {"name": "tls", "mountPath": "/tls/root", "subPath": "ca.crt"}]);
        let args = ["--cert-file=/tls/tls.crt", "--key-file=/tls/k.pem", "--trusted-ca-file=/tls/root"];
        let (set, object) = build_object(&json!({"name": "etcd", "args": args, "volumeMounts": mounts}));
        let tls = PodTemplate::new(&set, &object).unwrap().find_tls_secrets();
        let found = [tls.ca, tls.cert, tls.key].map(|path| path.unwrap().display().to_string());
        assert_eq!(found, ["secret:kv-tls/ca.crt", "secret:kv-tls/tls.crt", "secret:kv-tls/tls.key"]);
    }
}
