//! The pods of a StatefulSet, through the operator's kubectl.

mod forward;
mod kubectl;
mod lease;
mod logs;

use std::time::Duration;

pub use self::forward::Forwards;
pub use self::kubectl::{Kubectl, read_current_context};
use self::lease::Lease;
use super::dial::Dialer;
use crate::cluster::certificate::encode_pem;
use crate::cluster::host::Host;
use crate::cluster::statefulset::StatefulSet;
use crate::op::host::{CertificateState, CertificatesState, PodState};
use crate::op::{CallError, Fault, HostOp, HostResponse};

pub(crate) const NO_SHELL: &str = "pods have no shell";

/// The host operations that have an equivalent in the Kubernetes API.
pub struct Pods {
    kubectl: Kubectl,
    lease: Lease,
}

impl Pods {
    pub fn new(set: &StatefulSet) -> Self {
        let kubectl = Kubectl::new(set);
        Self { lease: Lease::new(kubectl.clone()), kubectl }
    }

    pub async fn perform(
        &self,
        pod: &Host,
        op: &HostOp,
        dialer: &Dialer,
        timeout: Duration,
    ) -> Result<HostResponse, CallError> {
        let name = &pod.name;
        let request = async {
            match op {
                HostOp::InspectPod(_) => self.inspect(name).await.map(Into::into),
                HostOp::Log(query) => logs::read_log(&self.kubectl, name, query).await.map(Into::into),
                HostOp::SearchEvents(query) => logs::search_events(&self.kubectl, name, query).await.map(Into::into),
                HostOp::Certificates(_) => read_served_certificate(pod, dialer).await.map(Into::into),
                HostOp::Leftovers(_) => self.lease.read_leftovers().await.map(Into::into),
                HostOp::ReadMarker(_) => self.lease.read_leftovers().await.map(|found| found.marker.into()),
                HostOp::ReadJournal(query) => self.lease.read_journal(&query.run).await.map(Into::into),
                HostOp::WriteMarker(op) => self.lease.update(|record| record.write_marker(op)).await,
                HostOp::ClearMarker(op) => self.lease.update(|record| record.clear_marker(op)).await,
                HostOp::AppendJournal(op) => self.lease.update(|record| record.append_journal(op)).await,
                _ => Err(self.kubectl.error(Fault::Unsupported, NO_SHELL)),
            }
        };

        let response = self.kubectl.run_with_timeout(timeout, request).await;
        response.map_err(|error| CallError { operation: op.description(), target: name.clone(), ..error })
    }

    async fn inspect(&self, pod: &str) -> Result<PodState, CallError> {
        let Some(object) = self.kubectl.get("pod", pod).await? else { return Ok(PodState::Missing) };
        let mut state = PodState::parse(&object, self.kubectl.container());
        if let PodState::Exited(exit) = &mut state {
            match logs::read_last_exit(&self.kubectl, pod, exit.is_running).await {
                Ok(log) => exit.log = log,
                Err(error) => exit.log_error = Some(error.message),
            }
        }
        Ok(state)
    }
}

/// The files in a pod cannot be read, so only the certificate of its client port is known.
async fn read_served_certificate(pod: &Host, dialer: &Dialer) -> Result<CertificatesState, CallError> {
    let Some(url) = pod.client_url.as_ref().filter(|url| url.starts_with("https:")) else {
        return Ok(CertificatesState::default());
    };
    let served =
        dialer.fetch_server_certificate(url, &pod.name).await.map_err(|error| error.in_call("connect", url))?;
    let setting = "cert-file".to_owned();
    let path = "the client port".to_owned();
    let file = CertificateState { setting, path, pem: encode_pem(&[served]), ..CertificateState::default() };
    Ok(CertificatesState { files: vec![file], ..CertificatesState::default() })
}
