//! A real S3-compatible server on loopback, with its buckets in a directory. It stops on drop.

mod relay;

use std::fs;
use std::net::{Ipv4Addr, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use etcdops::base::files::write_cache;
use etcdops::base::id::RunId;
use etcdops::etcd_files::Manifest;
use jiff::SignedDuration;
use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

pub use self::relay::Relay;
use super::cli::Cli;
use super::etcd::Port;
use super::wait_until;

/// The path at which `tests/lab/fetch-s3` installs the server.
const PROGRAM: &str = "s3/1.8.0/versitygw";
pub const KEY: &str = "operator";
pub const SECRET: &str = "the-secret-of-the-bucket";
pub const BUCKET: &str = "etcd-backups";

pub struct Storage {
    port: Port,
    dir: TempDir,
    server: Option<Child>,
}

impl Storage {
    /// Starts the server with one empty bucket.
    pub fn start() -> Self {
        let dir = tempfile::Builder::new().prefix("etcdops-s3-").tempdir().unwrap();
        fs::create_dir(dir.path().join(BUCKET)).unwrap();
        let mut storage = Self { port: Port::take(), dir, server: None };
        storage.up();
        storage
    }

    #[expect(clippy::disallowed_methods, reason = "tests start programs themselves")]
    pub fn up(&mut self) {
        let cache = super::cache();
        let program = cache.join(PROGRAM);
        assert!(program.exists(), "{} not found: run `tests/setup test`", program.display());

        let server = Command::new(program)
            .env_clear()
            .envs([("ROOT_ACCESS_KEY", KEY), ("ROOT_SECRET_KEY", SECRET)])
            .args(["--quiet", "--port", &self.address(), "posix"])
            .arg(self.dir.path())
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(Stdio::null())
            .spawn();
        self.server = Some(server.unwrap());
        wait_until("the storage listens", || TcpStream::connect((Ipv4Addr::LOCALHOST, self.port.number)).is_ok());
    }

    pub fn down(&mut self) {
        if let Some(mut server) = self.server.take() {
            let _ = server.kill();
            let _ = server.wait();
        }
    }

    /// Sends SIGSTOP to the server.
    pub fn freeze(&self) {
        self.signal(Signal::STOP);
    }

    pub fn thaw(&self) {
        self.signal(Signal::CONT);
    }

    fn signal(&self, signal: Signal) {
        let server = self.server.as_ref().unwrap();
        kill_process(Pid::from_child(server), signal).unwrap();
    }

    /// Whether an unfinished multipart upload has parts.
    pub fn has_parts(&self) -> bool {
        let bucket = self.dir.path().join(BUCKET).join(".sgwtmp/multipart");
        let uploads = entries(&bucket).into_iter().flat_map(|name| {
            let object = bucket.join(name);
            entries(&object).into_iter().map(move |id| object.join(id))
        });
        uploads.into_iter().any(|upload| !entries(&upload).is_empty())
    }

    pub fn address(&self) -> String {
        format!("127.0.0.1:{}", self.port.number)
    }

    /// An entry for `backups.copies`. `more` adds keys to it.
    pub fn place(&self, more: &str) -> String {
        format!("{{to: s3://{BUCKET}/etcd, endpoint: http://{}{more}}}", self.address())
    }

    /// The directory with the copies of this cluster.
    pub fn copies(&self, cluster: &str) -> PathBuf {
        self.dir.path().join(BUCKET).join("etcd").join(cluster)
    }

    /// Adds a copy for each of the `count` hours before the copy `model`, with its data. Returns their names, newest first.
    pub fn add_older_copies(&self, cluster: &str, model: &str, count: u32) -> Vec<String> {
        let root = self.copies(cluster);
        let text = fs::read(root.join(model).join("manifest.json")).unwrap();
        let mut manifest: Manifest = serde_json::from_slice(&text).unwrap();

        let mut names = Vec::new();
        for _ in 0..count {
            manifest.taken -= SignedDuration::from_hours(1);
            let run = RunId::new(manifest.taken);
            manifest.name = format!("{run}-snapshot");
            manifest.run = Some(run);

            let dir = root.join(&manifest.name);
            fs::create_dir(&dir).unwrap();
            fs::hard_link(root.join(model).join(&manifest.file), dir.join(&manifest.file)).unwrap();
            for (file, _) in manifest.attachments.list() {
                fs::hard_link(root.join(model).join(file), dir.join(file)).unwrap();
            }
            write_cache(&dir.join("manifest.json"), &serde_json::to_vec(&manifest).unwrap()).unwrap();
            let marker =
                serde_json::json!({ "schema": "etcdops/upload/v1", "name": manifest.name, "file": manifest.file });
            write_cache(&dir.join(".made-by-etcdops"), marker.to_string().as_bytes()).unwrap();
            names.push(manifest.name.clone());
        }
        names
    }
}

/// Writes the credentials to `~/.aws/credentials`.
pub fn credentials(cli: &Cli, secret: &str) {
    let dir = cli.dir("home").join(".aws");
    fs::create_dir_all(&dir).unwrap();
    let text = format!("[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {secret}\n");
    etcdops::base::files::write_private(&dir.join("credentials"), text.as_bytes()).unwrap();
}

/// The sorted names in a directory. Empty if it does not exist.
pub fn entries(dir: &Path) -> Vec<String> {
    let found = fs::read_dir(dir).into_iter().flatten();
    let mut names: Vec<String> = found.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

impl Drop for Storage {
    fn drop(&mut self) {
        self.down();
    }
}
