//! A real S3-compatible server on loopback, with its buckets in a directory. It stops on drop.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, Shutdown, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};

use rustix::process::{Pid, Signal, kill_process};
use tempfile::TempDir;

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
        std::fs::create_dir(dir.path().join(BUCKET)).unwrap();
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
}

/// A relay on loopback in front of a [`Storage`]. It records the request line and the headers of every request, in
/// lowercase. Access to objects in a directory named `forbidden` is denied.
pub struct Recorder {
    pub address: String,
    requests: Arc<Mutex<Vec<String>>>,
}

impl Recorder {
    pub fn start(storage: &Storage) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let recorder = Self { address: listener.local_addr().unwrap().to_string(), requests: Arc::default() };
        let server = storage.address();
        let requests = recorder.requests.clone();
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let server = server.clone();
                let requests = requests.clone();
                std::thread::spawn(move || relay(&client, &TcpStream::connect(server)?, &requests));
            }
        });
        recorder
    }

    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }
}

fn relay(client: &TcpStream, mut server: &TcpStream, requests: &Mutex<Vec<String>>) -> io::Result<()> {
    let mut responses = server.try_clone()?;
    let mut back = client.try_clone()?;
    std::thread::spawn(move || io::copy(&mut responses, &mut back).and_then(|_| back.shutdown(Shutdown::Both)));

    let mut client = BufReader::new(client);
    loop {
        let mut head = String::new();
        while !head.ends_with("\r\n\r\n") {
            if client.read_line(&mut head)? == 0 {
                return server.shutdown(Shutdown::Both);
            }
        }

        let lowercase = head.to_lowercase();
        let length = lowercase.lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
        requests.lock().unwrap().push(lowercase);
        // Another path invalidates the signature.
        server.write_all(head.replace("/forbidden/", "/denied/").as_bytes())?;
        io::copy(&mut client.by_ref().take(length.unwrap_or(0)), &mut server)?;
    }
}

/// Writes the credentials to `~/.aws/credentials`.
pub fn credentials(cli: &Cli, secret: &str) {
    let dir = cli.dir("home").join(".aws");
    std::fs::create_dir_all(&dir).unwrap();
    let text = format!("[default]\naws_access_key_id = {KEY}\naws_secret_access_key = {secret}\n");
    etcdops::base::files::write_private(&dir.join("credentials"), text.as_bytes()).unwrap();
}

/// The sorted names in a directory. Empty if it does not exist.
pub fn entries(dir: &Path) -> Vec<String> {
    let found = std::fs::read_dir(dir).into_iter().flatten();
    let mut names: Vec<String> = found.map(|entry| entry.unwrap().file_name().into_string().unwrap()).collect();
    names.sort();
    names
}

impl Drop for Storage {
    fn drop(&mut self) {
        self.down();
    }
}
