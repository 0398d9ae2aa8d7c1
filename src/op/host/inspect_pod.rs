//! Reads the status of a StatefulSet's pod, and the log of its last exit.

use serde_json::Value;

use super::{HostQuery, Op};

#[derive(Clone, Debug, PartialEq)]
pub struct InspectPod;

impl Op for InspectPod {
    fn description(&self) -> String {
        "inspect the pod".to_owned()
    }
}

impl HostQuery for InspectPod {
    type Response = PodState;
}

/// The state of etcd's container.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PodState {
    Missing,
    Terminating,
    /// The container cannot be started, for the reason that Kubernetes gives.
    Pending(String),
    /// etcd has exited, and has not been ready since.
    Exited(PodExit),
    Running,
}

#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct PodExit {
    pub status: i64,
    pub is_out_of_memory: bool,
    pub restarts: u64,
    /// The container has been started again.
    pub is_running: bool,
    /// The end of the log before the exit.
    pub log: Vec<String>,
    pub log_error: Option<String>,
}

impl PodState {
    /// Parses a pod as the Kubernetes API returns it. The log is left empty.
    pub fn parse(pod: &Value, container: &str) -> Self {
        let status = &pod["status"];
        let list = |key: &str| status[key].as_array().into_iter().flatten();
        let describe = |value: &Value| {
            let parts = ["reason", "message"].into_iter().filter_map(|key| value[key].as_str());
            parts.collect::<Vec<_>>().join(": ")
        };

        if pod["metadata"]["deletionTimestamp"].is_string() {
            return Self::Terminating;
        }

        let is_unmet = |condition: &&Value| {
            condition["status"] == "False" && matches!(condition["type"].as_str(), Some("PodScheduled" | "Initialized"))
        };
        if let Some(condition) = list("conditions").find(is_unmet) {
            return Self::Pending(describe(condition));
        }
        if status["reason"].is_string() {
            return Self::Pending(describe(status));
        }

        let Some(own) = list("containerStatuses").find(|own| own["name"] == container) else {
            return Self::Pending("the container has not been created".to_owned());
        };
        let waiting = &own["state"]["waiting"];
        if waiting.is_object() && waiting["reason"] != "CrashLoopBackOff" {
            return Self::Pending(describe(waiting));
        }

        let exits = [&own["state"]["terminated"], &own["lastState"]["terminated"]];
        match exits.into_iter().find(|exit| exit.is_object() && own["ready"] != true) {
            Some(exit) => Self::Exited(PodExit {
                status: exit["exitCode"].as_i64().unwrap_or_default(),
                is_out_of_memory: exit["reason"] == "OOMKilled",
                restarts: own["restartCount"].as_u64().unwrap_or_default(),
                is_running: own["state"]["running"].is_object(),
                ..PodExit::default()
            }),
            None => Self::Running,
        }
    }

    /// Whether etcd certainly does not run. A pod on a lost node stays in `Terminating`, and may still run.
    pub fn is_stopped(&self) -> bool {
        matches!(self, Self::Missing | Self::Pending(_) | Self::Exited(PodExit { is_running: false, .. }))
    }
}
