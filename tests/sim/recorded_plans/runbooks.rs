//! The sets of runbooks whose plans are recorded.

use std::collections::BTreeMap;
use std::fs;

use etcdops::base::yaml::SourceFile;
use etcdops::engine::runbook::Catalogue;
use etcdops::engine::runbook::parse::parse_runbook;
use etcdops::engine::runbook::types::{Runbook, Source, SourceKind};

use crate::repo::docs::top;

pub struct Runbooks {
    /// Names the set in `ETCDOPS_PLANS_DIR`.
    pub label: &'static str,
    pub by_name: BTreeMap<String, Runbook>,
}

impl Runbooks {
    /// The built-in runbooks and parts, as the next build would embed them.
    pub fn from_source_tree() -> Self {
        let mut by_name = BTreeMap::new();
        for prefix in ["", "parts/"] {
            for file in fs::read_dir(top().join("runbooks").join(prefix)).unwrap() {
                let file = file.unwrap().file_name().into_string().unwrap();
                if let Some(stem) = file.strip_suffix(".yaml") {
                    let name = format!("{prefix}{stem}");
                    by_name.insert(name.clone(), read_built_in(&name));
                }
            }
        }
        Self { label: "built-in", by_name }
    }

    /// What an operator has who copied every runbook of 0.6.0. Parts cannot be overridden, so they are the present ones.
    pub fn with_released_overrides() -> Self {
        let copies = tempfile::tempdir().unwrap();
        let archive = fs::File::open(top().join("tests/released/0.6.0/runbooks.tar.gz")).unwrap();
        tar::Archive::new(flate2::read::GzDecoder::new(archive)).unpack(copies.path()).unwrap();
        let catalogue = Catalogue::open(copies.path()).unwrap();

        let mut by_name = Self::from_source_tree().by_name;
        for entry in catalogue.entries().filter(|entry| entry.is_override) {
            let mut runbook = entry.document().unwrap().runbook.clone();
            // The temporary path must not appear in a recording.
            runbook.source.file = Some(format!("{}.yaml", entry.name));
            by_name.insert(entry.name.clone(), runbook);
        }
        Self { label: "released", by_name }
    }

    pub fn load(&self, name: &str) -> Result<Runbook, String> {
        self.by_name.get(name).cloned().ok_or_else(|| format!("runbook `{name}` not found"))
    }
}

fn read_built_in(name: &str) -> Runbook {
    let file = format!("{name}.yaml");
    let text = fs::read_to_string(top().join("runbooks").join(&file)).unwrap();
    let document = parse_runbook(SourceFile::new(&file, text)).unwrap_or_else(|errors| panic!("{file}: {errors:#?}"));
    Runbook { source: Source { kind: SourceKind::BuiltIn, file: None }, ..document.runbook }
}
