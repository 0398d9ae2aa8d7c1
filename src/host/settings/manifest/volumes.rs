//! Maps the paths in etcd's container to the host through the volumes of its pod.

use serde_yaml::Value;

use crate::host::settings::container::{Container, Mount};
use crate::host::settings::{Blocked, ConfigState};

/// Where the files of a volume are.
enum Storage {
    Host(String),
    /// kubelet deletes them with the pod.
    Ephemeral,
    Unknown,
}

/// The volumes of a container, each with its mount path.
pub(super) struct Volumes {
    mounts: Vec<(String, Storage)>,
    working_dir: Option<String>,
}

impl Volumes {
    pub(super) fn read(pod: &Value, container: &Value) -> Self {
        let mounts = container["volumeMounts"].as_sequence().into_iter().flatten();
        let mounts =
            mounts.filter_map(|mount| Some((normalize_path(mount["mountPath"].as_str()?), find_storage(pod, mount))));
        Self { mounts: mounts.collect(), working_dir: container["workingDir"].as_str().map(normalize_path) }
    }

    /// The container with those of its mounts that have a path on the host.
    pub(super) fn to_container(&self) -> Container {
        let mounts = self.mounts.iter().filter_map(|(inside, storage)| match storage {
            Storage::Host(outside) => Some(Mount { inside: inside.clone(), outside: outside.clone() }),
            Storage::Ephemeral | Storage::Unknown => None,
        });
        Container { mounts: mounts.collect(), working_dir: self.working_dir.clone(), ..Container::default() }
    }

    /// Records why `path`, a data or WAL directory in the container, is not one known directory on the host.
    pub(super) fn check_data_dir(&self, path: &str, manifest: &str, config: &mut ConfigState) {
        let enclosing = self.mounts.iter().filter(|(inside, _)| is_within(path, inside));
        let storage = enclosing.max_by_key(|(inside, _)| inside.len()).map(|(_, storage)| storage);
        let member = format!("{}/member", normalize_path(path));
        let nested = self.mounts.iter().find(|(inside, _)| is_within(inside, &member));
        let is_literal =
            normalize_path(path) == path.trim_end_matches('/') && !path.contains("$(") && !path.contains("/..");

        let remedy = format!("in {manifest}, give etcd an absolute path on a single hostPath volume");
        let message = match (storage, nested) {
            _ if !is_literal => format!("the pod's directory {path} is not a plain absolute path"),
            (_, Some((inside, _))) => format!("the pod mounts another volume at {inside}, inside its data directory"),
            (Some(Storage::Host(_)), None) => return,
            (Some(Storage::Unknown), None) => format!("the pod's volume for {path} has no fixed path on the host"),
            (Some(Storage::Ephemeral) | None, None) => {
                config.blocked = Some(Blocked {
                    message: format!("{path} is not on a hostPath volume, so kubelet deletes the data with the pod"),
                    remedy: format!(
                        "take a backup with `etcdops backup`, then mount a hostPath volume at {path} in {manifest}"
                    ),
                });
                config.unmapped_data.clone_from(&config.blocked);
                return;
            }
        };
        config.unmapped_data = Some(Blocked { message, remedy });
    }
}

fn find_storage(pod: &Value, mount: &Value) -> Storage {
    let mut volumes = pod["spec"]["volumes"].as_sequence().into_iter().flatten();
    let Some(volume) = volumes.find(|volume| volume["name"] == mount["name"]) else { return Storage::Unknown };
    // A volume without a source is an emptyDir.
    if volume.get("emptyDir").is_some() || volume.as_mapping().is_some_and(|keys| keys.len() == 1) {
        return Storage::Ephemeral;
    }
    match volume["hostPath"]["path"].as_str() {
        Some(path) if path.starts_with('/') && mount["subPathExpr"].is_null() => {
            Storage::Host(normalize_path(&format!("{path}/{}", mount["subPath"].as_str().unwrap_or_default())))
        }
        _ => Storage::Unknown,
    }
}

/// An absolute path without empty or `.` components. The root is empty, so that a path can be appended.
fn normalize_path(path: &str) -> String {
    path.split('/').filter(|part| !matches!(*part, "" | ".")).flat_map(|part| ["/", part]).collect()
}

fn is_within(path: &str, directory: &str) -> bool {
    std::path::Path::new(path).starts_with(directory)
}
