//! Tests for expired and abandoned revert timers.

use std::os::unix::fs::PermissionsExt;
use std::sync::Mutex;

use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio_rustls::TlsAcceptor;

use super::super::frame::decode_base64;
use super::super::revert_timer::list_variables;
use super::super::shell::Scripts;
use super::*;
use crate::base::quote::quote;
use crate::cluster::version::Version;
use crate::host::service::{ServiceState, SoftwareState};
use crate::host::settings::{Setting, SettingFrom};
use crate::op;

/// Writes programs that the host finds before its own.
fn install_stubs(world: &World, all: &[(&str, &str)]) {
    for dir in ["state", "bin"] {
        std::fs::create_dir_all(world.path(dir)).unwrap();
    }
    for (program, does) in all {
        let path = world.path(&format!("bin/{program}"));
        write(&path, format!("#!/bin/sh\n{does}\n"));
        std::fs::set_permissions(&path, std::fs::Permissions::from_mode(0o755)).unwrap();
    }
}

/// The revert timer script of one of two hosts. Its turn begins at this second of each half minute.
fn revert_script(world: &World, version: Version, turn: u64) -> String {
    let url = "http://127.0.0.1:1";
    let settings =
        [("advertise-client-urls", url), ("peer-cert-file", "/peer.crt"), ("peer-trusted-ca-file", "/ca.crt")];
    revert_script_with(world, version, turn, &settings)
}

fn revert_script_with(world: &World, version: Version, turn: u64, settings: &[(&str, &str)]) -> String {
    let cluster = cluster(world.dir.path());
    let scripts = Scripts { host: &cluster.hosts[0], cluster: "c" };
    let own = |key: &str, value: &str| {
        let setting = Setting { value: value.to_owned(), from: SettingFrom::Process };
        (key.to_owned(), setting)
    };
    let service = ServiceState {
        software: SoftwareState {
            version: Some(version),
            utilities: vec!["curl".to_owned()],
            ..SoftwareState::default()
        },
        settings: [("initial-advertise-peer-urls", "http://127.0.0.1:1")]
            .iter()
            .chain(settings)
            .map(|(key, value)| own(key, value))
            .collect(),
        ..ServiceState::default()
    };
    let made = list_variables(scripts, &service, &debug_log_timer(Span::seconds(turn))).unwrap();
    String::from_utf8(decode_base64(made[2].1.as_bytes()).unwrap()).unwrap()
}

fn debug_log_timer(turn: Span) -> op::ArmRevertTimer {
    op::ArmRevertTimer { name: "debug-log".to_owned(), after: Span::seconds(60), turn, round: Span::seconds(30) }
}

async fn time_is_up(world: &World, key: &str) {
    let line =
        format!("PATH={}:$PATH sh {} || :", quote(&world.path("bin")), quote(&world.path("state/debug-log.lease.sh")));
    world.change(run(&line), key).await.unwrap();
}

#[tokio::test]
async fn simultaneous_revert_timers_restart_members_in_turn() {
    let world = World::new();
    let [clock, restarted] = ["clock", "restarted"].map(|name| world.path(name));
    let shown = format!("cat {}", quote(&clock));
    let passes = format!("now=$({shown}); echo $((now + $1)) >{}", quote(&clock));
    // One of the two members is unhealthy until then. The other one also responds at the address that both advertise first.
    let responses = format!(
        r#"for url; do :; done
id=1
case $url in
  */members)
    printf '[{{"id":%s,"peerURLs":["http://%s:1"],"name":"%s","clientURLs":["http://127.0.0.1:2","http://%s:2"]}}]' 1 a a a 2 b b b
    exit ;;
  http://b:*) id=2; [ "$({shown})" -ge 1000 ] || exit 22 ;;
esac
printf 'etcd_server_id{{server_id="%s"}} 1\netcd_server_has_leader 1\n' $id
printf 'etcd_server_proposals_%s_total 7\n' committed applied"#
    );
    install_stubs(&world, &[("date", &shown), ("sleep", &passes), ("curl", &responses)]);
    for (began, turn, ahead) in [(700, 0, 0), (730, 15, 0), (711, 0, 15), (722, 15, 0)] {
        let script = revert_script(&world, Version::new(3, 5, 30), turn);
        let note = format!("\n  date +%s >{}\n", quote(&restarted));
        assert!(script.contains("\n  op_restart\n"));
        write(
            world.path("state/debug-log.lease.sh"),
            format!("skew={ahead}\n{}", script.replace("\n  op_restart\n", &note)),
        );
        write(&clock, format!("{began}\n"));
        time_is_up(&world, &format!("{began}-{turn}")).await;
        let at: u64 = std::fs::read_to_string(&restarted).unwrap().trim().parse().unwrap();
        assert!(at >= 1000 && (turn..turn + 10).contains(&((at - ahead) % 30)), "{began} {turn}: {at}");
    }
}

#[tokio::test]
async fn the_level_is_reverted_with_the_peers_certificate_if_the_servers_is_refused() {
    let world = World::new();
    let set = world.path("set");
    let asks = format!("case \"$*\" in *PUT*) printf '%s\\n' \"$*\" >>{} ;; esac", quote(&set));
    let refuses = format!("{asks}\ncase \"$*\" in *'--cert /peer.crt'*) ;; *) exit 56 ;; esac");
    install_stubs(&world, &[("sleep", "true"), ("curl", &refuses)]);
    write(world.path("state/debug-log.lease.sh"), revert_script(&world, Version::new(3, 4, 23), 0));
    time_is_up(&world, "time-is-up").await;
    let tries = std::fs::read_to_string(&set).unwrap();
    assert_eq!(tries.lines().count(), 2, "{tries}");
}

