//! Builds the data directory of a restored member without etcd's tools, for etcd 3.3 to 3.7.
//!
//! The result is a small archive: the WAL, the raft snapshot, and a patch that turns a copy of the backup's file into the member's database.
//! The backup is only read, and nothing is written on this machine.

mod database;
mod members;
mod replay;

use std::io;

pub use self::replay::{WalReplay, write_empty_database};
use super::source::ReadAt;
use super::wal::Bootstrap;

/// One member of the restored cluster.
pub struct RestoreSpec<'a> {
    /// The names and peer URLs of all members.
    pub members: &'a [(String, Vec<String>)],
    pub name: &'a str,
    /// The cluster token, which makes the IDs unique.
    pub token: &'a str,
    /// Raise the revision by this amount, and mark the older revisions as compacted.
    pub bump: u64,
}

/// Builds a tar archive of the `member` directory.
///
/// Instead of `snap/db` it contains a patch, which is the same for all members: `db.pages`, `db.meta` and `db.at`.
/// `db.at` holds the page size and the page numbers at which to write the other two files.
pub fn build_data_dir_archive<S: ReadAt + ?Sized>(backup: &S, spec: &RestoreSpec<'_>) -> Result<Vec<u8>, String> {
    let members = members::derive_members(spec.members, spec.token)?;
    let own = members.iter().find(|member| member.name == spec.name);
    let own = own.ok_or_else(|| format!("the new cluster has no member named {}", spec.name))?;
    let patch = database::build_restore_patch(backup, &members, spec.bump).map_err(|damage| damage.to_string())?;
    let voters: Vec<(u64, String)> = members.iter().map(|member| (member.id, member.to_json())).collect();
    let raft = Bootstrap { cluster: members::derive_cluster_id(&members), member: own.id, voters: &voters };
    let files = [
        (format!("wal/{}", Bootstrap::SEGMENT_NAME), raft.encode_segment()),
        (format!("snap/{}", raft.snapshot_name()), raft.encode_snapshot(members::encode_v2_store(&members).as_bytes())),
        (
            "snap/db.at".to_owned(),
            format!("{} {} {}\n", patch.page_size, patch.first_page, patch.meta_page).into_bytes(),
        ),
        ("snap/db.pages".to_owned(), patch.pages),
        ("snap/db.meta".to_owned(), patch.meta),
    ];
    build_tar(&files).map_err(|error| error.to_string())
}

/// The ID of a cluster that is restored with these members and this token, by etcdops or by etcd's own tools.
pub fn predict_cluster_id(members: &[(String, Vec<String>)], token: &str) -> Result<u64, String> {
    Ok(members::derive_cluster_id(&members::derive_members(members, token)?))
}

fn build_tar(files: &[(String, Vec<u8>)]) -> io::Result<Vec<u8>> {
    let mut archive = tar::Builder::new(Vec::new());
    for (name, content) in files {
        let mut header = new_file_header();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, format!("member/{name}"), content.as_slice())?;
    }
    archive.into_inner()
}

fn new_file_header() -> tar::Header {
    let mut header = tar::Header::new_gnu();
    header.set_entry_type(tar::EntryType::Regular);
    header.set_mode(0o600);
    header.set_uid(0);
    header.set_gid(0);
    header
}
