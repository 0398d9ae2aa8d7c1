//! Inspects the static pods of the Kubernetes control plane, and queries the API server's `/readyz` on its host.

use super::script::{EntryPoint, Script};
use super::{HostQuery, Op};
use crate::base::frame::Frame;
use crate::cluster::host::Host;
use crate::host::service::kubelet;

#[derive(Clone, Debug, PartialEq)]
pub struct InspectControlPlane {
    /// Report `missing` and `readiness` instead of `enabled` and `running`.
    pub readyz: bool,
}

/// The state of the API server, the controller manager and the scheduler on a host.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ControlPlaneState {
    /// The run that holds their manifests. It is empty if that run is unknown.
    pub held_by: Option<String>,
    /// The run that has started them last since the host booted.
    pub started_by: Option<String>,
    /// At least one of their manifests is in kubelet's directory.
    pub enabled: bool,
    /// At least one of them has a process.
    pub running: bool,
    /// The binaries that have a manifest but no process.
    pub missing: Vec<String>,
    /// `None`: it was not queried.
    pub readiness: Option<Readiness>,
}

/// The result of `/readyz`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Readiness {
    Ready,
    /// Contains the reason.
    NotReady(String),
    /// Readiness cannot be determined on this host, for this reason.
    Unverified(&'static str),
}

impl Readiness {
    pub const ABSENT: Self = Self::Unverified("kubelet has no manifest of the API server");
}

impl Op for InspectControlPlane {
    fn description(&self) -> String {
        "check the control plane".to_owned()
    }

    fn script(&self, _host: &Host) -> Result<Script, String> {
        Ok(Script::new(EntryPoint::InspectControlPlane).flag("readyz", self.readyz))
    }
}

impl HostQuery for InspectControlPlane {
    type Response = ControlPlaneState;

    fn parse_response(records: &Frame) -> Result<ControlPlaneState, String> {
        Ok(ControlPlaneState {
            held_by: records.text("held"),
            started_by: records.non_empty_text("started"),
            enabled: records.is_yes("enabled"),
            running: records.is_yes("running"),
            missing: records.all_texts("missing"),
            readiness: parse_readiness(records),
        })
    }
}

fn parse_readiness(records: &Frame) -> Option<Readiness> {
    if records.text("api_server")? != "yes" {
        return Some(Readiness::ABSENT);
    }
    if records.is_yes("no_client") {
        return Some(Readiness::Unverified("the host has neither curl nor openssl"));
    }
    if let Some(response) = records.text("readyz") {
        return Some(parse_readyz_response(&response));
    }
    let mut reason = kubelet::describe_pending_pod(
        "the API server",
        kubelet::parse_pod_error(&records.text("kubelet_error")?).as_deref(),
    );
    if let Some(line) = records.non_empty_text("last_line") {
        reason.push_str(&format!(". Last log line: {}", line.trim()));
    }
    Some(Readiness::NotReady(reason))
}

fn parse_readyz_response(response: &str) -> Readiness {
    let status = response.strip_prefix("HTTP/").and_then(|rest| rest.split_ascii_whitespace().nth(1));
    let failed = response.lines().filter_map(|line| line.strip_prefix("[-]")?.split(' ').next());
    let failed: Vec<&str> = failed.collect();
    Readiness::NotReady(match (status, failed.as_slice()) {
        (Some("200"), _) => return Readiness::Ready,
        (Some("401"), _) => return Readiness::Unverified("the API server accepts none of the host's certificates"),
        (None, _) => "the API server is running, but does not respond yet".to_owned(),
        (Some(status), []) => format!("the API server responds to /readyz with status {status}"),
        (Some(_), [check]) => format!("the API server fails the readiness check {check}"),
        (Some(_), [check, others @ ..]) => {
            format!("the API server fails the readiness check {check} and {} more", others.len())
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_status_200_is_ready() {
        assert_eq!(parse_readyz_response("HTTP/1.1 200 OK\r\n\r\nok"), Readiness::Ready);
        assert!(matches!(parse_readyz_response("HTTP/1.0 401 Unauthorized\r\n\r\n"), Readiness::Unverified(_)));
        for (response, evidence) in [
            ("", "does not respond"),
            ("HTTP/1.1 403 Forbidden\r\n\r\n", "status 403"),
            ("HTTP/1.1 500 Error\r\n\r\n[+]ping ok\n[-]informer-sync failed: reason withheld\n", "check informer-sync"),
            ("HTTP/1.1 500 Error\r\n\r\n[-]etcd failed\n[-]etcd-readiness failed\n", "check etcd and 1 more"),
        ] {
            let found = parse_readyz_response(response);
            assert!(matches!(&found, Readiness::NotReady(reason) if reason.contains(evidence)), "{found:?}");
        }
    }
}
