use super::*;

const PEM: &str = "-----BEGIN PRIVATE KEY-----\nAAAA\n-----END PRIVATE KEY-----\n";

fn file(path: &str, content: &str) -> SavedFile {
    SavedFile {
        path: path.to_owned(),
        content: Some(Secret::new(content.into())),
        mode: 0o640,
        user: Account { id: 998, name: "etcd".to_owned() },
        group: Account { id: 3_000_000, name: String::new() },
        modified: 1_800_000_000,
        attributes: vec![("SCHILY.acl.access".to_owned(), b"user::rw-\nuser:ops:r--\n".to_vec())],
    }
}

fn on_host(files: Vec<SavedFile>) -> HostFiles {
    let mut all = HostFiles::default();
    all.add_host("a", HostFiles { files });
    all
}

fn read_back(files: Vec<SavedFile>) -> Result<HostFiles, String> {
    HostFiles::parse(HostFiles { files }.to_tar().expose())
}

#[test]
fn an_archive_keeps_long_paths_owners_and_acls() {
    let directory = SavedFile { content: None, ..file("etc", "") };
    let files = vec![directory, file(&format!("etc/{}/ü.key", "d".repeat(250)), PEM)];
    assert_eq!(read_back(files.clone()).unwrap().files, files);
}

#[test]
fn a_path_that_could_leave_its_destination_is_refused() {
    for path in ["../x", "a/../../x", "/etc/passwd", "a//b", "./a", "a\nb"] {
        let error = read_back(vec![file(path, "x")]).unwrap_err();
        assert!(error.contains("is not a plain relative path"), "{path}: {error}");
    }
}

#[test]
fn links_and_truncated_archives_are_refused() {
    for kind in [tar::EntryType::Symlink, tar::EntryType::Link] {
        let mut builder = tar::Builder::new(Vec::new());
        let mut header = tar::Header::new_ustar();
        header.set_entry_type(kind);
        header.set_size(0);
        builder.append_link(&mut header, "hosts", "/").unwrap();
        let error = HostFiles::parse(&builder.into_inner().unwrap()).unwrap_err();
        assert!(error.contains("neither a file nor a directory"), "{error}");
    }

    let tar = on_host(vec![file("x", &"x".repeat(5000))]).to_tar();
    assert!(HostFiles::parse(&tar.expose()[..4000]).is_err());
}

#[test]
fn privileges_are_not_kept() {
    let capability = vec![("SCHILY.xattr.security.capability".to_owned(), vec![1])];
    let read = read_back(vec![SavedFile { mode: 0o4755, attributes: capability, ..file("x", "x") }]).unwrap();
    assert_eq!((read.files[0].mode, read.files[0].attributes.len()), (0o755, 0));
}

#[test]
fn only_pem_blocks_under_their_usual_names_reach_a_host() {
    let job = "* * * * * root reboot\n";
    let in_block = format!("-----BEGIN X-----\n{job}-----END X-----\n");
    let files = on_host(vec![
        SavedFile { mode: 0o777, ..file("etc/cron.d/a.key", &format!("{job}{PEM}{in_block}{job}")) },
        file("etc/cron.d/b.key", job),
        file("etc/profile.d/c.sh", PEM),
    ]);
    let listed: Vec<String> = files.list(&[]).files.into_iter().map(|file| file.path).collect();
    assert_eq!(listed, ["/etc/cron.d/a.key"]);
    assert_eq!(files.pack_for_host("hosts/a/etc/profile.d/c.sh", "new"), None);

    let (_, tar) = files.pack_for_host("hosts/a/etc/cron.d/a.key", "new").unwrap();
    let expected = SavedFile { mode: 0o666, user: Account { id: 0, name: "etcd".to_owned() }, ..file("new", PEM) };
    assert_eq!(HostFiles::parse(tar.expose()).unwrap().files, [expected]);
}

#[test]
fn the_key_of_a_ca_is_found_by_its_content() {
    let [own, other] = ["own", "other"].map(|name| {
        crate::cluster::certificate::generate_ca(name, jiff::Timestamp::from_second(1_800_000_000).unwrap()).unwrap()
    });
    let files = on_host(vec![file("pki/ca.key", &other.key), file("pki/issuer.pem", &own.key)]);

    let keys = files.list(&crate::cluster::certificate::decode_pem(&own.certificate)).ca_keys;
    let [key] = keys.as_slice() else { panic!("{keys:?}") };
    assert_eq!(SavedCaKey::parse_location(&key.locate_in("b")), Some(("b", "hosts/a/pki/issuer.pem")));
    assert_eq!(SavedCaKey::parse_location("backup:/etc/ca.key"), None, "a host that is called `backup`");
}
