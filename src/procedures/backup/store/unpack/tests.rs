use std::io::Seek;

use super::*;
use crate::op::NoProgress;

/// Unpacks a file with this content, as if the disk had this much space.
fn unpack(content: &File, max_size: u64) -> Result<Unpacked, String> {
    let (dir, add) = (tempfile::tempdir().unwrap(), Add::default());
    let unpacker = Unpacker::new(&add, dir.path().to_owned(), SPARE + max_size, Err(String::new()), &NoProgress);
    let found = unpacker.unpack(Unpacked::of(content.try_clone().unwrap(), None), DEEPEST);
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "nothing stays");
    found
}

fn pack(files: &[(&str, &[u8])]) -> File {
    let mut archive = tar::Builder::new(tempfile::tempfile().unwrap());
    for (name, content) in files {
        let mut header = tar::Header::new_gnu();
        header.set_size(content.len() as u64);
        archive.append_data(&mut header, name, *content).unwrap();
    }
    archive.into_inner().unwrap()
}

fn find(files: &[(&str, &[u8])]) -> Vec<String> {
    let file = pack(files);
    let entries = archive::list_all_files(&FileSource::new(file.try_clone().unwrap()).unwrap()).unwrap();
    list_candidates(&mut Tar { file: &file, entries }).into_iter().map(|candidate| candidate.path).collect()
}

#[test]
fn the_backups_among_the_files_of_an_archive_are_found() {
    let database = database_with_tail(1 << 16);
    let text = b"text".as_slice();
    assert_eq!(find(&[("notes.txt", text), ("2026/s.db", text)]), ["2026/s.db"]);
    assert_eq!(find(&[("__MACOSX/s", &database), ("dump", &database), ("s.db.part", &database)]), ["dump"]);
    assert_eq!(find(&[("var/member/snap/db", text), ("var/member/wal/0.wal", text)]), ["var/member"]);
    assert_eq!(find(&[("snap/db", text), ("wal/0.wal", text)]), [""]);
    assert_eq!(find(&[("snap/db", text), ("snap/1.snap", text)]), ["snap/db"]);
    assert_eq!(find(&[("b/manifest.json", text), ("b/data.tar", text)]), ["b/data.tar"]);
    assert_eq!(
        find(&[("z_2026-01-01_10-00", &database), ("a_2026-01-02_10-00", &database), ("member/wal/0.wal", text)]),
        ["member", "a_2026-01-02_10-00", "z_2026-01-01_10-00"]
    );
}

#[test]
fn an_archive_without_one_backup_says_what_it_has() {
    let refusal = |files: &[(&str, &[u8])]| unpack(&pack(files), 1 << 20).err().unwrap();
    let several = refusal(&[("a/member/snap/db", b"x"), ("b/member/snap/db", b"x")]);
    assert!(several.contains("2 backups (a/member, b/member)"), "{several}");
    assert!(refusal(&[("a", b"x"), ("b", b"x")]).contains("none of its 2 files is a snapshot"));
    assert!(refusal(&[("empty", b"")]).ends_with("it holds no file"));
}

fn gzip(content: &[u8]) -> File {
    let mut encoder = flate2::write::GzEncoder::new(tempfile::tempfile().unwrap(), flate2::Compression::fast());
    encoder.write_all(content).unwrap();
    encoder.finish().unwrap()
}

/// An empty database, filled with zeros to this size.
fn database_with_tail(size: usize) -> Vec<u8> {
    let mut writer = crate::etcd_files::bolt::Writer::new(tempfile::tempfile().unwrap()).unwrap();
    writer.end_bucket(b"key").unwrap();
    let mut bytes = std::fs::read(unnamed_file::path(&writer.finish().unwrap()).unwrap()).unwrap();
    bytes.resize(size, 0);
    bytes
}

#[test]
fn a_file_that_unpacks_to_more_than_the_free_space_is_refused() {
    let packed = gzip(&database_with_tail(8 << 20));
    let unpacked = |max_size| unpack(&packed, max_size).map(|found| found.file.metadata().unwrap().len());
    assert_eq!(unpacked(8 << 20), Ok(8 << 20));
    let refused = unpacked((8 << 20) - 1).unwrap_err();
    assert!(refused.contains("unpacks to more than 8 MiB"), "{refused}");
}

#[test]
fn truncated_and_deeply_nested_files_are_reported() {
    let content: Vec<u8> =
        (0..200_000_u32).flat_map(|number| (number.wrapping_mul(2_654_435_761)).to_le_bytes()).collect();
    let packed = gzip(&content);
    packed.set_len(packed.metadata().unwrap().len() / 2).unwrap();
    let cut = unpack(&packed, LARGEST).err().unwrap();
    assert!(cut.contains("gzip file: it is cut off"), "{cut}");
    let mut deep = b"x".to_vec();
    for _ in 0..=DEEPEST {
        let mut file = gzip(&deep);
        deep.clear();
        file.rewind().unwrap();
        file.read_to_end(&mut deep).unwrap();
    }
    let file = gzip(&deep);
    assert!(unpack(&file, LARGEST).err().unwrap().contains("more than 5 times"));
}
