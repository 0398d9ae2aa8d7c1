//! Snapshots hold the keys of the v2 API, and a restore writes them back.

use std::io::{Read, Write};
use std::net::TcpStream;

use serde_json::json;

use super::encrypted::{SECRET, encrypts, readable};
use super::repeated::wiped;
use super::*;

/// The name of a key is as secret as its value.
fn secret_path() -> String {
    format!("/app/{SECRET}")
}

/// One request to the v2 API. A body that starts with `{` is JSON, and any other is a form.
fn send(endpoint: &str, method: &str, path: &str, body: &str, headers: &str) -> Value {
    let content_type = if body.starts_with('{') { "json" } else { "x-www-form-urlencoded" };
    let length = body.len();
    let mut stream = TcpStream::connect(endpoint.trim_start_matches("http://")).unwrap();
    let head = format!("{headers}content-type: application/{content_type}\r\ncontent-length: {length}\r\n");
    write!(stream, "{method} /v2{path} HTTP/1.0\r\n{head}\r\n{body}").unwrap();

    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    serde_json::from_str(response.split_once("\r\n\r\n").unwrap().1).unwrap_or_default()
}

struct V2Cluster {
    play: Play,
    endpoints: Vec<String>,
}

impl V2Cluster {
    fn up(version: &str) -> Self {
        let play = Play::with_version(version);
        let health = play.json(&["health"]);
        let members = health["members"].as_array().unwrap().iter();
        let endpoints = members.map(|member| member["endpoint"].as_str().unwrap().to_owned()).collect();

        let cluster = Self { play, endpoints };
        cluster.configure_v2_api(true);
        let _ = cluster.play.run(&["restart", "etcd-1", "etcd-2", "etcd-3", "--yes"]).code(0);
        cluster
    }

    /// Takes effect at the next start.
    fn configure_v2_api(&self, is_enabled: bool) {
        for host in MEMBERS {
            let path = self.play.dir(host).join("env");
            let others = fs::read_to_string(&path).unwrap().replace("ETCD_ENABLE_V2=true\n", "");
            let setting = if is_enabled { "ETCD_ENABLE_V2=true\n" } else { "" };
            etcdops::base::files::replace(&path, format!("{others}{setting}").as_bytes()).unwrap();
        }
    }

    fn put(&self, path: &str, form: &str) {
        let response = send(&self.endpoints[0], "PUT", &format!("/keys{path}"), form, "");
        assert!(response["node"].is_object(), "{path}: {response}");
    }

    /// The node, or null.
    fn get(&self, path: &str) -> Value {
        send(&self.endpoints[2], "GET", &format!("/keys{path}?quorum=true"), "", "")["node"].take()
    }

    fn lose_all_data(&self) {
        self.play.crash();
        wiped(&self.play, &MEMBERS);
    }

    fn has_v2_problem(&self) -> bool {
        self.play.json(&["health"])["problems"].as_array().unwrap().iter().any(|problem| problem["code"] == "v2-data")
    }
}

#[test]
fn a_snapshot_brings_back_values_directories_and_ttls() {
    let cluster = V2Cluster::up("3.5.35");
    let play = &cluster.play;
    play.control(&["put", "v3", "1"]);
    for (path, form) in [
        (secret_path().as_str(), format!("value={SECRET}").as_str()),
        ("/app/a%20b%3F%25%2B", "value=%26%3D%2B%0A%C3%A4"),
        ("/app/blank", "value="),
        ("/app/_hidden/key", "value=hidden"),
        ("/empty", "dir=true"),
        ("/expiring", "dir=true&ttl=9000"),
        ("/expiring/key", "value=1&ttl=5000"),
        ("/pg/initialize", "value=7"),
        ("/pg/config", "value=%7B%22ttl%22%3A30%7D"),
        ("/pg/leader", "value=pg1&ttl=9000"),
        ("/short", "value=1&ttl=6"),
    ] {
        cluster.put(path, form);
    }
    let name = play.run(&["backup", "--yes", "-q"]).code(0).stdout.trim().to_owned();
    assert!(!cluster.has_v2_problem());

    // The keys travel in the one file, which etcd's own tools still restore.
    let _ = play.run(&["backups", "copy", &name, "elsewhere"]).code(0);
    let work = play.0.work();
    fs::copy(work.join("elsewhere").join(&name).join("snapshot.db"), work.join("alone.db")).unwrap();
    let _ = play.run(&["backups", "add", "alone.db", "--name", "moved"]).code(0);
    let _ = play.run(&["backups", "verify", "moved", "--boot"]).code(0);
    let saved = &play.json(&["backups", "show", "moved"])["v2_keys"];
    assert_eq!((&saved["directories"], &saved["may_lack_hidden"]), (&json!(5), &json!(false)), "{saved}");
    let _ = play.run(&["rehearse", &name]).code(0).stdout_contains(&["keys verified"]);

    wait_until("the short key expires", || cluster.get("/short").is_null());
    cluster.put("/later", "value=1");
    cluster.lose_all_data();
    let _ = play.run(&["recover", "--from-backup", &name, "--yes"]).code(0).stdout_contains(&["patronictl resume"]);

    assert_eq!(play.control(&["get", "--print-value-only", "v3"]).trim(), "1");
    assert_eq!(cluster.get(&secret_path())["value"], SECRET);
    assert_eq!(cluster.get("/app/a%20b%3F%25%2B")["value"], "&=+\nä");
    assert_eq!(cluster.get("/app/blank")["value"], "");
    assert_eq!(cluster.get("/app/_hidden/key")["value"], "hidden");
    assert_eq!(cluster.get("/empty")["dir"], true);
    for (path, ttl) in [("/expiring", 9000), ("/expiring/key", 5000)] {
        assert!((1000..ttl).contains(&cluster.get(path)["ttl"].as_u64().unwrap()), "{path}");
    }
    let config: Value = serde_json::from_str(cluster.get("/pg/config")["value"].as_str().unwrap()).unwrap();
    assert_eq!(config, json!({"ttl": 30, "pause": true}));
    for path in ["/pg/leader", "/short", "/later"] {
        assert!(cluster.get(path).is_null(), "{path}");
    }

    let with_secret = readable(&play.0.dir("state"));
    assert!(with_secret.iter().all(|path| path.ends_with("snapshot.db")), "{with_secret:?}");
}

