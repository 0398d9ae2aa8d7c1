//! A decoded object, and the fields through which it depends on other objects or competes with them.

use jiff::Timestamp;
use serde_json::Value as Json;

use super::message::Message;
use super::metadata::Metadata;

/// The first bytes of an object in protobuf. A `runtime.Unknown` message follows.
pub(super) const MAGIC: &[u8] = b"k8s\0";

#[derive(Clone, Debug, PartialEq)]
pub struct Object {
    pub api_version: String,
    pub kind: String,
    pub metadata: Box<Metadata>,
    pub(super) body: Body,
}

/// The whole object, without its envelope.
#[derive(Clone, Debug, PartialEq)]
pub(super) enum Body {
    Protobuf(Vec<u8>),
    Json(Json),
}

/// The PersistentVolumeClaim that a PersistentVolume is reserved for.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClaimReference {
    pub namespace: String,
    pub name: String,
    /// Empty if the volume was never bound to the claim.
    pub uid: String,
}

/// The resource that a CustomResourceDefinition defines.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CustomResource {
    pub group: String,
    pub plural: String,
    pub kind: String,
}

impl Body {
    pub(super) fn message(&self) -> Message<'_> {
        match self {
            Self::Protobuf(bytes) => Message::Protobuf(bytes),
            Self::Json(json) => Message::Json(json),
        }
    }
}

impl Object {
    /// `None`: the value is encrypted, corrupt or not a Kubernetes object.
    pub fn parse(value: &[u8]) -> Option<Self> {
        let (api_version, kind, body) = match value.strip_prefix(MAGIC) {
            Some(envelope) => {
                let envelope = Some(Message::Protobuf(envelope)).filter(|envelope| envelope.is_intact())?;
                let types = envelope.get((1, "typeMeta"))?;
                let body = Body::Protobuf(envelope.get((2, "raw"))?.bytes().to_vec());
                (types.text((1, "apiVersion")), types.text((2, "kind")), body)
            }
            None if value.starts_with(b"{") => {
                let json: Json = serde_json::from_slice(value).ok()?;
                let api_version = json["apiVersion"].as_str()?.to_owned();
                let kind = json["kind"].as_str()?.to_owned();
                (api_version, kind, Body::Json(json))
            }
            None => return None,
        };
        if api_version.is_empty() || kind.is_empty() || !body.message().is_intact() {
            return None;
        }
        let metadata = Box::new(Metadata::read(body.message().get((1, "metadata"))?)?);
        Some(Self { api_version, kind, metadata, body })
    }

    /// The API group. It is empty for the core group.
    pub fn group(&self) -> &str {
        self.api_version.split_once('/').map_or("", |(group, _)| group)
    }

    /// Whether it is of this kind. A custom resource may have the name of a built-in kind, such as `Service`.
    pub fn is(&self, group: &str, kind: &str) -> bool {
        self.group() == group && self.kind == kind
    }

    fn spec_of(&self, group: &str, kind: &str) -> Option<Message<'_>> {
        self.body.message().get((2, "spec")).filter(|_| self.is(group, kind))
    }

    /// The time at which the holder of a Lease last renewed it.
    pub fn renew_time(&self) -> Option<Timestamp> {
        self.spec_of("coordination.k8s.io", "Lease")?.time((4, "renewTime"))
    }

    /// The cluster IPs of a Service. A headless Service has none.
    pub fn cluster_ips(&self) -> Vec<String> {
        let Some(spec) = self.spec_of("", "Service") else {
            return Vec::new();
        };
        let mut ips = spec.texts((18, "clusterIPs"));
        // Kubernetes before 1.20 has only the single field.
        if ips.is_empty() {
            ips.push(spec.text((3, "clusterIP")));
        }
        ips.retain(|ip| !ip.is_empty() && ip != "None");
        ips
    }

    /// The node ports of a Service, sorted and each once. The health check node port is not among them.
    pub fn node_ports(&self) -> Vec<u16> {
        let ports = self.spec_of("", "Service").map_or_default(|spec| spec.list((1, "ports")));
        let mut found: Vec<u16> =
            ports.into_iter().filter_map(|item| parse_port(item.number((5, "nodePort")))).collect();
        found.sort_unstable();
        found.dedup();
        found
    }

    /// The health check node port of a Service. It comes from the same range as the node ports.
    pub fn health_check_node_port(&self) -> Option<u16> {
        parse_port(self.spec_of("", "Service")?.number((12, "healthCheckNodePort")))
    }

    /// The PersistentVolume of a PersistentVolumeClaim.
    pub fn volume_name(&self) -> Option<String> {
        Some(self.spec_of("", "PersistentVolumeClaim")?.text((3, "volumeName"))).filter(|name| !name.is_empty())
    }

    /// The claim of a PersistentVolume.
    pub fn claim_reference(&self) -> Option<ClaimReference> {
        let claim = self.spec_of("", "PersistentVolume")?.get((4, "claimRef"))?;
        Some(ClaimReference {
            namespace: claim.text((2, "namespace")),
            name: claim.text((3, "name")),
            uid: claim.text((4, "uid")),
        })
    }

    /// The reclaim policy of a PersistentVolume, such as `Retain` or `Delete`.
    pub fn reclaim_policy(&self) -> Option<String> {
        Some(self.spec_of("", "PersistentVolume")?.text((5, "persistentVolumeReclaimPolicy")))
    }

    /// What a CustomResourceDefinition defines.
    pub fn custom_resource(&self) -> Option<CustomResource> {
        let spec = self.spec_of("apiextensions.k8s.io", "CustomResourceDefinition")?;
        let names = spec.get((3, "names"))?;
        Some(CustomResource {
            group: spec.text((1, "group")),
            plural: names.text((1, "plural")),
            kind: names.text((4, "kind")),
        })
    }
}

/// 0 stands for no port.
fn parse_port(number: u64) -> Option<u16> {
    u16::try_from(number).ok().filter(|port| *port != 0)
}
