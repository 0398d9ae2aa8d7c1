//! Runs kubectl in the context of a StatefulSet, and classifies its errors.

use std::sync::Arc;
use std::time::Duration;

use serde_json::Value;

use crate::base::duration::format_elapsed;
use crate::base::printable::escape_line;
use crate::cluster::observed::Symptom;
use crate::cluster::statefulset::StatefulSet;
use crate::op::{CallError, Fault};
use crate::transport::process::Tethered;

/// The exit status of a shell for a command that it does not find.
const COMMAND_NOT_FOUND: i32 = 127;

/// The limit for each stream of one kubectl process. kubelet rotates a log at 10 MiB by default.
pub(super) const MAX_OUTPUT_BYTES: u64 = 64 << 20;
/// The limit for JSON, which takes many times its size in memory. Kubernetes stores no object above 1.5 MiB by default.
const MAX_JSON_BYTES: u64 = 16 << 20;

/// Parts of kubectl's messages in lower case. The first match counts.
const KNOWN_ERRORS: [(&str, Fault, Option<Symptom>); 9] = [
    ("unauthorized", Fault::Connect, Some(Symptom::KubectlLoginFailed)),
    ("must be logged in", Fault::Connect, Some(Symptom::KubectlLoginFailed)),
    ("getting credentials", Fault::Connect, Some(Symptom::KubectlLoginFailed)),
    ("provide credentials", Fault::Connect, Some(Symptom::KubectlLoginFailed)),
    ("forbidden", Fault::Connect, Some(Symptom::KubectlDenied)),
    ("(notfound)", Fault::Missing, None),
    ("(conflict)", Fault::Refused, None),
    ("(alreadyexists)", Fault::Refused, None),
    ("(badrequest)", Fault::Refused, None),
];

#[derive(Clone)]
pub struct Kubectl {
    pub(super) set: Arc<StatefulSet>,
}

impl Kubectl {
    pub fn new(set: &StatefulSet) -> Self {
        Self { set: Arc::new(set.clone()) }
    }

    /// Returns `None` if the object does not exist.
    pub async fn get(&self, kind: &str, name: &str) -> Result<Option<Value>, CallError> {
        let output = self.run(&["get", kind, name, "--ignore-not-found", "--output=json"], "").await?;
        (!output.trim().is_empty()).then(|| self.parse_object(&output)).transpose()
    }

    /// The Secrets of the namespace, without Helm's large records of releases.
    pub async fn list_secrets(&self) -> Result<Vec<Value>, CallError> {
        let arguments = ["get", "secrets", "--field-selector=type!=helm.sh/release.v1", "--output=json"];
        let mut list = self.parse_object(&self.run(&arguments, "").await?)?;
        Ok(list["items"].as_array_mut().map_or_default(std::mem::take))
    }

    /// Runs requests with a timeout, after which their processes are killed.
    pub async fn run_with_timeout<T>(
        &self,
        timeout: Duration,
        requests: impl Future<Output = Result<T, CallError>>,
    ) -> Result<T, CallError> {
        let timed_out =
            |_| Err(self.error(Fault::Timeout, format!("kubectl timed out after {}", format_elapsed(timeout))));
        tokio::time::timeout(timeout, requests).await.unwrap_or_else(timed_out)
    }

    pub(super) fn container(&self) -> &str {
        self.set.container.as_deref().unwrap_or("etcd")
    }

    pub(super) fn parse_object(&self, output: &str) -> Result<Value, CallError> {
        if output.len() as u64 > MAX_JSON_BYTES {
            return Err(self.too_large_error(MAX_JSON_BYTES));
        }
        let object = serde_json::from_str(output).ok().filter(|object: &Value| object["metadata"].is_object());
        object.ok_or_else(|| self.error(Fault::InvalidResponse, "the output of kubectl is not a Kubernetes object"))
    }

    /// Returns the output. `input` must be a single line.
    pub(super) async fn run(&self, arguments: &[&str], input: &str) -> Result<String, CallError> {
        let output = self.spawn(arguments, input).await?.wait_with_output(MAX_OUTPUT_BYTES).await;
        let output = output.map_err(|error| match error.kind() {
            std::io::ErrorKind::FileTooLarge => self.too_large_error(MAX_OUTPUT_BYTES),
            _ => self.error(Fault::ConnectionLost, error.to_string()),
        })?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        Err(self.classify_error(output.status.code(), &String::from_utf8_lossy(&output.stderr)))
    }

    pub(super) async fn spawn(&self, arguments: &[&str], input: &str) -> Result<Tethered, CallError> {
        let failed =
            |error: &dyn std::fmt::Display| self.error(Fault::Connect, format!("failed to run kubectl: {error}"));
        let context = format!("--context={}", self.set.context);
        let namespace = format!("--namespace={}", self.set.namespace);
        let files = std::env::join_paths(&self.set.kubeconfig).map_err(|error| failed(&error))?;
        let env = if files.is_empty() { Vec::new() } else { vec![("KUBECONFIG", files)] };
        let argv = [&["kubectl", &context, &namespace], arguments].concat();
        Tethered::spawn(&argv, &env, input).await.map_err(|error| failed(&error))
    }

    pub(super) fn classify_error(&self, status: Option<i32>, stderr: &str) -> CallError {
        if status == Some(COMMAND_NOT_FOUND) {
            return self.error(Fault::Connect, "kubectl not found").with_symptom(Symptom::KubectlMissing);
        }

        // The error follows kubectl's log lines, and advice may follow the error.
        let lines = || stderr.lines().map(str::trim).filter(|line| !line.is_empty()).rev();
        let known = lines().find_map(|line| {
            let (_, fault, symptom) = KNOWN_ERRORS.iter().find(|(part, ..)| line.to_lowercase().contains(part))?;
            Some((line, *fault, *symptom))
        });
        let last = lines().next().unwrap_or("exited without a message");
        let (line, fault, symptom) = known.unwrap_or((last, Fault::ConnectionLost, None));
        self.error(fault, format!("kubectl: {}", escape_line(line.trim_start_matches("error: ")))).with_symptom(symptom)
    }

    pub(super) fn too_large_error(&self, limit: u64) -> CallError {
        self.error(Fault::InvalidResponse, format!("kubectl printed more than {} MiB", limit >> 20))
    }

    pub(super) fn error(&self, fault: Fault, message: impl Into<String>) -> CallError {
        CallError::new(fault, "query Kubernetes", &self.set.context, message)
    }
}

/// The context that kubectl uses by default.
pub async fn read_current_context(timeout: Duration) -> Result<String, CallError> {
    let kubectl = Kubectl::new(&StatefulSet::default());
    Ok(kubectl.run_with_timeout(timeout, kubectl.run(&["config", "current-context"], "")).await?.trim().to_owned())
}
