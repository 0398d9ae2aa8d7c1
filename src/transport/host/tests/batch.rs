//! Queries that share a request.

use std::sync::atomic::{AtomicU64, Ordering};

use futures_util::FutureExt;
use futures_util::future::join_all;

use super::*;
use crate::transport::host::shell::{Feed, Payload};

impl World {
    fn count_requests(&self) -> u64 {
        self.hosts.host_state("h", "count").unwrap().response_count.load(Ordering::Relaxed)
    }

    /// Creates files that contain their own names, and returns their paths.
    fn create_files(&self, count: usize) -> Vec<String> {
        let paths: Vec<String> = (0..count).map(|index| self.path(&format!("file {index}"))).collect();
        for path in &paths {
            write(path, path);
        }
        paths
    }
}

#[tokio::test]
async fn simultaneous_queries_share_requests_and_get_their_own_responses() {
    for (queries, requests) in [(1, 1), (4, 1), (16, 1), (20, 2)] {
        let world = World::new();
        let paths = world.create_files(queries);

        let states = join_all(paths.iter().map(|path| world.stat(path))).await;
        let contents: Vec<String> = states.into_iter().filter_map(|state| state.content).collect();
        assert_eq!(contents, paths);
        assert_eq!(world.count_requests(), requests, "{queries} queries");
    }
}

#[tokio::test]
async fn a_failed_query_does_not_affect_the_others_of_its_request() {
    let world = World::new();
    let paths = world.create_files(1);
    // The marker is not JSON.
    std::fs::create_dir(world.path("state")).unwrap();
    write(world.path("state/c.run"), "damaged\n");
    let invalid_path = op::Stat { path: "a\0b".to_owned() };

    let (marker, invalid, state) =
        tokio::join!(world.ask(op::ReadMarker.into()), world.ask(invalid_path.into()), world.stat(&paths[0]));
    let error = marker.unwrap_err();
    assert_eq!((error.fault, error.operation.as_str()), (Fault::InvalidResponse, "read the run marker"));
    assert_eq!(invalid.unwrap_err().fault, Fault::Unsupported);
    assert_eq!(state.content.as_ref(), Some(&paths[0]));
    assert_eq!(world.count_requests(), 1);
}

#[tokio::test]
async fn a_script_that_exits_on_the_host_does_not_end_the_others_of_its_request() {
    let world = World::new();
    let paths = world.create_files(1);
    let state = world.hosts.host_state("h", "exit").unwrap();
    let queued_ms = AtomicU64::new(0);
    let call = world.hosts.new_call(&state, "exit".to_owned(), TIMEOUT, &queued_ms, &NoProgress);
    let exit = Ok(Payload { text: "exit 7\n".to_owned(), feed: Feed::Lifeline, is_repeatable: true });

    let (exited, other) = tokio::join!(biased; call.run_batched(exit), world.stat(&paths[0]));
    assert_eq!(exited.unwrap_err().message, "the host's shell exited with status 7");
    assert_eq!(other.content.as_ref(), Some(&paths[0]));
    assert_eq!(world.count_requests(), 1);
}

#[tokio::test]
async fn a_query_with_another_timeout_gets_its_own_request() {
    let world = World::new();
    let paths = world.create_files(2);
    let patient = op::Stat { path: paths[1].clone() };

    let (_, other) = tokio::join!(world.stat(&paths[0]), world.hosts.query("h", patient, TIMEOUT * 2, &NoProgress));
    assert_eq!(other.unwrap().content.as_ref(), Some(&paths[1]));
    assert_eq!(world.count_requests(), 2);
}

#[tokio::test]
async fn a_query_is_answered_although_the_sender_of_its_request_was_canceled() {
    let world = World::new();
    let paths = world.create_files(2);
    let mut sender = Box::pin(world.stat(&paths[0]));
    let mut other = Box::pin(world.stat(&paths[1]));

    // Both join the queue. The first then takes both queries and starts the request.
    assert!((&mut sender).now_or_never().is_none());
    assert!((&mut other).now_or_never().is_none());
    assert!((&mut sender).now_or_never().is_none());
    drop(sender);

    assert_eq!(other.await.content.as_ref(), Some(&paths[1]));
}

#[tokio::test]
async fn the_queries_of_a_round_share_an_inspection_although_the_bastion_is_busy() {
    let world = World::new();
    write(world.path("argv"), "sleep\n60\n");
    let late = async {
        // Other hosts' scripts are built in between, for longer than an inspection is reused.
        std::thread::sleep(super::super::inspection::AGE_OF_PARALLEL_QUERIES * 3);
        world.ask(op::InspectService.into()).await
    };

    let (first, second) = tokio::join!(biased; world.ask(op::InspectService.into()), late);
    assert_eq!(first.unwrap(), second.unwrap());
    assert_eq!(world.count_requests(), 1);
}

#[tokio::test]
async fn the_state_of_the_unit_agrees_with_an_inspection() {
    let world = World::new();
    write(world.path("argv"), "sleep\n60\n");
    let start = op::Start { enable: false, unfence: false };
    let changes: [(HostOp, bool, bool); 2] =
        [(start.into(), true, false), (op::Fence { last: false }.into(), false, true)];

    for (change, is_running, is_fenced) in changes {
        world.ask(change).await.unwrap();
        let status = world.hosts.query("h", op::InspectUnit, TIMEOUT, &NoProgress).await.unwrap();
        let service = world.hosts.query("h", op::InspectService, TIMEOUT, &NoProgress).await.unwrap();
        assert_eq!((status.is_running(), status.fenced), (is_running, is_fenced));
        assert_eq!(status, service.unit_status());
    }
}
