//! etcd as a static pod: kubelet runs it as long as its manifest is in the directory.

use super::build::{DATA_DIR, client_url, format_initial_cluster, peer_url};
use super::state::{FileEntry, SimHost, State};
use etcdops::base::hash::sha256_hex;
use etcdops::cluster::host::ServiceKind;
use etcdops::cluster::version::Version;
use etcdops::host::service::static_pod::{self, KubeletState};
use etcdops::host::service::{ChangesState, ProcessState, ServiceState, UnitState};
use etcdops::host::settings::{ConfigKind, ConfigState};
use etcdops::op::backup_store::LocalTool;

const MANIFEST_DIR: &str = "/etc/kubernetes/manifests";
const ASIDE_DIR: &str = "/etc/kubernetes/manifests.etcdops";

/// A manifest that was changed while etcd was running. It takes effect at the next stop.
const PENDING_MANIFEST: &str = "/etc/kubernetes/manifests.etcdops/.etcd.yaml.later";

/// The time after which kubelet restarts an etcd that has exited, in milliseconds.
const RESTART_DELAY: u64 = 10_000;

/// The manifest as kubeadm writes it, without TLS.
fn manifest(name: &str, version: Version, cluster: &str) -> String {
    let peer = peer_url(name);
    let client = client_url(name);
    format!(
        "apiVersion: v1
kind: Pod
metadata:
  labels:
    component: etcd
    tier: control-plane
  name: etcd
  namespace: kube-system
spec:
  containers:
  - command:
    - etcd
    - --advertise-client-urls={client}
    - --data-dir={DATA_DIR}
    - --initial-advertise-peer-urls={peer}
    - --initial-cluster={cluster}
    - --listen-client-urls={client}
    - --listen-peer-urls={peer}
    - --name={name}
    image: registry.k8s.io/etcd:{version}-0
    name: etcd
    startupProbe:
      failureThreshold: 24
      periodSeconds: 10
    volumeMounts:
    - mountPath: {DATA_DIR}
      name: etcd-data
  hostNetwork: true
  volumes:
  - hostPath:
      path: {DATA_DIR}
      type: DirectoryOrCreate
    name: etcd-data
"
    )
}

/// Converts a host to a static pod deployment. On a spare host, the manifest is outside kubelet's directory.
pub(super) fn host(mut host: SimHost, voters: &[String]) -> SimHost {
    let is_member = voters.contains(&host.name);
    let cluster = if is_member {
        format_initial_cluster(voters)
    } else {
        format_initial_cluster(std::slice::from_ref(&host.name))
    };
    let text = manifest(&host.name, host.version, &cluster);

    host.files.retain(|_, entry| entry.dir);
    let dir = if is_member { MANIFEST_DIR } else { ASIDE_DIR };
    let mut entry = FileEntry::file(&text, "root:root");
    "600".clone_into(&mut entry.mode);
    host.files.insert(format!("{dir}/etcd.yaml"), entry);

    host.unit.kind = ServiceKind::StaticPod;
    host.unit.enabled = is_member;
    host
}

impl SimHost {
    fn manifests_in(&self, dir: &str) -> Vec<String> {
        let prefix = format!("{dir}/");
        let files = self.files.range(prefix.clone()..);
        let inside = files.take_while(|(path, _)| path.starts_with(&prefix));
        // Kubelet ignores names that start with a dot.
        let observed = inside.filter(|(path, _)| !path[prefix.len()..].starts_with('.'));
        observed.map(|(path, _)| path.clone()).collect()
    }

    /// The modified manifest with which etcd starts while an override is active. The last one includes the settings of
    /// all earlier ones.
    fn overriding_manifest(&self) -> Option<(String, String)> {
        let dir = format!("/run/etcdops/{}/", self.unit.name);
        let inside = self.files.range(dir.clone()..).take_while(|(path, _)| path.starts_with(&dir));
        inside.last().map(|(path, entry)| (path.clone(), entry.content.clone()))
    }

