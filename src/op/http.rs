//! One HTTP request from the bastion, with the cluster's TLS files.

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpRequest {
    /// `GET`, `PUT`, …
    pub method: String,
    pub url: String,
    pub body: Option<String>,
    /// Use the cluster's CA and client certificate.
    pub cluster_tls: bool,
    /// The request changes something.
    pub change: bool,
}

impl HttpRequest {
    /// A GET request to the client URL of a member.
    pub fn get(member: &str, path: &str) -> Self {
        Self {
            method: "GET".to_owned(),
            url: format!("{}{path}", member.trim_end_matches('/')),
            body: None,
            cluster_tls: true,
            change: false,
        }
    }
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HttpResponse {
    pub status: u16,
    /// At most 64 KiB, or 4 MiB of metrics.
    pub body: String,
}

impl HttpResponse {
    /// For a response to `/v2/keys/`, whether it lists any key.
    pub fn has_v2_keys(&self) -> Option<bool> {
        if self.status != 200 {
            return None;
        }
        let body: serde_json::Value = serde_json::from_str(&self.body).ok()?;
        let nodes = body.get("node")?.get("nodes").and_then(serde_json::Value::as_array);
        Some(nodes.is_some_and(|nodes| !nodes.is_empty()))
    }
}
