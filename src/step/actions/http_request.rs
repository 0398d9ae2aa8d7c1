//! The action `http.request`. The step is done once a response has an expected status.

use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::base::duration::Span;
use crate::op::http::HttpRequest;
use crate::op::{Call, CallTarget, HttpResponse, Observations, Reply, RequestKind};
use crate::step::effects::OpaqueEffect;
use crate::step::{Action, ActionKind, Deferred, Effects, Output, Probe, Risk, StepContext, not_yet};

/// Sends an HTTP request from this machine. The request may be retried, so it must be idempotent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpRequestAction {
    /// The URL.
    pub url: Deferred<String>,
    /// The HTTP method. Default: GET. GET and HEAD count as read-only.
    #[serde(default = "default_method")]
    pub method: String,
    /// The request body.
    #[serde(default)]
    pub body: Option<String>,
    /// The accepted status codes. Default: 200 to 299.
    #[serde(default)]
    pub status: Vec<u16>,
    /// Use the cluster's CA and client certificate (default).
    #[serde(default = "crate::step::default_true")]
    pub cluster_tls: bool,
}

pub const KIND: ActionKind = ActionKind::new::<HttpRequestAction>("http.request").with_outputs(OUTPUT);

const OUTPUT: &[Output] =
    &[Output::number("status", "The HTTP status."), Output::text("body", "The body of the response.")];

fn default_method() -> String {
    "GET".to_owned()
}

impl HttpRequestAction {
    fn is_mutating(&self) -> bool {
        !["GET", "HEAD"].contains(&self.method.to_ascii_uppercase().as_str())
    }

    fn request(&self) -> Option<HttpRequest> {
        Some(HttpRequest {
            kind: RequestKind::Plain,
            method: self.method.to_ascii_uppercase(),
            url: self.url.known()?.clone(),
            body: self.body.clone(),
            cluster_tls: self.cluster_tls,
            change: self.is_mutating(),
        })
    }
}

/// Whether the status is one of the expected ones, or any 2xx if there are none.
pub fn has_expected_status(response: &HttpResponse, wanted: &[u16]) -> bool {
    if wanted.is_empty() {
        return (200..300).contains(&response.status);
    }
    wanted.contains(&response.status)
}

impl Action for HttpRequestAction {
    fn effects(&self) -> Effects {
        OpaqueEffect::HttpRequest.into()
    }

    fn risk(&self) -> Risk {
        if self.is_mutating() { Risk::Change } else { Risk::ReadOnly }
    }

    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("{} {}", self.method.to_ascii_uppercase(), self.url)
    }

    fn probe(&self, _context: &StepContext<'_>, _before: Option<&Value>, observations: &Observations) -> Probe {
        let Some(request) = self.request().filter(|request| !request.change) else {
            return not_yet("no successful response yet");
        };
        let response = observations.http(request)?;
        if has_expected_status(response, &self.status) {
            return Ok(json!({ "status": response.status, "body": response.body }));
        }
        not_yet(format!("the response has status {}", response.status))
    }

    fn next_call(&self, context: &StepContext<'_>, _observations: &Observations) -> Option<Call> {
        let request = self.request().filter(|request| request.change)?;
        Some(context.call(CallTarget::Http(request)))
    }

    fn output_from_reply(&self, reply: &Reply) -> Option<Value> {
        match reply {
            Reply::Http(response) if has_expected_status(response, &self.status) => {
                Some(json!({ "status": response.status, "body": response.body }))
            }
            _ => None,
        }
    }

    fn is_repeatable(&self) -> bool {
        true
    }

    fn default_timeout(&self) -> Span {
        Span::seconds(10)
    }
}
