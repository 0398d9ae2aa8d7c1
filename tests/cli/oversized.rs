//! Oversized input is refused with a short message, in bounded memory.

use std::fs::File;
use std::io::Write;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use crate::support::cli::{Cli, binary_path};

const INVENTORY: &str = "clusters:\n  c:\n    endpoints: [http://127.0.0.1:1]\n    backups: {store: library}\n";

/// Runs a command with 200 MB for data, 20 s of CPU time and files of 100 MB. It must end with `code` and say `words`.
#[track_caller]
fn refused(cli: &Cli, arguments: &[&str], code: i32, words: &str) {
    let limits = "ulimit -d 200000; ulimit -t 20; ulimit -f 200000; exec \"$0\" \"$@\"";
    let mut shell = cli.command_at(Path::new("/bin/sh"));
    // Each thread of the runtime counts with its whole stack.
    shell.env("TOKIO_WORKER_THREADS", "2").env("MALLOC_ARENA_MAX", "1");
    let ended = shell.args(["-c", limits]).arg(binary_path()).args(arguments).output().unwrap();
    let message = String::from_utf8_lossy(&[ended.stdout, ended.stderr].concat()).into_owned();
    assert!(message.len() < 20_000, "{arguments:?}: {} bytes of output", message.len());
    let message = message.split_whitespace().collect::<Vec<_>>().join(" ");
    assert!(ended.status.code() == Some(code) && message.contains(words), "{arguments:?}: {}: {message}", ended.status);
}

#[test]
fn compressed_zeros_are_not_unpacked() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let frame = zstd::encode_all(&vec![0_u8; 16 << 20][..], 1).unwrap();
    File::create(cli.work().join("zeros.zst")).unwrap().write_all(&frame.repeat(4096)).unwrap();
    refused(&cli, &["backups", "add", "zeros.zst"], 3, "not recognized");
    refused(&cli, &["backups", "verify", "zeros.zst"], 1, "not recognized");
}

#[test]
fn an_archive_of_many_data_directories_names_the_first() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    let mut archive = tar::Builder::new(std::io::BufWriter::new(File::create(cli.work().join("all.tar")).unwrap()));
    for number in 0..60_000 {
        let mut header = tar::Header::new_gnu();
        header.set_size(0);
        header.set_mode(0o600);
        archive.append_data(&mut header, format!("{number:05}/member/snap/db"), &[][..]).unwrap();
    }
    archive.into_inner().unwrap().flush().unwrap();
    refused(&cli, &["backups", "add", "all.tar"], 3, "60000 backups (00000/member, 00001/member, 00002/member, …)");
}

#[test]
fn inventories_are_bounded_in_expansion_and_errors() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", &format!("a: &a {}\nb:\n{}", "x".repeat(400_000), "- *a\n".repeat(100_000)));
    refused(&cli, &["config", "show"], 2, "expands to more than 32 MiB");
    for (head, indent) in [("", ""), (INVENTORY, "    "), ("clusters:\n", "  ")] {
        let keys: String = (0..50_000).map(|number| format!("{indent}key{number}: 1\n")).collect();
        cli.write("etcdops.yaml", &format!("{head}{keys}"));
        refused(&cli, &["config", "show"], 2, "has more than 20 errors");
    }
}

#[test]
fn inherited_settings_are_bounded() {
    let cli = Cli::new();
    let large = format!("tools: /{}", "x".repeat(400_000));
    let clusters: String = (0..10_000).map(|number| format!("  c{number}: {{endpoints: ['a:1']}}\n")).collect();
    let hosts: String = (0..10_000).map(|number| format!("      h{number}:\n")).collect();

    for text in [
        format!("defaults: {{{large}}}\nclusters:\n{clusters}"),
        format!("{INVENTORY}    {large}\n    hosts:\n{hosts}"),
    ] {
        cli.write("etcdops.yaml", &text);
        refused(&cli, &["config", "show"], 2, "inherited settings expand to more than 64 MiB");
    }
}

#[test]
fn a_huge_wal_segment_is_not_read() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    cli.write("data/member/snap/db", "");
    let segment = cli.write("data/member/wal/0000000000000000-0000000000000000.wal", "");
    File::options().write(true).open(segment).unwrap().set_len(8 << 30).unwrap();

    for command in ["salvage", "add", "extract"] {
        refused(&cli, &["backups", command, "data"], 3, "is larger than 1 GiB");
    }
}

#[test]
fn the_output_of_kubectl_is_bounded() {
    let mut cli = Cli::new();
    cli.write("etcdops.yaml", "clusters: {c: {kubernetes: {context: c, namespace: n, statefulset: db}}}");
    cli.set("PATH", &format!("{}/bin:/usr/bin:/bin", cli.work().display()));
    let doubling: String = (1..80).map(|n| format!(r#",{{"name":"V{n}","value":"x$(V{0})$(V{0})"}}"#, n - 1)).collect();
    let pod = |env: &str| {
        format!(r#"{{"metadata":{{}},"spec":{{"template":{{"spec":{{"containers":[{{"env":[{{}}{env}]}}]}}}}}}}}"#)
    };

    for (script, message) in [
        ("yes".to_owned(), "kubectl printed more than 64 MiB"),
        ("yes >&2".to_owned(), "kubectl printed more than 64 MiB"),
        ("yes | head -c 20000000".to_owned(), "kubectl printed more than 16 MiB"),
        (format!("echo '{}'", pod(&doubling)), "expand to more than 8 MiB"),
    ] {
        let kubectl = cli.write("bin/kubectl", &format!("#!/bin/sh\n{script}\n"));
        std::fs::set_permissions(kubectl, std::fs::Permissions::from_mode(0o755)).unwrap();
        refused(&cli, &["health", "--timeout", "60s"], 3, message);
    }
}

#[test]
fn a_huge_file_is_not_read() {
    let cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    File::create(cli.work().join("huge.yaml")).unwrap().set_len(3 << 30).unwrap();
    refused(&cli, &["--config", "huge.yaml", "health"], 2, "larger than 4 MiB");
    refused(&cli, &["runbooks", "check", "huge.yaml"], 2, "larger than 4 MiB");
    refused(&cli, &["apply", "huge.yaml"], 2, "larger than 32 MiB");
    refused(&cli, &["certs", "replace-ca", "--ca", "huge.yaml", "--ca-key", "k"], 2, "larger than 4 MiB");
}

#[test]
fn includes_cannot_multiply_without_bounds() {
    let mut cli = Cli::new();
    cli.write("etcdops.yaml", INVENTORY);
    cli.set("XDG_CONFIG_HOME", &cli.work().to_string_lossy());
    cli.write("etcdops/runbooks/level0.yaml", "title: A note\nsteps: [{id: a, do: {note: {text: a}}}]\n");
    for level in 1..=12 {
        let steps: String = (0..10).map(|id| format!("  - {{id: s{id}, include: level{}}}\n", level - 1)).collect();
        cli.write(&format!("etcdops/runbooks/level{level}.yaml"), &format!("title: Ten\nsteps:\n{steps}"));
    }
    let _ = cli.run(["runbooks", "check", "level3"]).code(0);
    for command in [&["runbooks", "check", "level7"][..], &["runbooks", "check", "level12"], &["plan", "level7"]] {
        refused(&cli, command, 2, "more than 10,000 steps");
    }
}
