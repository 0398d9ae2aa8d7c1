//! etcd as a static pod: kubelet runs it as long as its manifest is in the directory.

use super::build::{DATA_DIR, client_url, founders, peer_url};
use super::state::{FileEntry, SimHost, State};
use etcdops::base::hash::sha256_hex;
use etcdops::cluster::host::ServiceKind;
use etcdops::cluster::version::Version;
use etcdops::host::service::ServiceState;
use etcdops::host::service::static_pod::{self, KubeletState};
use etcdops::host::settings::{ConfigKind, ConfigState};
use etcdops::op::backup_store::LocalTool;

const DIR: &str = "/etc/kubernetes/manifests";
const ASIDE: &str = "/etc/kubernetes/manifests.etcdops";

/// What was changed while etcd ran.
const LATER: &str = "/etc/kubernetes/manifests.etcdops/.etcd.yaml.later";

/// After how long kubelet starts again what has ended, in milliseconds.
const AGAIN: u64 = 10_000;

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

/// The same host with a pod instead of a unit; on a host without a member yet, the manifest waits outside the directory.
pub(super) fn host(mut host: SimHost, voters: &[String]) -> SimHost {
    let is_member = voters.contains(&host.name);
    let cluster = if is_member { founders(voters) } else { founders(std::slice::from_ref(&host.name)) };
    let text = manifest(&host.name, host.version, &cluster);
    host.files.retain(|_, entry| entry.dir);
    let dir = if is_member { DIR } else { ASIDE };
    let mut entry = FileEntry::file(&text, "root:root");
    "600".clone_into(&mut entry.mode);
    host.files.insert(format!("{dir}/etcd.yaml"), entry);
    host.unit.kind = ServiceKind::StaticPod;
    host.unit.enabled = is_member;
    host
}

impl SimHost {
    fn manifests_in(&self, dir: &str) -> Vec<String> {
        let begin = format!("{dir}/");
        let files = self.files.range(begin.clone()..);
        let inside = files.take_while(|(path, _)| path.starts_with(&begin));
        // Kubelet takes no notice of names that begin with a dot.
        let observed = inside.filter(|(path, _)| !path[begin.len()..].starts_with('.'));
        observed.map(|(path, _)| path.clone()).collect()
    }

    /// The changed copy with which etcd starts while an override is in place. The last one has the settings of those before it.
    fn overriding_manifest(&self) -> Option<(String, String)> {
        let dir = format!("/run/etcdops/{}/", self.unit.name);
        let inside = self.files.range(dir.clone()..).take_while(|(path, _)| path.starts_with(&dir));
        inside.last().map(|(path, entry)| (path.clone(), entry.content.clone()))
    }

    pub(super) fn pod_config(&self) -> ConfigState {
        let paths = [DIR, ASIDE].into_iter().flat_map(|dir| self.manifests_in(dir));
        let mut files: Vec<_> = paths.map(|path| self.config_text(&path, ConfigKind::Manifest)).collect();
        if let (Some(own), Some((path, changed))) = (files.first_mut(), self.overriding_manifest()) {
            own.target = path;
            own.text = Some(changed);
        }
        let later = self.files.get(LATER).map(|entry| entry.content.clone());
        if let (Some(own), Some(changed)) = (files.first_mut(), later.clone()) {
            own.text = Some(changed);
        }
        let file = |path: &str, kind| self.config_text(path, kind);
        let dir = KubeletState { aside: ASIDE, linked: false, changed: later.is_some(), kubelet: true };
        static_pod::config(&files, dir, Some(self.version), &file)
    }

    /// The findings for a pod; a unit stays unchanged.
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
            active: active.to_owned(),
            sub: sub.to_owned(),
            enabled: Some(live),
            // That of the process, which is gone with it.
            invocation: service.invocation.clone().filter(|_| self.process.is_some()),
            unit_file: service.config.manifest().map(|file| static_pod::home(&file.path, ASIDE)),
            drop_ins: Vec::new(),
            user: None,
            fenced: self.unit.fenced && !live,
            exit_status: None,
            ..service
        }
    }
}

impl State {
    /// Where etcd runs in pods or containers, this machine has the tools that the hosts lack.
    pub(super) fn lent(&self, name: &str) -> Option<LocalTool> {
        let host = self.hosts.iter().find(|host| !host.bare && host.lacks_tools())?;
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
        target.unit.enabled = to == DIR;
    }

    pub(super) fn put_manifest_in(&mut self, host: usize) {
        if self.is_pod(host) {
            self.move_manifest(host, ASIDE, DIR);
        }
    }

    /// After a stop for a while, a boot gives kubelet the manifest back.
    pub(super) fn manifest_at_boot(&mut self, host: usize) {
        if self.is_pod(host) && self.hosts[host].start_again.take().is_some() && !self.hosts[host].unit.fenced {
            self.put_manifest_in(host);
        }
    }

    pub(super) fn take_manifest_out(&mut self, host: usize) {
        if self.is_pod(host) {
            self.move_manifest(host, DIR, ASIDE);
            let files = &mut self.hosts[host].files;
            if let Some(changed) = files.remove(LATER) {
                files.insert(format!("{ASIDE}/etcd.yaml"), changed);
            }
        }
    }

    /// An ended process is started again as long as its manifest is there.
    pub(super) fn kubelet_waits(&mut self, host: usize) {
        if self.is_pod(host) && self.hosts[host].unit.enabled {
            self.later(AGAIN, super::state::Later::Kubelet(host));
        }
    }

    pub(super) fn kubelet_starts(&mut self, host: usize) {
        let target = &self.hosts[host];
        if target.up && target.unit.enabled && target.process.is_none() {
            self.start_process(host);
        }
    }
}
