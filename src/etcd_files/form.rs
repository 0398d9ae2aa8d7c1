//! Detects the form of a backup that another tool has made.

use super::archive::{self, ArchiveFile};
use super::bolt::Database;
use super::content::{self, PLACEHOLDER_MEMBER};
use super::damage::Damage;
use super::data_dir::{self, DATABASE, V2_DIR};
use super::file::infer_form_from_size;
use super::manifest::Form;
use super::packing::UnsupportedFormat;
use super::source::{FileSource, ReadAt, SourcePart};
use super::wal::Unapplied;
use crate::cluster::member::Member;

/// The file has no supported form. This does not mean that it is damaged.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct UnknownForm(pub String);

/// The form of an unpacked file, in which a directory is a tar archive.
///
/// A damaged file gets the form that it resembles, so that its inspection reports the damage.
pub fn detect_form(source: &FileSource) -> Result<Form, UnknownForm> {
    let unknown = |reason: &str| Err(UnknownForm(reason.to_owned()));

    if archive::is_archive(source) {
        return archive::list_contiguous_files(source)
            .map_or(Ok(Form::DataDir), |entries| detect_archive_form(source, &entries));
    }
    if let Some(kind) = UnsupportedFormat::of(source) {
        return unknown(&format!("it is {}, which etcdops does not read", kind.what));
    }
    if source.size() > 0 && !Database::has_valid_meta(source) {
        return unknown("its format is not recognized as a snapshot, a database or a supported archive");
    }

    match list_buckets(source).as_deref() {
        Ok([only]) if only == "meta" => {
            unknown("it is the empty database of `etcdctl backup`. Name the directory that contains it instead")
        }
        Ok(names) if !names.iter().any(|name| content::REQUIRED_BUCKETS.contains(&name.as_str())) => {
            unknown("it is a bbolt database, but not of etcd")
        }
        _ => Ok(infer_form_from_size(source.size()).unwrap_or(Form::Database)),
    }
}

fn detect_archive_form(source: &FileSource, entries: &[ArchiveFile]) -> Result<Form, UnknownForm> {
    if entries.iter().any(|entry| entry.path.starts_with(V2_DIR)) {
        return Ok(Form::V2Backup);
    }

    match entries.iter().find(|entry| entry.path == DATABASE) {
        Some(entry) if has_stripped_membership(&SourcePart::of(source, entry.offset, entry.size)) == Ok(true) => {
            Ok(Form::V2Backup)
        }
        None if has_generated_ids(source, entries) => Err(UnknownForm(
            "it has no database, like the output of `etcdctl backup` before etcd 3.3. Newer versions cannot start from \
             it if it has a raft snapshot. To import it anyway, use `etcdops backups add --v2-backup`"
                .to_owned(),
        )),
        _ => Ok(Form::DataDir),
    }
}

fn list_buckets<S: ReadAt + ?Sized>(source: &S) -> Result<Vec<String>, Damage> {
    let database = Database::open(source)?;
    let buckets = database.read_buckets(&mut database.new_visited_set())?;
    Ok(buckets.iter().map(|bucket| String::from_utf8_lossy(&bucket.name).into_owned()).collect())
}

/// Whether `etcdctl backup` has written this database. Up to 3.4 it omits the bucket of the members, which etcd creates
/// at every start. In 3.5 it replaces the members with a placeholder.
fn has_stripped_membership<S: ReadAt + ?Sized>(source: &S) -> Result<bool, Damage> {
    let database = Database::open(source)?;
    let mut visited = database.new_visited_set();
    let buckets = database.read_buckets(&mut visited)?;
    let Some(members) = buckets.iter().find(|bucket| bucket.name == b"members") else {
        return Ok(buckets.iter().any(|bucket| bucket.name == b"meta"));
    };

    let mut names = Vec::new();
    database.walk_bucket(members, &mut visited, |_, _, value| {
        names.push(Member::from_json(value).map_or_default(|member| member.name));
        Ok(())
    })?;
    Ok(names == [PLACEHOLDER_MEMBER])
}

/// Whether the WAL has no v3 requests, and the two consecutive IDs that `etcdctl backup` generates up to 3.4.
fn has_generated_ids(source: &FileSource, entries: &[ArchiveFile]) -> bool {
    let Ok(found) = data_dir::read_archived_data_dir(source, entries, "") else { return false };
    let is_consecutive =
        found.member.zip(found.cluster).is_some_and(|(member, cluster)| cluster.0.wrapping_sub(member.0) == 1);
    is_consecutive && found.unapplied == Unapplied::default()
}