#[test]
fn encrypted_keys_are_restored_only_to_members_that_serve_them() {
    let cluster = V2Cluster::up("3.4.23");
    let play = &cluster.play;
    let identity = play.0.work().join("key");
    encrypts(play, &key(&identity), &format!(", identity: {}", identity.display()));
    cluster.put(&secret_path(), &format!("value={SECRET}"));
    play.control(&["put", "v3", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(0);

    cluster.lose_all_data();
    cluster.configure_v2_api(false);
    let _ =
        play.run(&["recover", "--from-backup", "--yes", "-v"]).code(3).stderr_contains(&["enable-v2=true", "v2_data"]);
    assert!(!play.dir("etcd-1").join("data").exists());

    // The other members get the keys when they join.
    cluster.configure_v2_api(true);
    let _ = play.run(&["recover", "--from-backup", "--logical", "--upload", "once", "--yes"]).code(0);
    assert_eq!(cluster.get(&secret_path())["value"], SECRET);
    for dir in [play.0.work().join("library"), play.0.dir("state")] {
        assert_eq!(readable(&dir), [] as [PathBuf; 0]);
    }
}

#[test]
fn the_newer_writes_of_clients_are_kept() {
    let cluster = V2Cluster::up("3.5.35");
    let play = &cluster.play;
    for path in ["/lost", "/newer", "/replaced/key"] {
        cluster.put(path, "value=old");
    }
    let name = play.run(&["backup", "--yes", "-q"]).code(0).stdout.trim().to_owned();
    for path in ["/keys/lost", "/keys/replaced?recursive=true"] {
        send(&cluster.endpoints[0], "DELETE", path, "", "");
    }
    cluster.put("/newer", "value=new");
    cluster.put("/replaced", "value=new");

    play.0.write(
        "book.yaml",
        &format!("title: Write\nsteps: [{{id: keys, do: {{v2.restore: {{backup: '{name}', host: etcd-1}}}}}}]\n"),
    );
    let _ = play.run(&["run", "book.yaml", "--yes"]).code(0).stdout_contains(&["1 key verified, 2 changed"]);

    let values = ["/lost", "/newer", "/replaced"].map(|path| cluster.get(path)["value"].take());
    assert_eq!(values, ["old", "new", "new"]);
}

#[test]
fn users_and_unreadable_keys_are_reported() {
    let cluster = V2Cluster::up("3.5.35");
    let play = &cluster.play;
    let endpoint = &cluster.endpoints[0];
    cluster.put("/key", "value=1");
    send(endpoint, "PUT", "/auth/users/root", r#"{"user":"root","password":"pw"}"#, "");
    send(endpoint, "PUT", "/auth/enable", "", "");

    let _ = play.run(&["backup", "--yes"]).code(0).stdout_contains(&["lacks v2 users and roles"]);
    assert!(cluster.has_v2_problem());
    let _ = play.run(&["recover", "--from-backup", "--yes", "-v"]).code(3).stderr_contains(&["v2_data"]);

    let revoke = r#"{"role":"guest","revoke":{"kv":{"read":["/*"],"write":["/*"]}}}"#;
    send(endpoint, "PUT", "/auth/roles/guest", revoke, "authorization: Basic cm9vdDpwdw==\r\n");
    play.control(&["put", "v3", "1"]);
    let _ = play.run(&["backup", "--yes"]).code(10).stderr_contains(&["the v2 API denies access"]);

    let newest = play.json(&["backups", "show"]);
    assert_eq!((&newest["keys"], &newest["v2_keys"]), (&json!(1), &Value::Null), "{newest:#}");
    assert!(newest["v2_error"].is_string() && newest["verified"].is_object(), "{newest:#}");

    cluster.lose_all_data();
    let _ = play.run(&["recover", "--from-backup", "--yes", "-v"]).code(3).stderr_contains(&["v2_data"]);
    let offered = play.json(&["recover"]);
    let restore = offered["choices"].as_array().unwrap().iter().find(|choice| choice["way"] == "from-backup").unwrap();
    assert!(restore["command"].as_str().unwrap().ends_with("--accept v2_data"), "{offered:#}");
}
