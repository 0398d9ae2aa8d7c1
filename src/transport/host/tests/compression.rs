//! Compressed transfers and scripts. They use gzip, which every test machine has. The lab's hosts also have zstd.

use std::fs;
use std::os::unix::fs::symlink;
use std::sync::atomic::{AtomicU64, Ordering};

use super::carry::carry;
use super::upload::put;
use super::*;
use crate::base::hash::sha256_hex;
use crate::op::ProgressSink;
use crate::transport::compression::Codec;
use crate::transport::compression::tests::random_bytes;
use crate::transport::host::transfer::link::{LinkSpeed, MAX_PROBES};

/// Local hosts that are treated as if they were behind a slow link.
fn create_world() -> World {
    let world = World::new();
    fs::create_dir(world.path("state")).unwrap();
    for host in ["h", "other"] {
        let state = world.hosts.host_state(host, "").unwrap();
        state.transfer.codecs.set(vec![Codec::Gzip]).unwrap();
        *state.transfer.link.try_lock().unwrap() = LinkSpeed { probe_count: MAX_PROBES, rate: 1_000_000 };
        state.compresses_scripts.store(true, Ordering::Relaxed);
    }
    world
}

#[derive(Default)]
struct SentBytes(AtomicU64);

impl ProgressSink for SentBytes {
    fn bytes(&self, done: u64, _total: Option<u64>) {
        self.0.store(done, Ordering::Relaxed);
    }

    fn line(&self, _text: &str) {}
}

#[tokio::test]
async fn uploads_relays_and_downloads_deliver_the_original_bytes() {
    let world = create_world();
    let (local, content) = (world.path("local"), random_bytes(1001).repeat(17_000));
    write(&local, &content);
    for (name, transfer) in [("upload", put as fn(&str, &str, &str) -> HostOp), ("relay", carry)] {
        let path = world.path(&format!("state/{name}"));
        let error =
            world.change(transfer(&local, &path, &sha256_hex(b"")), &format!("{name}-digest")).await.unwrap_err();
        assert!(error.message.contains("has SHA-256"), "{error}");

        let op = transfer(&local, &path, &sha256_hex(&content));
        symlink("/dev/full", format!("{path}.etcdops-part")).unwrap();
        let error = world.change(op.clone(), name).await.unwrap_err();
        assert!(error.fault == Fault::DiskFull && error.message.contains("No space"), "{error}");
        assert!(!Path::new(&path).exists());

        let sent = SentBytes::default();
        world.hosts.perform("h", &op, Some(&tag(name)), TIMEOUT, &sent).await.unwrap();
        assert!(fs::read(&path).unwrap() == content, "{name}");
        assert_eq!(sent.0.into_inner(), content.len() as u64);
    }
    for offset in [5, content.len() - 7, content.len()] {
        let bytes =
            world.hosts.read_part("h", &local, offset as u64, 4 << 20, TIMEOUT, &NoProgress).await.unwrap().bytes;
        assert!(bytes == content[offset..content.len().min(offset + (4 << 20))], "{offset}");
    }
}

#[tokio::test]
async fn the_link_is_probed_only_when_enough_compressible_data_adds_up() {
    let world = create_world();
    let state = world.hosts.host_state("h", "").unwrap();
    *state.transfer.link.lock().await = LinkSpeed::default();
    let count_probes_after_upload = async |name: &str, content: &[u8]| {
        let (local, path) = (world.path(name), world.path(&format!("state/{name}")));
        write(&local, content);
        world.change(put(&local, &path, &sha256_hex(content)), name).await.unwrap();
        assert!(fs::read(&path).unwrap() == content, "{name}");
        state.transfer.link.lock().await.probe_count
    };

    let compressible = vec![7; 12 << 20];
    assert_eq!(count_probes_after_upload("random", &random_bytes(24 << 20)).await, 0);
    assert_eq!(count_probes_after_upload("first", &compressible).await, 0);
    let probe_count = count_probes_after_upload("second", &compressible).await;
    assert!((1..=MAX_PROBES).contains(&probe_count), "{probe_count}");
    assert_eq!(count_probes_after_upload("third", &compressible).await, probe_count);
}

#[tokio::test]
async fn compression_does_not_hide_a_read_error() {
    let world = create_world();
    // The kernel gives this file a size, and refuses every read.
    let (unreadable, path) = ("/sys/class/net/lo/speed", world.path("state/copy"));
    let relay = world.change(carry(unreadable, &path, &sha256_hex(b"")), "relay").await.unwrap_err();
    let download = world.hosts.read_part("h", unreadable, 0, 4 << 20, TIMEOUT, &NoProgress).await.unwrap_err();
    for error in [relay, download] {
        assert!(error.message.contains("Invalid argument"), "{error}");
    }
    assert!(!Path::new(&path).exists());
}

#[tokio::test]
async fn a_file_that_has_arrived_is_sent_again_only_if_it_differs() {
    let world = create_world();
    let (local, content) = (world.path("local"), random_bytes(12 << 20));
    write(&local, &content);
    for (name, arrived) in [("complete", content.clone()), ("damaged", vec![0; content.len()])] {
        let (path, sent) = (world.path(&format!("state/{name}")), SentBytes::default());
        write(format!("{path}.etcdops-part"), &arrived);
        world
            .hosts
            .perform("h", &put(&local, &path, &sha256_hex(&content)), Some(&tag(name)), TIMEOUT, &sent)
            .await
            .unwrap();
        assert!(fs::read(&path).unwrap() == content, "{name}");
        // The first chunks fill the buffers while the host checks its file.
        assert_eq!(sent.0.into_inner() <= 4 << 20, arrived == content, "{name}");
    }
}

#[tokio::test]
async fn a_compressed_script_may_have_several_parts() {
    let world = create_world();
    let path = world.path("output");
    let text = "long line\n".repeat(10_000);
    world.change(run(&format!("printf %s '{text}' >{}", crate::base::quote::quote(&path))), "long").await.unwrap();
    assert!(fs::read_to_string(path).unwrap() == text);
    assert!(world.hosts.host_state("h", "").unwrap().compresses_scripts.load(Ordering::Relaxed));
}
