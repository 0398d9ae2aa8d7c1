//! Files that were read on a host.

use super::facts::list_titled_records;
use crate::base::frame::Frame;
use crate::host::settings::{ConfigKind, ConfigText};

/// Files with more bytes are not configuration.
const MAX_SIZE: usize = 1024 * 1024;

/// The files of a host. Those that `read_config.sh` read have their links resolved, those of `inspect_service.sh` do not.
pub struct Files(Vec<ConfigText>);

impl Files {
    pub fn parse(frame: &Frame) -> Self {
        let sources = frame.all_bytes("source").iter().filter_map(|bytes| parse_source(bytes));
        let named = [
            ("part", ConfigKind::Unit),
            ("env_file", ConfigKind::EnvFile),
            ("script", ConfigKind::Script),
            ("config", ConfigKind::EtcdFile),
        ];
        let named = named.into_iter().flat_map(|(key, kind)| {
            list_titled_records(frame, key)
                .into_iter()
                .map(move |(path, text)| ConfigText::new(&path, kind, Some(text)))
        });
        Self(sources.chain(named).collect())
    }

    /// The files of one kind.
    pub(super) fn all(&self, kind: ConfigKind) -> impl Iterator<Item = &ConfigText> {
        self.0.iter().filter(move |file| file.kind == kind)
    }

    pub fn get(&self, path: &str, kind: ConfigKind) -> ConfigText {
        let found = self.0.iter().find(|file| file.path == path);
        found.map_or_else(|| ConfigText::new(path, kind, None), |file| ConfigText { kind, ..file.clone() })
    }
}

/// Reads a record: four lines (kind, existence, path, resolved path), then the file.
fn parse_source(bytes: &[u8]) -> Option<ConfigText> {
    let mut parts = bytes.splitn(5, |byte| *byte == b'\n');
    let mut line = || parts.next().and_then(|part| std::str::from_utf8(part).ok());
    let kind = match line()? {
        "unit" => ConfigKind::Unit,
        "drop-in" => ConfigKind::DropIn,
        "env-file" => ConfigKind::EnvFile,
        "manifest" => ConfigKind::Manifest,
        _ => ConfigKind::EtcdFile,
    };
    let exists = line()? == "yes";
    let path = line()?.to_owned();
    let target = line()?.to_owned();
    let text = parts.next().filter(|text| exists && text.len() <= MAX_SIZE);
    Some(ConfigText {
        target: if target.is_empty() { path.clone() } else { target },
        path,
        kind,
        text: text.and_then(|text| String::from_utf8(text.to_vec()).ok()),
        exists,
    })
}
