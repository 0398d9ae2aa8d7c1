//! Finds what is mounted at a path in etcd's container: a key of a Secret or a ConfigMap, or a volume for the data.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::Value;

use super::{PodTemplate, items, text};
use crate::cluster::statefulset::{ObjectKey, ObjectKind, ObjectName};

/// Where each pod keeps etcd's data.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Storage {
    /// The names of the claim templates. The first has the data directory, and another one may have the WAL.
    Claims(Vec<String>),
    /// The data is deleted with the pod.
    Ephemeral,
    /// A `hostPath`, a shared claim, or a volume that cannot be identified.
    Other,
}

/// A path in the container, relative to its volume.
struct Mounted<'a> {
    volume: &'a str,
    path: PathBuf,
}

impl PodTemplate {
    /// The keys that could be the file at this path. There are several if a projected volume has several whole objects.
    pub fn find_mounted_keys(&self, path: &str) -> Vec<ObjectKey> {
        let Some(mounted) = self.find_mount(path) else { return Vec::new() };
        let file = mounted.path.to_string_lossy();
        let file = file.trim_end_matches('/');

        let mut keys = Vec::new();
        for (object, source) in list_sources(self.volume(mounted.volume)) {
            // With `items`, only the listed keys become files.
            let key = match items(&source["items"]).find(|item| item["path"] == file) {
                Some(item) => text(&item["key"]),
                None if items(&source["items"]).next().is_none() && !file.contains('/') => file,
                None => continue,
            };
            keys.push(ObjectKey { object, key: key.to_owned() });
        }
        keys
    }

    /// The keys of Secrets that could be the value of this variable.
    pub fn find_variable_keys(&self, name: &str) -> Vec<ObjectKey> {
        let container = self.container();
        let variables = items(&container["env"]).filter(|variable| variable["name"] == name);
        let single = variables.filter_map(|variable| {
            let source = &variable["valueFrom"]["secretKeyRef"];
            Some(ObjectName::new(ObjectKind::Secret, source["name"].as_str()?).key(source["key"].as_str()?))
        });
        let whole = items(&container["envFrom"]).filter_map(|source| {
            let secret = ObjectName::new(ObjectKind::Secret, source["secretRef"]["name"].as_str()?);
            Some(secret.key(name.strip_prefix(text(&source["prefix"]))?))
        });
        single.chain(whole).collect()
    }

    /// The Secrets and ConfigMaps in the volumes of the pod.
    pub fn list_mounted_objects(&self) -> BTreeSet<ObjectName> {
        items(&self.pod_spec()["volumes"]).flat_map(list_sources).map(|(object, _)| object).collect()
    }

    pub fn storage(&self) -> Storage {
        let templates = &self.object["spec"]["volumeClaimTemplates"];
        let is_claim = |volume: &str| items(templates).any(|template| template["metadata"]["name"] == volume);

        // A generated configuration hides the directory. A single claim then has no other likely purpose.
        let Some(data_dir) = self.data_dir() else {
            let volumes = items(&self.container()["volumeMounts"]).map(|mount| text(&mount["name"]));
            let claims: BTreeSet<&str> = volumes.filter(|volume| is_claim(volume)).collect();
            return match Vec::from_iter(claims).as_slice() {
                [only] => Storage::Claims(vec![(*only).to_owned()]),
                _ => Storage::Other,
            };
        };

        let directories = std::iter::once(data_dir).chain(self.setting("wal-dir"));
        let mut volumes: Vec<Option<&str>> = directories.map(|path| Some(self.find_mount(path)?.volume)).collect();
        volumes.dedup();

        if volumes.iter().all(|volume| volume.is_some_and(is_claim)) {
            return Storage::Claims(volumes.into_iter().flatten().map(str::to_owned).collect());
        }
        if volumes.iter().all(|volume| volume.is_none_or(|name| self.volume(name)["emptyDir"].is_object())) {
            return Storage::Ephemeral;
        }
        Storage::Other
    }

    /// The database of a pod, relative to the root of its volume.
    pub fn find_database(&self, pod: &str) -> Option<PathBuf> {
        let pod = self.pods.iter().find(|known| known.name == pod)?;
        let data_dir = pod.variables.get("ETCD_DATA_DIR").filter(|path| !path.contains('$'))?;
        Some(self.find_mount(data_dir)?.path.join("member/snap/db"))
    }

    /// Whether scaling down deletes the claims.
    pub fn deletes_claims_when_scaled(&self) -> bool {
        self.object["spec"]["persistentVolumeClaimRetentionPolicy"]["whenScaled"] == "Delete"
    }

    fn data_dir(&self) -> Option<&str> {
        self.setting("data-dir").filter(|path| path.starts_with('/'))
    }

    fn find_mount(&self, path: &str) -> Option<Mounted<'_>> {
        let mounts = items(&self.container()["volumeMounts"]);
        let mounts =
            mounts.filter_map(|mount| Some((mount, Path::new(path).strip_prefix(mount["mountPath"].as_str()?).ok()?)));
        let (mount, below) = mounts.min_by_key(|(_, below)| below.as_os_str().len())?;
        Some(Mounted { volume: text(&mount["name"]), path: Path::new(text(&mount["subPath"])).join(below) })
    }

    fn volume(&self, name: &str) -> &Value {
        items(&self.pod_spec()["volumes"]).find(|volume| volume["name"] == name).unwrap_or(&Value::Null)
    }
}

/// The objects of a volume, each with the part of the volume's definition that has its `items`.
fn list_sources(volume: &Value) -> Vec<(ObjectName, &Value)> {
    let mut sources = Vec::new();
    for holder in std::iter::once(volume).chain(items(&volume["projected"]["sources"])) {
        for (kind, source) in [(ObjectKind::Secret, &holder["secret"]), (ObjectKind::ConfigMap, &holder["configMap"])] {
            if let Some(name) = source["secretName"].as_str().or(source["name"].as_str()) {
                sources.push((ObjectName::new(kind, name), source));
            }
        }
    }
    sources
}
