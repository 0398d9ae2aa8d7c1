use super::*;
use crate::op::NoProgress;

fn choose(names: &[&str]) -> Result<BackupInArchive, String> {
    let names: Vec<(String, u64)> = names.iter().map(|name| ((*name).to_owned(), 1)).collect();
    super::choose(&names)
}

#[test]
fn the_backup_among_the_files_of_an_archive_is_found() {
    assert_eq!(choose(&["s.db"]), Ok(BackupInArchive::File(0)));
    assert_eq!(choose(&["notes.txt", "2026/s.db"]), Ok(BackupInArchive::File(1)));
    assert_eq!(choose(&["__MACOSX/._s", "dump"]), Ok(BackupInArchive::File(1)));
    let data = ["var/lib/etcd/member/snap/db", "var/lib/etcd/member/wal/0.wal"];
    assert_eq!(choose(&data), Ok(BackupInArchive::DataDir("var/lib/etcd/member/".to_owned())));
    assert_eq!(choose(&["snap/db", "wal/0.wal"]), Ok(BackupInArchive::DataDir(String::new())));
    assert_eq!(choose(&["snap/db", "snap/1.snap"]), Ok(BackupInArchive::File(0)));
    assert_eq!(choose(&["b/manifest.json", "b/data.tar"]), Ok(BackupInArchive::File(1)));
    let several = choose(&["a.db", "b.db"]).unwrap_err();
    assert!(several.contains("2 files (a.db, b.db)"), "{several}");
    let several = choose(&["a/member/snap/db", "b/member/snap/db"]).unwrap_err();
    assert!(several.contains("2 data directories (a/, b/)"), "{several}");
    assert_eq!(choose(&[]).unwrap_err(), "it holds no file");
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
    let dir = tempfile::tempdir().unwrap();
    let packed = gzip(&database_with_tail(8 << 20));
    let unpacked = |max_size| {
        let unpacker = Unpacker::new(dir.path(), SPARE + max_size, Err(String::new()), &NoProgress);
        unpacker.unpacked(&packed).map(|found| found.unwrap().file.metadata().unwrap().len())
    };
    assert_eq!(unpacked(8 << 20), Ok(8 << 20));
    let refused = unpacked((8 << 20) - 1).unwrap_err();
    assert!(refused.contains("unpacks to more than 8 MiB"), "{refused}");
    assert_eq!(std::fs::read_dir(dir.path()).unwrap().count(), 0, "nothing stays");
}

#[test]
fn truncated_and_deeply_nested_files_are_reported() {
    let dir = tempfile::tempdir().unwrap();
    let unpacker = Unpacker::new(dir.path(), u64::MAX, Err(String::new()), &NoProgress);
    let content: Vec<u8> =
        (0..200_000_u32).flat_map(|number| (number.wrapping_mul(2_654_435_761)).to_le_bytes()).collect();
    let packed = gzip(&content);
    packed.set_len(packed.metadata().unwrap().len() / 2).unwrap();
    let cut = unpacker.unpacked(&packed).err().unwrap();
    assert!(cut.contains("gzip file: it is cut off"), "{cut}");
    let mut deep = b"x".to_vec();
    for _ in 0..=DEEPEST {
        let mut file = gzip(&deep);
        deep.clear();
        file.seek(SeekFrom::Start(0)).unwrap();
        file.read_to_end(&mut deep).unwrap();
    }
    let file = gzip(&deep);
    assert!(unpacker.unpacked(&file).err().unwrap().contains("more than 5 times"));
}
