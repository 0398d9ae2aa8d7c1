//! The HTTP endpoints on etcd's client and peer ports.

use super::machine::refused;
use super::state::State;
use etcdops::cluster::member::Id;
use etcdops::cluster::version::Version;
use etcdops::host::settings::quota;
use etcdops::op::{CallError, Fault, HttpRequest, HttpResponse};

/// The levels of capnslog.
const LEVELS: [&str; 7] = ["CRITICAL", "ERROR", "WARNING", "NOTICE", "INFO", "DEBUG", "TRACE"];

impl State {
    pub(super) fn http(&mut self, request: &HttpRequest) -> Result<HttpResponse, CallError> {
        let what = format!("{} {}", request.method, request.url);
        let (base, path) = split_url(&request.url);
        let Some(host) = self.host_of(&base) else {
            return Err(refused(
                Fault::Dns,
                &what,
                &base,
                "failed to lookup address information: Name or service not known",
            ));
        };

        let peer_port = self.hosts[host].process.as_ref().is_some_and(|process| process.serves_peers(&base));
        if peer_port && self.bastion_reaches(host) {
            return Ok(self.peer_port(host, &path));
        }

        let host = self.serving_host(&base, &what)?;
        Ok(self.client_port(host, request, &path))
    }

    fn peer_port(&self, host: usize, path: &str) -> HttpResponse {
        let Some(process) = &self.hosts[host].process else {
            return http_response(404, "404 page not found\n");
        };
        match path {
            "/version" => http_response(200, &version_text(process.version, self.data_dirs[process.data].version)),
            "/members" => {
                let members: Vec<serde_json::Value> = self.data_dirs[process.data]
                    .applied
                    .members
                    .values()
                    .map(|member| {
                        let mut row =
                            serde_json::json!({ "id": member.id.0, "peerURLs": member.peer_urls, "name": member.name });
                        if member.learner {
                            row["isLearner"] = true.into();
                        }
                        if !member.client_urls.is_empty() {
                            row["clientURLs"] = member.client_urls.clone().into();
                        }
                        row
                    })
                    .collect();
                http_response(200, &serde_json::Value::from(members).to_string())
            }
            _ => http_response(404, "404 page not found\n"),
        }
    }

    fn client_port(&mut self, host: usize, request: &HttpRequest, path: &str) -> HttpResponse {
        let Some(process) = &mut self.hosts[host].process else {
            return http_response(404, "404 page not found\n");
        };
        let version = process.version;
        let is_at_least_3_5 = version >= Version::new(3, 5, 0);

        match (request.method.as_str(), path) {
            ("PUT", "/config/local/log") if version.log_level_needs_restart() => {
                http_response(404, "404 page not found\n")
            }
            ("PUT", "/config/local/log") => {
                let body: serde_json::Value =
                    request.body.as_deref().and_then(|body| serde_json::from_str(body).ok()).unwrap_or_default();
                let Some(level) = body["Level"].as_str().map(str::to_ascii_uppercase) else {
                    return http_response(400, "{\"message\":\"Invalid json body\"}");
                };
                if !LEVELS.contains(&level.as_str()) {
                    return http_response(400, &format!("{{\"message\":\"Invalid log level {level}\"}}"));
                }
                process.debug = ["DEBUG", "TRACE"].contains(&level.as_str());
                self.log_line(host, format!("globalLogLevel set to \"{level}\""));
                http_response(204, "")
            }
            ("GET", "/version") => {
                let data = process.data;
                http_response(200, &version_text(version, self.data_dirs[data].version))
            }
            ("GET", "/health") => {
                let is_healthy = process.leader.is_some() && self.alarms.is_empty();
                match (is_healthy, is_at_least_3_5) {
                    (true, true) => http_response(200, "{\"health\":\"true\",\"reason\":\"\"}"),
                    (true, false) => http_response(200, "{\"health\":\"true\"}"),
                    (false, true) => http_response(503, "{\"health\":\"false\",\"reason\":\"RAFT NO LEADER\"}\n"),
                    (false, false) => http_response(503, "{\"health\":\"false\"}\n"),
                }
            }
            ("GET", "/livez") if version >= Version::new(3, 5, 11) => http_response(200, "ok\n"),
            ("GET", "/v2/keys" | "/v2/keys/") if version < Version::new(3, 4, 0) || self.v2.is_enabled => {
                http_response(200, &self.list_v2_keys())
            }
            ("GET", "/debug/vars") => http_response(200, "{\"cmdline\":[\"/usr/bin/etcd\"]}"),
            ("GET", "/metrics") => {
                let quota = quota::parse_effective_quota(process.setting(quota::SETTING));
                let own = Id(process.member);
                let peers = if version.has_learners() { self.active_peers_metric(host, own) } else { String::new() };
                http_response(200, &format!("etcd_server_quota_backend_bytes {quota}\n{peers}"))
            }
            _ => http_response(404, "404 page not found\n"),
        }
    }
}

fn split_url(url: &str) -> (String, String) {
    let start = url.find("://").map_or(0, |at| at + 3);
    let end = url[start..].find('/').map_or(url.len(), |at| start + at);
    let path = url[end..].split('?').next().unwrap_or_default();
    (url[..end].to_owned(), if path.is_empty() { "/".to_owned() } else { path.to_owned() })
}

fn version_text(version: Version, cluster: Version) -> String {
    format!("{{\"etcdserver\":\"{version}\",\"etcdcluster\":\"{}.{}.0\"}}", cluster.major, cluster.minor)
}

fn http_response(status: u16, body: &str) -> HttpResponse {
    HttpResponse { status, body: body.to_owned() }
}
