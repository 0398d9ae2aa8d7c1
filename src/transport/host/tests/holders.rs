//! Inspections and changes agree on which processes use a data directory. Queries of etcdops do not count.

use std::fs;

use super::*;
use crate::base::quote::quote;
use crate::etcd_files::wal::Appendix;
use crate::op::data_dir::WalEnd;

/// A shell that keeps a file open.
#[derive(Clone, Copy, Debug)]
struct Reader {
    binary: &'static str,
    is_query: bool,
    is_holder: bool,
}

/// A change can start anything, including etcd. Outside a query, only the reader of etcdops is known by its name.
const READERS: [Reader; 3] = [
    Reader { binary: "digest", is_query: true, is_holder: false },
    Reader { binary: "etcdops-reader.a1b2c3d4", is_query: false, is_holder: false },
    Reader { binary: "digest", is_query: false, is_holder: true },
];

impl Reader {
    /// Creates `file`, and keeps it open while `work` runs.
    async fn during<T>(self, world: &World, file: &str, work: impl Future<Output = T>) -> T {
        fs::create_dir_all(Path::new(file).parent().unwrap()).unwrap();
        write(file, [1; 8]);
        let script = format!(
            "cd {}; mkfifo done; cp /bin/sh {binary}; ./{binary} -c 'exec 4<\"$0\"; : >open; read -r _ <done || :' {}",
            quote(&world.path("")),
            quote(file),
            binary = self.binary
        );
        let query = op::RunQuery { command: Command::Script(script.clone()), become_root: true };
        let (read, tag) = if self.is_query { (query.into(), None) } else { (run(&script), Some(tag("read"))) };
        let reading = world.hosts.perform("h", &read, tag.as_ref(), TIMEOUT, &NoProgress);
        let working = async {
            while !fs::exists(world.path("open")).unwrap() {
                tokio::time::sleep(Duration::from_millis(20)).await;
            }
            let result = work.await;
            write(world.path("done"), "");
            result
        };
        let (read, result) = tokio::join!(Box::pin(reading), Box::pin(tokio::time::timeout(TIMEOUT, working)));
        read.unwrap();
        result.unwrap()
    }

    /// A change is refused only for a holder, and the refusal names it.
    #[track_caller]
    fn assert_outcome(self, outcome: Result<HostResponse, CallError>) {
        match outcome {
            Ok(_) => assert!(!self.is_holder, "{self:?}"),
            Err(error) => assert!(self.is_holder && error.message.contains("(digest) has"), "{self:?}: {error}"),
        }
    }
}

/// A host whose etcd is stopped and fenced.
fn fenced() -> World {
    let world = World::new();
    fs::create_dir(world.path("state")).unwrap();
    write(world.path("state/c.fenced"), "");
    write(world.path("argv"), format!("sleep\n--data-dir={}\n", world.path("data")));
    world
}

#[tokio::test]
async fn a_query_is_not_taken_for_a_running_etcd() {
    for reader in READERS {
        let world = fenced();
        let inspect = Box::pin(world.ask(op::InspectService.into()));
        let response = reader.during(&world, &world.path("data/member/snap/db"), inspect).await;
        let Ok(HostResponse::Service(service)) = response else { panic!("{response:?}") };
        assert_eq!(
            service.storage.holders.len(),
            usize::from(reader.is_holder),
            "{reader:?}: {:?}",
            service.storage.holders
        );
    }
}

#[tokio::test]
async fn a_query_does_not_block_a_change_of_the_wal() {
    for reader in READERS {
        let world = fenced();
        let segment = world.path("data/member/wal/0.wal");
        let appendix = Appendix { first: 2, requests: vec![b"request".to_vec()], ..Appendix::default() };
        let appended = if reader.is_holder { Vec::new() } else { appendix.encode_frames(0) };
        let end = WalEnd { segment: segment.clone(), offset: 8, ..WalEnd::default() };
        let append = op::AppendWal { data_dir: world.path("data"), end, appendix };
        reader.assert_outcome(reader.during(&world, &segment, Box::pin(world.change(append.into(), "append"))).await);
        assert_eq!(fs::read(&segment).unwrap(), [vec![1; 8], appended].concat(), "{reader:?}");
    }
}

#[tokio::test]
async fn a_query_does_not_block_the_removal_of_old_data() {
    for reader in READERS {
        let world = fenced();
        fs::create_dir(world.path("state/2026-11-19-0900-a1b2")).unwrap();
        let old = world.path("data.etcdops-2026-11-19-0900-a1b2.old");
        let remove = Box::pin(world.ask(op::RemoveOldDataDirs { paths: vec![old.clone()] }.into()));
        reader.assert_outcome(reader.during(&world, &format!("{old}/member/snap/db"), remove).await);
        assert_eq!(fs::exists(&old).unwrap(), reader.is_holder, "{reader:?}");
    }
}
