//! Converts between saved files and tar archives in the POSIX format.

use std::collections::BTreeSet;
use std::io::{self, Read};

use tar::{Archive, Builder, EntryType, Header};

use super::{Account, SavedFile};
use crate::base::printable::escape_line;
use crate::base::secret::Secret;

/// The attributes that are kept. Others, such as `security.capability`, would let a backup grant privileges.
const ATTRIBUTES: [&str; 4] =
    ["SCHILY.acl.", "RHT.security.selinux", "SCHILY.xattr.user.", "SCHILY.xattr.security.selinux"];

/// The records of a PAX header, which apply to the next entry.
type Records = Vec<(String, Vec<u8>)>;

pub(super) fn read(tar: &[u8]) -> Result<Vec<SavedFile>, String> {
    read_entries(tar).map_err(|error| format!("invalid archive: {error}"))
}

fn read_entries(tar: &[u8]) -> io::Result<Vec<SavedFile>> {
    let mut files = Vec::new();
    let mut paths = BTreeSet::new();
    let mut records = Records::new();

    // The crate's own reader of PAX headers splits them at line breaks, which every ACL has.
    for entry in Archive::new(tar).entries()?.raw(true) {
        let mut entry = entry?;
        let mut content = Vec::new();
        entry.read_to_end(&mut content)?;
        if content.len() as u64 != entry.size() {
            return Err(io::Error::other("it is truncated"));
        }

        if entry.header().entry_type() == EntryType::XHeader {
            records = parse_records(&content).ok_or_else(|| io::Error::other("a PAX header is malformed"))?;
            continue;
        }

        let file = read_file(entry.header(), std::mem::take(&mut records), content)?;
        // A host lists a file twice if two of the requested paths cover it.
        if paths.insert(file.path.clone()) {
            files.push(file);
        }
    }
    Ok(files)
}

/// Each record is `LENGTH KEY=VALUE\n`, where the length is that of the whole record.
fn parse_records(mut header: &[u8]) -> Option<Records> {
    let mut records = Records::new();
    while !header.is_empty() {
        let space = memchr::memchr(b' ', header)?;
        let length: usize = str::from_utf8(&header[..space]).ok()?.parse().ok()?;
        let (record, rest) = header.split_at_checked(length)?;

        let pair = record.get(space + 1..)?.strip_suffix(b"\n")?;
        let equals = memchr::memchr(b'=', pair)?;
        records.push((String::from_utf8_lossy(&pair[..equals]).into_owned(), pair[equals + 1..].to_vec()));
        header = rest;
    }
    Some(records)
}

fn read_file(header: &Header, mut records: Records, content: Vec<u8>) -> io::Result<SavedFile> {
    let read_text = |key: &str, in_header: &[u8]| {
        let record = records.iter().find(|(name, _)| name == key);
        String::from_utf8_lossy(record.map_or(in_header, |(_, value)| value)).into_owned()
    };
    let read_account = |name_key: &str, name: Option<&[u8]>, id_key: &str, id: io::Result<u64>| Account {
        id: read_text(id_key, b"").parse().or(id).unwrap_or_default(),
        name: read_text(name_key, name.unwrap_or_default()),
    };

    let path = read_text("path", &header.path_bytes()).trim_end_matches('/').to_owned();
    if path.split('/').any(|part| matches!(part, "" | "." | "..")) || path.contains(char::is_control) {
        return Err(io::Error::other(format!("`{}` is not a plain relative path", escape_line(&path))));
    }
    let content = match header.entry_type() {
        EntryType::Regular => Some(Secret::new(content)),
        EntryType::Directory => None,
        _ => return Err(io::Error::other(format!("{path} is neither a file nor a directory"))),
    };

    let user = read_account("uname", header.username_bytes(), "uid", header.uid());
    let group = read_account("gname", header.groupname_bytes(), "gid", header.gid());
    records.retain(|(key, _)| ATTRIBUTES.iter().any(|start| key.starts_with(start)));
    Ok(SavedFile {
        path,
        content,
        mode: header.mode()? & 0o777,
        user,
        group,
        modified: header.mtime().unwrap_or_default(),
        attributes: records,
    })
}

pub(super) fn write(files: &[SavedFile]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    let written = files.iter().try_for_each(|file| append_file(&mut builder, file));
    written.and_then(|()| builder.into_inner()).expect("an archive in memory can be written")
}

/// The path and the names are PAX records, because the fields of a header are short.
fn append_file(builder: &mut Builder<Vec<u8>>, file: &SavedFile) -> io::Result<()> {
    let names = [("path", &file.path), ("uname", &file.user.name), ("gname", &file.group.name)];
    let names = names.into_iter().filter(|(_, name)| !name.is_empty()).map(|(key, name)| (key, name.as_bytes()));
    let attributes = file.attributes.iter().map(|(key, value)| (key.as_str(), value.as_slice()));
    builder.append_pax_extensions(names.chain(attributes))?;

    let content = file.content.as_ref().map(Secret::expose);
    let mut header = Header::new_ustar();
    header.set_path("file")?;
    header.set_entry_type(if content.is_some() { EntryType::Regular } else { EntryType::Directory });
    header.set_size(content.map_or(0, |content| content.len() as u64));
    header.set_mode(file.mode);
    header.set_uid(file.user.id);
    header.set_gid(file.group.id);
    header.set_mtime(file.modified);
    header.set_cksum();
    builder.append(&header, content.map_or(&[][..], Vec::as_slice))
}
