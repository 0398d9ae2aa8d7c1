//! Restores a data directory from a snapshot, with or without etcd's own tool. The directory is renamed into place once
//! it is complete.

use super::script::{EntryPoint, Fragment, Script};
use super::{ManualContext, Op};
use crate::base::frame::encode_base64;
use crate::base::hash::sha256_hex;
use crate::base::quote::join;
use crate::cluster::host::Host;

#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    /// `etcdutl` or `etcdctl`; `tar` if the file is an archive of a data directory, which is unpacked. Unused with `build`.
    pub tool: String,
    /// The snapshot on the host.
    pub file: String,
    /// The digest of the whole file, 64 hex digits. It is checked if the file lacks etcd's own digest.
    pub sha256: String,
    /// The new directory, next to the old one on the same file system; or the archive.
    pub into: String,
    /// The WAL directory, if separate.
    pub wal_into: Option<String>,
    /// The old data directory and the unit's user, which determine owner and mode.
    pub data_dir: String,
    pub user: Option<String>,
    pub name: String,
    /// `name=peer-url,…`, the same on every host.
    pub initial_cluster: String,
    /// Comma-separated, as in `initial_cluster`.
    pub peer_urls: String,
    pub token: String,
    /// Raise the revision by this number.
    pub bump: u64,
    /// Pack the result into an archive, for a host that lacks the tool. Only an action in `src/retired` sets it.
    pub pack: bool,
    /// The directory within the archive that holds the data.
    pub archive_subdir: Option<String>,
    /// etcdops builds the data directory, and no tool runs.
    pub build: Option<Box<Build>>,
}

/// The inputs for building a data directory without etcd's tools.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Build {
    /// The backup of which the file on the host is a copy.
    pub backup: String,
    /// The result of `etcd_files::restore::build`. The backup store adds it right before the call.
    pub archive: Vec<u8>,
}

impl Restore {
    /// The path of the stamp file that marks a restore as complete. It is under the host's state root, where only root
    /// can write.
    pub fn stamp_path(root: &str, into: &str) -> String {
        format!("{root}/restored/{}", &sha256_hex(into.as_bytes())[..32])
    }

    /// The path of version 1's stamp file, next to `into`. It is not trusted, because etcd's account could have written
    /// it.
    pub fn legacy_stamp_path(into: &str) -> String {
        format!("{into}.restored")
    }

    /// The path to which a directory is moved if it has only a legacy stamp.
    pub fn unverified_path(into: &str) -> String {
        format!("{into}.unproved")
    }

    /// The content of the stamp file, which lists every input that determines the result.
    pub fn stamp(&self) -> String {
        format!("{} {} {} {} {}", self.sha256, self.token, self.name, self.initial_cluster, self.bump)
    }
}

impl Op for Restore {
    fn description(&self) -> String {
        format!("restore {} into {}", self.file, self.into)
    }

    fn script(&self, host: &Host) -> Result<Script, String> {
        let inside = self.archive_subdir.clone().unwrap_or_default();
        Ok(Script::new(EntryPoint::Restore)
            .with("tool", &self.tool)
            .with("file", &self.file)
            .with("sha256", &self.sha256)
            .with("into", &self.into)
            .with_optional("wal_into", self.wal_into.as_ref())
            .with("proof", Restore::stamp_path(&host.state_root(), &self.into))
            .with("stamp", self.stamp())
            .with("data_dir", &self.data_dir)
            .with_optional("user", self.user.as_ref())
            .with("name", &self.name)
            .with("initial_cluster", &self.initial_cluster)
            .with("peer_urls", &self.peer_urls)
            .with("token", &self.token)
            .with("bump", self.bump)
            .flag("pack", self.pack)
            .flag("build", self.build.is_some())
            .with("inside", inside))
    }

    fn stdin(&self) -> Result<Option<String>, String> {
        Ok(self.build.as_ref().map(|build| encode_base64(&build.archive)))
    }

    fn manual_commands(&self, _prompt: &ManualContext<'_>) -> Option<Vec<String>> {
        Some(restore_commands(self))
    }
}

/// The body of the function in `extract.sh`, for `--manual`.
fn extract_on_one_line() -> String {
    let statements: Vec<&str> =
        Fragment::Extract.text().lines().filter(|line| line.starts_with(' ')).map(str::trim).collect();
    statements.join("; ").replace("; do; ", "; do ").replace("|| return", "|| exit")
}

fn restore_commands(restore: &Restore) -> Vec<String> {
    let owner = restore.user.as_deref().unwrap_or("root");
    let chown_commands = std::iter::once(&restore.into)
        .chain(&restore.wal_into)
        .map(|path| join(["chown", "-R", &format!("{owner}:"), path]));

    if let Some(inside) = &restore.archive_subdir {
        let mut lines = vec![
            join(["mkdir", "-m", "700", &restore.into]),
            join(["sh", "-c", &extract_on_one_line(), "sh", &restore.file, inside, &restore.into]),
        ];
        let log = format!("{}/member/wal", restore.into);
        lines.extend(restore.wal_into.iter().map(|path| join(["mv", "-T", &log, path])));
        lines.extend(chown_commands);
        return lines;
    }

    let output_dir = if restore.pack { format!("{}.part", restore.into) } else { restore.into.clone() };
    let mut argv = vec![
        restore.tool.clone(),
        "snapshot".to_owned(),
        "restore".to_owned(),
        restore.file.clone(),
        format!("--data-dir={output_dir}"),
        format!("--name={}", restore.name),
        format!("--initial-cluster={}", restore.initial_cluster),
        format!("--initial-cluster-token={}", restore.token),
        format!("--initial-advertise-peer-urls={}", restore.peer_urls),
    ];
    argv.extend(restore.wal_into.iter().map(|path| format!("--wal-dir={path}")));
    if restore.bump > 0 {
        argv.extend([format!("--bump-revision={}", restore.bump), "--mark-compacted".to_owned()]);
    }

    // Never skip the hash check for a snapshot. It is the only integrity check in a manual restore.
    let restored = format!("{}  # for a bare database, add --skip-hash-check", join(argv));
    if restore.pack {
        let packed = join(["tar", "-C", &output_dir, "-cf", &restore.into, "./member"]);
        return vec![restored, packed, join(["rm", "-r", &output_dir])];
    }
    std::iter::once(restored).chain(chown_commands).collect()
}
