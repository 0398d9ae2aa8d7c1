//! Generates the list of embedded runbooks, and compiles the reader binary that etcdops sends to hosts.

#![expect(clippy::disallowed_methods, reason = "it runs before the program that has better ones")]

use std::env::var;
use std::path::{Path, PathBuf};
use std::process::Command;

const READER_SOURCES: &[&str] = &[
    "src/etcd_files/reader",
    "src/etcd_files/bolt",
    "src/etcd_files/wal",
    "src/etcd_files/crc.rs",
    "src/etcd_files/damage.rs",
    "src/etcd_files/judge.rs",
    "src/etcd_files/key_sample.rs",
    "src/etcd_files/key_value.rs",
    "src/etcd_files/leased.rs",
    "src/etcd_files/proto.rs",
    "src/etcd_files/source.rs",
    "src/etcd_files/summary.rs",
];

fn main() {
    embed_runbooks("runbooks", "", "runbooks.rs");
    embed_runbooks("runbooks/parts", "parts/", "parts.rs");
    println!("cargo::rerun-if-changed=runbooks");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(etcdops_reader)");
    embed_readers();
}

/// Embeds every file `NAME.yaml` of a directory.
fn embed_runbooks(dir: &str, name_prefix: &str, list_file: &str) {
    let dir = std::path::absolute(dir).expect("a current folder");
    let files = std::fs::read_dir(&dir).expect("a folder of runbooks");
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.ok()?.file_name().to_str()?.strip_suffix(".yaml")?.to_owned())).collect();
    names.sort();

    let entries = names.iter().map(|name| {
        let path = dir.join(format!("{name}.yaml")).display().to_string();
        format!("    (\"{name_prefix}{name}\", include_str!({path:?})),\n")
    });
    let text = format!("&[\n{}]\n", entries.collect::<String>());
    let output = PathBuf::from(var("OUT_DIR").expect("cargo sets it"));
    std::fs::write(output.join(list_file), text).expect("a writable output folder");
}

/// Embeds the readers by the architecture that `uname -m` prints.
///
/// `packaging/dist` builds one for each architecture, into `$ETCDOPS_READERS`. Other builds need no cross compiler, and have at most
/// the one for their own target.
fn embed_readers() {
    let output = PathBuf::from(var("OUT_DIR").expect("cargo sets it"));
    println!("cargo::rerun-if-env-changed=ETCDOPS_READERS");

    let mut readers = Vec::new();
    if let Ok(directory) = var("ETCDOPS_READERS") {
        readers.extend(["aarch64", "x86_64"].map(|machine| (machine.to_owned(), Path::new(&directory).join(machine))));
    } else {
        let reader = output.join("reader");
        match build_reader(&reader) {
            Ok(()) => readers.push((var("CARGO_CFG_TARGET_ARCH").expect("cargo sets it"), reader)),
            Err(reason) => {
                println!(
                    "cargo::warning=without the reader for hosts, recoveries read whole logs through ssh: {reason}"
                );
            }
        }
    }

    let entries = readers.iter().map(|(machine, path)| {
        let path = path.display().to_string();
        format!("    ({machine:?}, include_bytes!({path:?})),\n")
    });
    let text = format!("&[\n{}]\n", entries.collect::<String>());
    std::fs::write(output.join("readers.rs"), text).expect("a writable output folder");
}

/// Compiles a static binary, which needs nothing on the host.
fn build_reader(reader: &Path) -> Result<(), String> {
    if var("CARGO_CFG_TARGET_OS").as_deref() != Ok("linux") {
        return Err("it is built only for Linux".to_owned());
    }
    for path in READER_SOURCES {
        println!("cargo::rerun-if-changed={path}");
    }

    let mut rustc = Command::new(var("RUSTC").map_err(|error| error.to_string())?);
    rustc.args(["@src/etcd_files/reader/rustc.args", "--target"]);
    rustc.arg(var("TARGET").map_err(|error| error.to_string())?);
    if let Ok(linker) = var("RUSTC_LINKER") {
        rustc.arg(format!("-Clinker={linker}"));
    }
    let output = rustc.arg("-o").arg(reader).output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }

    let message = String::from_utf8_lossy(&output.stderr);
    let first_error = message.lines().find(|line| line.contains("error")).unwrap_or("rustc failed");
    Err(first_error.to_owned())
}
