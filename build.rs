//! The parts of the program that are made when it is built: the list of its runbooks, and the reader that it sends to hosts.

#![expect(clippy::disallowed_methods, reason = "it runs before the program that has better ones")]

use std::env::var;
use std::path::PathBuf;
use std::process::Command;

/// What the reader is made of.
const READER: &[&str] = &[
    "src/etcd_files/reader",
    "src/etcd_files/bolt",
    "src/etcd_files/wal",
    "src/etcd_files/crc.rs",
    "src/etcd_files/damage.rs",
    "src/etcd_files/judge.rs",
    "src/etcd_files/key_value.rs",
    "src/etcd_files/leased.rs",
    "src/etcd_files/proto.rs",
    "src/etcd_files/source.rs",
    "src/etcd_files/summary.rs",
];

fn main() {
    list_runbooks("runbooks", "", "runbooks.rs");
    list_runbooks("runbooks/parts", "parts/", "parts.rs");
    println!("cargo::rerun-if-changed=runbooks");
    println!("cargo::rerun-if-changed=build.rs");
    println!("cargo::rustc-check-cfg=cfg(etcdops_reader)");
    if let Err(why) = build_reader() {
        println!("cargo::warning=without the reader for hosts, recoveries read whole logs through ssh: {why}");
    }
}

/// Embeds every file `NAME.yaml` of a folder: the list goes to the file `list`, and its names begin with `prefix`.
fn list_runbooks(folder: &str, prefix: &str, list: &str) {
    let folder = std::path::absolute(folder).expect("a current folder");
    let files = std::fs::read_dir(&folder).expect("a folder of runbooks");
    let mut names: Vec<String> =
        files.filter_map(|file| Some(file.ok()?.file_name().to_str()?.strip_suffix(".yaml")?.to_owned())).collect();
    names.sort();
    let entries = names.iter().map(|name| {
        let path = folder.join(format!("{name}.yaml")).display().to_string();
        format!("    (\"{prefix}{name}\", include_str!({path:?})),\n")
    });
    let text = format!("&[\n{}]\n", entries.collect::<String>());
    let output = PathBuf::from(var("OUT_DIR").expect("cargo sets it"));
    std::fs::write(output.join(list), text).expect("a writable output folder");
}

/// One static program that needs nothing on the host. An empty file stands for one that could not be built.
fn build_reader() -> Result<(), String> {
    for path in READER {
        println!("cargo::rerun-if-changed={path}");
    }
    let folder = var("OUT_DIR").map_err(|error| error.to_string())?;
    let reader = PathBuf::from(folder).join("reader");
    std::fs::write(&reader, []).map_err(|error| error.to_string())?;
    let mut rustc = Command::new(var("RUSTC").map_err(|error| error.to_string())?);
    rustc.args(["--edition", "2024", "--cfg", "etcdops_reader", "--cap-lints", "allow"]);
    rustc.args(["-O", "-C", "panic=abort", "-C", "lto", "-C", "codegen-units=1", "-C", "strip=symbols"]);
    rustc.args(["-C", "target-feature=+crt-static", "--target"]);
    rustc.arg(var("TARGET").map_err(|error| error.to_string())?);
    if let Ok(linker) = var("RUSTC_LINKER") {
        rustc.arg(format!("-Clinker={linker}"));
    }
    rustc.arg("src/etcd_files/reader/main.rs").arg("-o").arg(&reader);
    let output = rustc.output().map_err(|error| error.to_string())?;
    if output.status.success() {
        return Ok(());
    }
    std::fs::write(&reader, []).map_err(|error| error.to_string())?;
    let said = String::from_utf8_lossy(&output.stderr);
    let first = said.lines().find(|line| line.contains("error")).unwrap_or("rustc failed");
    Err(first.to_owned())
}
