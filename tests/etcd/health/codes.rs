//! Problem codes and the commands of hints.

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};

use serde_json::{Value, json};

use crate::support::cli::Cli;
use crate::support::etcd::Port;

#[test]
fn json_has_the_code_and_commands_with_the_cluster_flags() {
    let (cli, closed) = (Cli::new(), Port::take());
    let cluster = format!("{{endpoints: ['http://127.0.0.1:{}']}}", closed.number);
    cli.write("my clusters.yaml", &format!("clusters:\n  a: {cluster}\n"));
    let flags = ["--config", "my clusters.yaml", "--cluster", "a"];
    let output = cli.run([&flags[..], &["health", "-o", "json"]].concat()).code(12).stdout;
    let document: Value = serde_json::from_str(&output).unwrap();
    let problem = &document["problems"][0];
    assert_eq!(problem["code"], "cluster-unreachable", "{output}");
    let argv = json!([&["etcdops"][..], &flags, &["config", "check"]].concat());
    assert!(problem["commands"].as_array().unwrap().iter().any(|command| command["argv"] == argv), "{output}");
    let hint = problem["hint"].as_str().unwrap();
    assert!(hint.contains("etcdops --config 'my clusters.yaml' --cluster a config check"), "{output}");
}

fn source_files(directory: &Path) -> Vec<PathBuf> {
    let paths = std::fs::read_dir(directory).unwrap().map(|entry| entry.unwrap().path());
    paths.flat_map(|path| if path.is_dir() { source_files(&path) } else { vec![path] }).collect()
}

#[test]
fn every_command_of_a_hint_exists() {
    let mut names = BTreeSet::new();
    for file in source_files(&Path::new(env!("CARGO_MANIFEST_DIR")).join("src")) {
        let source = String::from_utf8_lossy(&std::fs::read(file).unwrap()).into_owned();
        names.extend(source.split("etcdops(\"").skip(1).filter_map(|rest| rest.split('"').next()).map(str::to_owned));
    }
    assert!(names.contains("certs renew"), "{names:?}");
    let cli = Cli::new();
    for name in names {
        let help = cli.run(name.split(' ').chain(["--help"]).collect::<Vec<_>>()).code(0).stdout;
        assert!(help.contains(&format!("etcdops {name}")), "{name}: {help}");
    }
}
