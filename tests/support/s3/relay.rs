//! A relay on loopback in front of a [`Storage`], which records requests and injects the faults of a real bucket.

use std::io::{self, BufRead, BufReader, Read, Write};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::sync::{Arc, Mutex};
use std::time::Duration;

use super::{BUCKET, Storage};

/// It serves for as long as the test runs. A `pattern` matches every key that contains it, such as the name of a backup.
pub struct Relay {
    pub address: String,
    requests: Arc<Mutex<Vec<String>>>,
    faults: Arc<Mutex<Faults>>,
}

#[derive(Clone, Default)]
struct Faults {
    archived: Vec<String>,
    forbidden: Vec<String>,
    locked: Vec<String>,
    latency: Duration,
    /// The next transfer of a backup's file fails after this time.
    late_failure: Option<Duration>,
}

impl Relay {
    pub fn start(storage: &Storage) -> Self {
        let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
        let address = listener.local_addr().unwrap().to_string();
        let relay = Self { address, requests: Arc::default(), faults: Arc::default() };

        let shared = Arc::new((storage.address(), relay.requests.clone(), relay.faults.clone()));
        std::thread::spawn(move || {
            for client in listener.incoming().flatten() {
                let shared = shared.clone();
                std::thread::spawn(move || {
                    let (server, requests, faults) = &*shared;
                    serve(&client, server, requests, faults)
                });
            }
        });
        relay
    }

    /// An entry for `backups.copies` that goes through this relay. `more` adds keys to it.
    pub fn place(&self, more: &str) -> String {
        format!("{{to: s3://{BUCKET}/etcd, endpoint: http://{}{more}}}", self.address)
    }

    /// The request line and the headers of every request, in lowercase.
    pub fn requests(&self) -> Vec<String> {
        self.requests.lock().unwrap().clone()
    }

    pub fn forget_requests(&self) {
        self.requests.lock().unwrap().clear();
    }

    /// Moves objects to Glacier. Listings show their storage class, and a GET fails with `InvalidObjectState`.
    pub fn archive(&self, pattern: &str) {
        self.faults.lock().unwrap().archived.push(pattern.to_owned());
    }

    /// Makes a GET fail with `AccessDenied`. Listings do not show this.
    pub fn forbid(&self, pattern: &str) {
        self.faults.lock().unwrap().forbidden.push(pattern.to_owned());
    }

    /// Makes a DELETE fail with `AccessDenied`.
    pub fn lock(&self, pattern: &str) {
        self.faults.lock().unwrap().locked.push(pattern.to_owned());
    }

    /// Delays every request.
    pub fn set_latency(&self, latency: Duration) {
        self.faults.lock().unwrap().latency = latency;
    }

    /// After `delay`, the next upload of a backup's file gets an `InternalError`, or the next download breaks off.
    pub fn fail_next_transfer_after(&self, delay: Duration) {
        self.faults.lock().unwrap().late_failure = Some(delay);
    }

    pub fn clear_faults(&self) {
        *self.faults.lock().unwrap() = Faults::default();
    }
}

/// Serves one request, and closes the connection.
fn serve(
    mut client: &TcpStream,
    server: &str,
    requests: &Mutex<Vec<String>>,
    shared_faults: &Mutex<Faults>,
) -> io::Result<()> {
    let (head, body) = read_request(client)?;
    let lowercase = head.to_lowercase();
    requests.lock().unwrap().push(lowercase.clone());
    let faults = shared_faults.lock().unwrap().clone();
    std::thread::sleep(faults.latency);

    let mut words = head.split([' ', '?']);
    let method = words.next().unwrap_or_default();
    let path = words.next().unwrap_or_default();
    let is_transfer =
        path.contains("/snapshot.db") && ["GET", "PUT"].contains(&method) && !lowercase.contains("bytes=0-0\r");
    let late_failure = shared_faults.lock().unwrap().late_failure.take_if(|_| is_transfer);

    match (method, late_failure) {
        ("GET", _) if matches_any(&faults.archived, path) => send_error(client, 403, "InvalidObjectState"),
        ("GET", _) if matches_any(&faults.forbidden, path) => send_error(client, 403, "AccessDenied"),
        ("DELETE", _) if matches_any(&faults.locked, path) => send_error(client, 403, "AccessDenied"),
        ("PUT", Some(delay)) => {
            std::thread::sleep(delay);
            send_error(client, 500, "InternalError")
        }
        (_, Some(delay)) => {
            let response = forward(server, &head, &body)?;
            client.write_all(&response[..response.len() - 100])?;
            std::thread::sleep(delay);
            Ok(())
        }
        _ if head.contains("list-type=") => {
            let response = String::from_utf8_lossy(&forward(server, &head, &body)?).into_owned();
            client.write_all(show_archived(&response, &faults.archived).as_bytes())
        }
        _ => client.write_all(&forward(server, &head, &body)?),
    }
}

fn read_request(client: &TcpStream) -> io::Result<(String, Vec<u8>)> {
    let mut client = BufReader::new(client);
    let mut head = String::new();
    while !head.ends_with("\r\n\r\n") {
        if client.read_line(&mut head)? == 0 {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
    }

    let length = head.to_lowercase().lines().find_map(|line| line.strip_prefix("content-length: ")?.parse().ok());
    let mut body = vec![0; length.unwrap_or(0)];
    client.read_exact(&mut body)?;
    Ok((head, body))
}

fn forward(server: &str, head: &str, body: &[u8]) -> io::Result<Vec<u8>> {
    let mut server = TcpStream::connect(server)?;
    server.write_all(head.replacen("\r\n", "\r\nconnection: close\r\n", 1).as_bytes())?;
    server.write_all(body)?;

    let mut response = Vec::new();
    server.read_to_end(&mut response)?;
    Ok(response)
}

fn matches_any(patterns: &[String], text: &str) -> bool {
    patterns.iter().any(|pattern| text.contains(pattern))
}

/// Changes the storage class of objects in a listing. The added space keeps the length of the response.
fn show_archived(response: &str, archived: &[String]) -> String {
    let objects = response.split_inclusive("</Contents>").map(|object| {
        if !matches_any(archived, object) {
            return object.to_owned();
        }
        object.replace("STANDARD</StorageClass>", "GLACIER</StorageClass> ")
    });
    objects.collect()
}

fn send_error(mut client: &TcpStream, status: u16, code: &str) -> io::Result<()> {
    let body = format!("<Error><Code>{code}</Code><Message>injected by the relay</Message></Error>");
    write!(client, "HTTP/1.1 {status} Error\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}", body.len())
}
