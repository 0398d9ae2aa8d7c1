//! The condition `http`.

use serde::{Deserialize, Serialize};

use crate::op::Observations;
use crate::op::RequestKind;
use crate::op::http::HttpRequest;
use crate::step::StepContext;
use crate::step::actions::http_request::has_expected_status;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse_without_hint};

/// A URL returns the expected response.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct HttpResponds {
    /// The URL, requested with GET.
    pub url: String,
    /// The accepted status codes. Default: 200 to 299.
    #[serde(default)]
    pub status: Vec<u16>,
    /// The body contains this text.
    #[serde(default)]
    pub contains: Option<String>,
    /// Use the cluster's CA and client certificate (default).
    #[serde(default = "crate::step::default_true")]
    pub cluster_tls: bool,
}

pub const KIND: ConditionKind = ConditionKind::new::<HttpResponds>("http");

impl Condition for HttpResponds {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        let with = self.contains.as_ref().map_or_default(|text| format!(" with `{text}`"));
        format!("{} responds as expected{with}", self.url)
    }

    fn evaluate(
        &self,
        _context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let request = HttpRequest {
            kind: RequestKind::Plain,
            method: "GET".to_owned(),
            url: self.url.clone(),
            body: None,
            cluster_tls: self.cluster_tls,
            change: false,
        };

        match observations.http(request) {
            Ok(response) => {
                let found = self.contains.as_ref().is_none_or(|text| response.body.contains(text.as_str()));
                let saw = format!("the response has status {}", response.status);
                if has_expected_status(response, &self.status) && found {
                    return Ok(saw);
                }
                refuse_without_hint(saw)
            }
            // A failed request counts as unmet rather than unknown.
            Err(error) => refuse_without_hint(error.to_string()),
        }
    }
}
