//! The static pods of a Kubernetes control plane. By default, each API server uses only the member on its own host, as
//! with kubeadm.

use std::collections::BTreeSet;

use super::World;
use super::build::client_url;
use super::state::{ScheduledEvent, State};
use etcdops::host::service::KubernetesState;
use etcdops::op::host::inspect_control_plane::{ControlPlaneState, Readiness};
use etcdops::op::host::stop_control_plane::IDLE_MINUTES;
use etcdops::op::host::{HostOp, Marker, PortReply, PortState};

/// A host restarts the pods after the run has been inactive for this many milliseconds.
const IDLE_TIMEOUT: u64 = IDLE_MINUTES * 60_000;

/// The name of a load balancer in front of all members.
const BALANCER: &str = "balancer";

#[derive(Clone, Debug)]
pub(super) struct ControlPlane {
    pods: Pods,
    /// The `--etcd-servers` of the API server.
    endpoints: Vec<String>,
    /// The last run that started the pods since the host booted.
    started_by: Option<String>,
    /// The time of the last change or journal record on the host.
    last_activity: u64,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Pods {
    Running,
    /// They have kept running while etcd's data was replaced.
    Stale,
    /// They have crashed, and only a restart of kubelet starts them in time.
    BackingOff,
    /// This run has moved their manifests.
    Held(String),
}

impl State {
    pub(super) fn inspect_kubernetes(&self, host: usize) -> KubernetesState {
        let Some(plane) = &self.hosts[host].control_plane else { return KubernetesState::default() };
        KubernetesState {
            api_server_endpoints: plane.endpoints.clone(),
            api_server_manifest: "/etc/kubernetes/manifests/kube-apiserver.yaml".to_owned(),
            ..KubernetesState::default()
        }
    }

    /// Only running members and the load balancer accept connections.
    pub(super) fn probe_port(&self, host: usize, address: &str) -> PortState {
        let serves = |other: usize| self.can_connect(host, other) && self.hosts[other].process.is_some();
        let is_open = address == BALANCER || self.find(address).is_some_and(serves);
        PortState { resolved: BTreeSet::new(), reply: if is_open { PortReply::Open } else { PortReply::Closed } }
    }

    pub(super) fn inspect_control_plane(&self, host: usize, readyz: bool) -> ControlPlaneState {
        let Some(plane) = &self.hosts[host].control_plane else { return ControlPlaneState::default() };
        let held_by = if let Pods::Held(run) = &plane.pods { Some(run.clone()) } else { None };
        let running = matches!(plane.pods, Pods::Running | Pods::Stale);
        let mut backends = self.hosts.iter().filter(|backend| {
            plane.endpoints.contains(&client_url(&backend.name)) || plane.endpoints.contains(&client_url(BALANCER))
        });
        let has_etcd = backends.any(|backend| backend.process.as_ref().is_some_and(|process| process.leader.is_some()));
        let readiness = match (running, has_etcd) {
            (true, true) => Readiness::Ready,
            (true, false) => Readiness::NotReady("the API server fails the readiness check etcd".to_owned()),
            (false, _) => Readiness::NotReady("kubelet has not started the API server yet".to_owned()),
        };

        ControlPlaneState {
            enabled: held_by.is_none(),
            held_by,
            started_by: plane.started_by.clone(),
            running,
            missing: (plane.pods == Pods::BackingOff).then(|| "kube-apiserver".to_owned()).into_iter().collect(),
            readiness: readyz.then_some(readiness),
        }
    }

    /// Applies the effect that a change on one host has on the control planes.
    pub(super) fn change_control_plane(&mut self, host: usize, op: &HostOp) {
        let forces = matches!(op, HostOp::SetOverride(set) if set.name == "force-new-cluster");
        if forces || matches!(op, HostOp::Swap(_)) {
            let planes = self.hosts.iter_mut().filter_map(|host| host.control_plane.as_mut());
            planes.filter(|plane| plane.pods == Pods::Running).for_each(|plane| plane.pods = Pods::Stale);
        }

        let now = self.now;
        let target = &mut self.hosts[host];
        let Some(plane) = &mut target.control_plane else { return };
        let run = target.marker.as_ref().map(|Marker { run, .. }| run.to_string());
        plane.last_activity = now;

        match op {
            HostOp::StopControlPlane(_) => {
                (plane.pods, plane.started_by) = (Pods::Held(run.unwrap_or_default()), None);
                self.schedule_after(IDLE_TIMEOUT, ScheduledEvent::ControlPlaneWatch(host));
            }
            HostOp::StartControlPlane(start) => {
                if matches!(plane.pods, Pods::Held(_)) || start.fresh && plane.started_by != run {
                    (plane.pods, plane.started_by) = (Pods::Running, run);
                } else if start.fresh && plane.pods == Pods::BackingOff {
                    plane.pods = Pods::Running;
                }
            }
            _ => {}
        }
    }

    /// The host's watchdog.
    pub(super) fn watch_control_plane(&mut self, host: usize) {
        let now = self.now;
        let target = &mut self.hosts[host];
        let Some(plane) = target.control_plane.as_mut().filter(|plane| matches!(plane.pods, Pods::Held(_))) else {
            return;
        };

        let due = plane.last_activity + IDLE_TIMEOUT;
        if due > now {
            self.schedule_after(due - now, ScheduledEvent::ControlPlaneWatch(host));
        } else if target.up {
            plane.pods = Pods::Running;
        }
    }

    pub(super) fn control_plane_at_boot(&mut self, host: usize) {
        if let Some(plane) = &mut self.hosts[host].control_plane {
            (plane.pods, plane.started_by) = (Pods::Running, None);
        }
    }

    /// The control planes that are stopped, crash-looping or stale.
    pub(super) fn broken_control_planes(&self) -> Vec<String> {
        let broken = self.hosts.iter().filter(|host| host.up).filter_map(|host| {
            let pods = &host.control_plane.as_ref()?.pods;
            (*pods != Pods::Running).then(|| format!("the control plane on {} is left {pods:?}", host.name))
        });
        broken.collect()
    }
}

impl World {
    /// Every host gets a control plane. It is in kubelet's back-off where etcd is down.
    pub fn add_control_planes(&self) {
        for host in &mut self.state().hosts {
            let pods = if host.process.is_some() { Pods::Running } else { Pods::BackingOff };
            let endpoints = vec![client_url(&host.name)];
            host.control_plane = Some(ControlPlane { pods, endpoints, started_by: None, last_activity: 0 });
        }
    }

    /// The host gets a control plane whose API server has the client URLs of these names. They need not be hosts.
    pub fn add_api_server(&self, host: &str, backends: &[&str]) {
        let endpoints = backends.iter().map(|name| client_url(name)).collect();
        let plane = ControlPlane { pods: Pods::Running, endpoints, started_by: None, last_activity: 0 };
        self.with_host(host, |state, index| state.hosts[index].control_plane = Some(plane));
    }

    /// The control plane on this host crashes, and does not start again by itself.
    pub fn crash_control_plane(&self, host: &str) {
        self.with_host(host, |state, index| state.hosts[index].control_plane.as_mut().unwrap().pods = Pods::BackingOff);
    }

    /// The running hosts on which the manifests of the control plane are moved away.
    pub fn held_control_planes(&self) -> Vec<String> {
        let state = self.state();
        let is_held = |plane: &ControlPlane| matches!(plane.pods, Pods::Held(_));
        let held = state.hosts.iter().filter(|host| host.up && host.control_plane.as_ref().is_some_and(is_held));
        held.map(|host| host.name.clone()).collect()
    }
}
