//! The condition `cluster_version`. The version follows the last upgraded member after some seconds.

use serde::{Deserialize, Serialize};
use serde_json::Value;

use crate::base::hint::etcdops;
use crate::cluster::host::Host;
use crate::op::Observations;
use crate::op::http::HttpRequest;
use crate::step::StepContext;
use crate::step::condition::{Condition, ConditionKind, Verdict, refuse};

/// The members have agreed on this cluster version.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, schemars::JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct ClusterVersion {
    /// The version, such as `3.6`.
    pub is: String,
    /// The hosts whose members must report it.
    #[schemars(extend("x-host" = true))]
    pub on: Vec<String>,
}

pub const KIND: ConditionKind = ConditionKind::new::<ClusterVersion>("cluster_version");

impl ClusterVersion {
    fn hosts<'a>(&'a self, context: &'a StepContext<'_>) -> impl Iterator<Item = &'a Host> {
        self.on.iter().filter_map(|name| context.cluster.host(name))
    }
}

impl Condition for ClusterVersion {
    fn describe(&self, _context: &StepContext<'_>) -> String {
        format!("the members have agreed on version {}", self.is)
    }

    fn evaluate(
        &self,
        context: &StepContext<'_>,
        observations: &Observations,
        _earlier: Option<&Observations>,
    ) -> Verdict {
        let mut message = Vec::new();
        let urls = self.hosts(context).filter_map(|host| host.client_url.as_deref());
        let responses: Vec<_> = urls.map(|url| observations.http(HttpRequest::get(url, "/version"))).collect();
        for response in responses {
            let body: Value = serde_json::from_str(&response?.body).unwrap_or_default();
            let version = body.get("etcdcluster").and_then(Value::as_str).unwrap_or("not known");
            message.push(version.to_owned());
        }
        let series = format!("{}.", self.is);
        if message.iter().all(|version| version.starts_with(&series)) {
            return Ok(message.first().cloned().unwrap_or_default());
        }
        message.sort();
        message.dedup();
        refuse(format!("the cluster's version is {}", message.join(", ")), etcdops("health"))
    }
}
