//! Finds what else changes a StatefulSet or the membership of its cluster.

use serde_json::Value;

use super::{PodTemplate, items, text};

/// A script that adds the pod as a member when it starts without data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MembershipScript {
    /// The start script in Bitnami's image.
    Bitnami,
    /// A script in the pod template.
    Inline { container: String, removes_old_member: bool },
}

impl PodTemplate {
    /// The kind and name of the object that owns the StatefulSet.
    pub fn owner(&self) -> Option<String> {
        let owner = items(&self.object["metadata"]["ownerReferences"]).next()?;
        Some(format!("{} {}", text(&owner["kind"]), text(&owner["name"])))
    }

    pub fn membership_script(&self) -> Option<MembershipScript> {
        let containers = items(&self.pod_spec()["initContainers"]).chain(items(&self.pod_spec()["containers"]));
        for container in containers {
            if mentions(container, "member add") {
                let removes_old_member = mentions(container, "member remove");
                let container = text(&container["name"]).to_owned();
                return Some(MembershipScript::Inline { container, removes_old_member });
            }
        }

        // Bitnami's scripts change the membership only if the chart sets this variable.
        (self.variable("ETCD_ON_K8S") == Some("yes")).then_some(MembershipScript::Bitnami)
    }

    /// Whether a command runs before etcd's container is stopped. Charts use this to remove the member.
    pub fn has_stop_hook(&self) -> bool {
        self.container()["lifecycle"]["preStop"]["exec"].is_object()
    }
}

fn mentions(container: &Value, phrase: &str) -> bool {
    items(&container["command"]).chain(items(&container["args"])).any(|word| text(word).contains(phrase))
}