    pub(super) fn pod_config(&self) -> ConfigState {
        let paths = [MANIFEST_DIR, ASIDE_DIR].into_iter().flat_map(|dir| self.manifests_in(dir));
        let mut files: Vec<_> = paths.map(|path| self.config_text(&path, ConfigKind::Manifest)).collect();

        if let (Some(own), Some((path, changed))) = (files.first_mut(), self.overriding_manifest()) {
            own.target = path;
            own.text = Some(changed);
        }

        let pending = self.files.get(PENDING_MANIFEST).map(|entry| entry.content.clone());
        if let (Some(own), Some(changed)) = (files.first_mut(), pending.clone()) {
            own.text = Some(changed);
        }

        let file = |path: &str, kind| self.config_text(path, kind);
        let dir = KubeletState { aside: ASIDE_DIR, linked: false, changed: pending.is_some(), kubelet: true };
        static_pod::read_pod_config(&files, dir, Some(self.version), &file)
    }

    /// Adapts the result of an inspection to a static pod. That of a unit is returned unchanged.
    pub(super) fn as_pod(&self, service: ServiceState) -> ServiceState {
        if self.unit.kind != ServiceKind::StaticPod {
            return service;
        }

        let live = service.config.live;
        let (active, sub) = match (&self.process, live) {
            (Some(_), _) => ("active", "running"),
            (None, true) => ("activating", "auto-restart"),
            (None, false) => ("inactive", "dead"),
        };
        ServiceState {
            kind: ServiceKind::StaticPod,
            unit: UnitState {
                active: active.into(),
                sub: sub.to_owned(),
                enabled: Some(live), // The invocation ID belongs to the process, and disappears with it.
                invocation: service.unit.invocation.clone().filter(|_| self.process.is_some()),
                file: service.config.manifest().map(|file| static_pod::live_manifest_path(&file.path, ASIDE_DIR)),
                drop_ins: Vec::new(),
                user: None,
                ..service.unit
            },
            changes: ChangesState { fenced: self.unit.fenced && !live, ..service.changes },
            process: ProcessState { exit_status: None, ..service.process },
            ..service
        }
    }
}

impl State {
    /// If etcd runs in pods or containers, the bastion has the tools that the hosts lack.
    pub(super) fn find_local_tool(&self, name: &str) -> Option<LocalTool> {
        let host = self.hosts.iter().find(|host| !host.tools_removed && host.lacks_tools())?;
        Some(LocalTool { path: format!("/usr/bin/{name}"), sha256: sha256_hex(name.as_bytes()), version: host.version })
    }

    fn is_pod(&self, host: usize) -> bool {
        self.hosts[host].unit.kind == ServiceKind::StaticPod
    }

    fn move_manifest(&mut self, host: usize, from: &str, to: &str) {
        let target = &mut self.hosts[host];
        for path in target.manifests_in(from) {
            if let Some(entry) = target.files.remove(&path) {
                target.files.insert(format!("{to}{}", &path[from.len()..]), entry);
            }
        }
        target.unit.enabled = to == MANIFEST_DIR;
    }

    pub(super) fn put_manifest_in(&mut self, host: usize) {
        if self.is_pod(host) {
            self.move_manifest(host, ASIDE_DIR, MANIFEST_DIR);
        }
    }

    /// After a temporary stop, a reboot restores the manifest.
    pub(super) fn manifest_at_boot(&mut self, host: usize) {
        if self.is_pod(host) && self.hosts[host].start_again.take().is_some() && !self.hosts[host].unit.fenced {
            self.put_manifest_in(host);
        }
    }

    pub(super) fn take_manifest_out(&mut self, host: usize) {
        if self.is_pod(host) {
            self.move_manifest(host, MANIFEST_DIR, ASIDE_DIR);
            let files = &mut self.hosts[host].files;
            if let Some(changed) = files.remove(PENDING_MANIFEST) {
                files.insert(format!("{ASIDE_DIR}/etcd.yaml"), changed);
            }
        }
    }

    /// Kubelet restarts an etcd that has exited, as long as its manifest is in place.
    pub(super) fn schedule_kubelet_restart(&mut self, host: usize) {
        if self.is_pod(host) && self.hosts[host].unit.enabled {
            self.schedule_after(RESTART_DELAY, super::state::ScheduledEvent::KubeletRestart(host));
        }
    }

    pub(super) fn restart_pod(&mut self, host: usize) {
        let target = &self.hosts[host];
        if target.up && target.unit.enabled && target.process.is_none() {
            self.start_process(host);
        }
    }
}