#[tokio::test]
async fn revert_is_abandoned_after_six_hours() {
    let world = World::new();
    // Time passes at once, and there are no responses.
    install_stubs(&world, &[("sleep", "true"), ("curl", "false")]);
    write(world.path("state/debug-log.lease.sh"), revert_script(&world, Version::new(3, 4, 23), 0));
    write(world.path("state/debug-log.lease"), "2026-11-20T13:30:00Z\n");

    let left = async || match world.ask(op::Leftovers { any_freeze: true }.into()).await.unwrap() {
        HostResponse::Leftovers(left) => left,
        other => panic!("{other:?}"),
    };
    let before = left().await;
    assert_eq!(before.revert_timers["debug-log"], "2026-11-20T13:30:00Z");
    assert!(before.abandoned_revert_timers.is_empty());
    time_is_up(&world, "time-is-up").await;
    let after = left().await;
    assert_eq!(after.revert_timers, before.revert_timers);
    let since: jiff::Timestamp = after.abandoned_revert_timers["debug-log"].parse().unwrap();
    let ago = crate::base::clock::now().duration_since(since);
    assert!(ago.as_secs().abs() < 60, "{since}");
}

/// A server whose key can be replaced, and the requests that it received.
struct Server {
    port: u16,
    identity: Arc<Mutex<TlsAcceptor>>,
    asked: Arc<Mutex<String>>,
}

/// A new key, like the one that etcd makes for itself.
fn identity() -> TlsAcceptor {
    crate::transport::tls::install_provider();
    let made = rcgen::generate_simple_self_signed(["0.0.0.0".to_owned()]).unwrap();
    let key = rustls::pki_types::PrivateKeyDer::try_from(made.signing_key.serialize_der()).unwrap();
    let config =
        rustls::ServerConfig::builder_with_provider(crate::cluster::certificate::algorithms::provider().into())
            .with_safe_default_protocol_versions()
            .unwrap()
            .with_no_client_auth();
    let config = config.with_single_cert(vec![made.cert.der().clone()], key).unwrap();
    TlsAcceptor::from(Arc::new(config))
}

impl Server {
    async fn start() -> Self {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let server = Self {
            port: listener.local_addr().unwrap().port(),
            identity: Arc::new(Mutex::new(identity())),
            asked: Arc::default(),
        };
        let (identity, asked) = (Arc::clone(&server.identity), Arc::clone(&server.asked));
        tokio::spawn(async move {
            while let Ok((socket, _)) = listener.accept().await {
                let acceptor = identity.lock().unwrap().clone();
                let Ok(mut stream) = acceptor.accept(socket).await else {
                    continue;
                };
                let mut bytes = [0; 1024];
                let count = stream.read(&mut bytes).await.unwrap_or(0);
                asked.lock().unwrap().push_str(&String::from_utf8_lossy(&bytes[..count]));
                let _ = stream.write_all(b"HTTP/1.1 200 OK\r\ncontent-length: 0\r\n\r\n").await;
                let _ = stream.shutdown().await;
            }
        });
        server
    }
}

#[tokio::test]
async fn only_the_pinned_key_is_accepted_without_a_ca() {
    let (world, server) = (World::new(), Server::start().await);
    // A host that would have to try again ends instead.
    install_stubs(&world, &[("sleep", "kill $PPID")]);
    let script = revert_script_with(
        &world,
        Version::new(3, 4, 23),
        0,
        &[("advertise-client-urls", &format!("https://127.0.0.1:{}", server.port)), ("auto-tls", "true")],
    );
    let keys = crate::transport::process::run(&["sh", "-c", &script, "lease", "keys"], &[], TIMEOUT).await;
    let keys = keys.unwrap().stdout;
    assert_eq!(keys.matches("sha256//").count(), 2, "{keys}");
    assert_eq!(*server.asked.lock().unwrap(), "", "a server that is not known yet gets no request");

    let armed = format!("keys='{keys}'\n{script}");
    for (run, is_known) in [("known", true), ("other", false)] {
        write(world.path("state/debug-log.lease.sh"), &armed);
        time_is_up(&world, run).await;
        let asked = std::mem::take(&mut *server.asked.lock().unwrap());
        assert_eq!(asked.starts_with("PUT /config/local/log"), is_known, "{run}: {asked}");
        *server.identity.lock().unwrap() = identity();
    }
}

/// `see_keys` passes the revert timer's script as one argument, for which Linux allows 128 KiB. A detected service has the longest script.
#[test]
fn longest_revert_script_fits_in_an_argument() {
    let mut cluster = ClusterConfig::clone(&cluster(Path::new("/x")));
    cluster.hosts[0].service.assumed = true;
    let scripts = Scripts { host: &cluster.hosts[0], cluster: "c" };
    let setting = |value: &str| Setting { value: value.to_owned(), from: SettingFrom::Process };
    let urls = ["advertise-client-urls", "initial-advertise-peer-urls"];
    let service = ServiceState {
        software: SoftwareState {
            version: Some(Version::new(3, 6, 16)),
            utilities: vec!["curl".to_owned()],
            ..SoftwareState::default()
        },
        settings: urls.map(|key| (key.to_owned(), setting("https://etcd-1.example.org:2379"))).into(),
        ..ServiceState::default()
    };
    let values = list_variables(scripts, &service, &debug_log_timer(Span::seconds(1))).unwrap();
    let script = decode_base64(values[2].1.as_bytes()).unwrap();
    assert!(script.len() < 120 * 1024, "{} bytes", script.len());
}
