//! The runbooks whose plans are recorded.

use std::collections::BTreeMap;
use std::fs;

use etcdops::base::yaml::SourceFile;
use etcdops::engine::runbook::parse::parse_runbook;
use etcdops::engine::runbook::types::{Runbook, Source, SourceKind};

use crate::repo::docs::top;

pub struct Runbooks {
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
        Self { by_name }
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
