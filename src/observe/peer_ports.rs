//! Coordinates peer port tests, in which one host listens while the others connect. A host under load may start late,
//! so tests are retried.
//!
//! An open-ended listener is restarted until all clients have finished, and a refused client retries while the listener
//! is late. A listener that expects a fixed number of connections needs all of them again after a restart, so the whole
//! test is repeated if either side is late.

use std::cell::Cell;
use std::future::Future;

use futures_util::future::{Either, select};
use jiff::{SignedDuration, Timestamp};

use crate::base::join::join_all;
use crate::op::host::{HostOp, HostResponse, PeerState, PeerVerification};
use crate::op::{self, Observation, Query};

/// The maximum number of 5 s listening rounds in one test.
const MAX_LISTEN_ROUNDS: u32 = 12;
/// The maximum number of 11 s attempts to reach a late listener.
const MAX_ATTEMPTS: u32 = 4;
/// A counting listener waits 14 s, and a client tries for 11 s. If they finish further apart than this, they may have
/// missed each other.
const MAX_FINISH_GAP: SignedDuration = SignedDuration::from_secs(7);

#[derive(Clone, Copy, PartialEq, Eq)]
enum ListenerState {
    /// The listener is still active, and has completed this many rounds.
    Rounds(u32),
    Ended,
}

struct FinishedQuery<'a> {
    query: &'a Query,
    response: Observation,
    finished_at: Timestamp,
}

/// Runs `execute` on all queries in parallel, and retries peer port tests whose two sides may have missed each other.
///
/// Once all clients have connected, the result of an open-ended listener is inferred instead of awaited.
pub(super) async fn execute_with_retries<'a, F>(
    queries: &'a [Query],
    now: impl Fn() -> Timestamp,
    execute: impl Fn(&'a Query) -> F,
) -> Vec<Observation>
where
    F: Future<Output = Observation>,
{
    let (listeners, others): (Vec<&Query>, Vec<&Query>) =
        queries.iter().partition(|query| is_open_ended_listener(query));
    let clients_done = Cell::new(false);
    let states: Vec<(&Query, Cell<ListenerState>)> =
        listeners.iter().map(|query| (*query, Cell::new(ListenerState::Rounds(0)))).collect();

    let listen = async |query: &'a Query, state: &Cell<ListenerState>| {
        let mut response = execute(query).await;
        for round in 1..MAX_LISTEN_ROUNDS {
            if clients_done.get() || !has_listened(&response) {
                break;
            }
            state.set(ListenerState::Rounds(round));
            response = execute(query).await;
        }
        state.set(ListenerState::Ended);
        response
    };

    let connect = async |query: &'a Query| {
        let listener = states.iter().find(|(listener, _)| connects_to(query, listener));
        let state = || listener.map_or(ListenerState::Ended, |(_, state)| state.get());
        let mut attempts = 1;
        loop {
            let before = state();
            let response = execute(query).await;
            let is_late = before != ListenerState::Ended && before == state();
            if !is_late || !was_refused(&response) || attempts == MAX_ATTEMPTS {
                return response;
            }
            attempts += 1;
        }
    };

    let listening = Box::pin(join_all(states.iter().map(|(query, state)| listen(query, state))));
    let connecting = Box::pin(async {
        let timed =
            async |query: &'a Query| FinishedQuery { query, response: connect(query).await, finished_at: now() };
        let mut attempts = 1;
        loop {
            let ended = join_all(others.iter().map(|query| timed(query))).await;
            if attempts == MAX_ATTEMPTS || !may_have_missed_listener(&ended) {
                clients_done.set(true);
                return ended.into_iter().map(|ended| ended.response).collect::<Vec<_>>();
            }
            attempts += 1;
        }
    });

    let (listener_results, responses) = match select(listening, connecting).await {
        Either::Left((listener_results, responses)) => (listener_results, responses.await),
        Either::Right((responses, listener_results)) => match infer_listener_response(&others, &responses) {
            Some(response) => (vec![response; listeners.len()], responses),
            None => (listener_results.await, responses),
        },
    };

    let mut listener_results = listener_results.into_iter();
    let mut responses = responses.into_iter();
    queries
        .iter()
        .filter_map(|query| if is_open_ended_listener(query) { listener_results.next() } else { responses.next() })
        .collect()
}

/// The listeners in `earlier` that must be restarted for `queries`. They become open-ended, because the earlier clients
/// will not connect again.
pub fn listeners_to_restart(queries: &[Query], earlier: &[Query]) -> Vec<Query> {
    let mut again: Vec<Query> = Vec::new();
    for query in queries {
        if queries.iter().chain(&again).any(|listener| connects_to(query, listener)) {
            continue;
        }
        if let Some(Query::Host { host, op: HostOp::PeerListen(listen) }) =
            earlier.iter().rfind(|listener| connects_to(query, listener))
        {
            let op = op::PeerListen { connections: None, ..listen.clone() }.into();
            again.push(Query::Host { host: host.clone(), op });
        }
    }
    again
}

fn is_open_ended_listener(query: &Query) -> bool {
    let Query::Host { op, .. } = query else { return false };
    matches!(op, HostOp::PeerListen(op::PeerListen { connections: None, .. }))
}

fn connects_to(query: &Query, listener: &Query) -> bool {
    match (query, listener) {
        (Query::Host { op: HostOp::PeerReach(reach), .. }, Query::Host { op: HostOp::PeerListen(listen), .. }) => {
            reach.retry_refused && (&reach.address, reach.port) == (&listen.address, listen.port)
        }
        _ => false,
    }
}

/// Whether a client was refused, and its listener may not have been running at that time.
fn may_have_missed_listener(all: &[FinishedQuery<'_>]) -> bool {
    all.iter().filter(|host| was_refused(&host.response)).any(|host| {
        let mut listeners = all.iter().filter(|other| connects_to(host.query, other.query));
        listeners.any(|listener| {
            has_listened(&listener.response)
                && listener.finished_at.duration_since(host.finished_at).abs() > MAX_FINISH_GAP
        })
    })
}

fn was_refused(response: &Observation) -> bool {
    response.read().is_ok_and(PeerState::is_refused)
}

/// Whether the test listener bound the port and ran until its timeout.
fn has_listened(response: &Observation) -> bool {
    matches!(
        response.read(),
        Ok(PeerState { verification: PeerVerification::Tcp | PeerVerification::Tls, error: None, .. })
    )
}

/// Infers the listener's response from the clients' responses. Returns `None` unless all of them connected.
fn infer_listener_response(queries: &[&Query], observations: &[Observation]) -> Option<Observation> {
    let mut verification = None;
    for (query, response) in queries.iter().zip(observations) {
        let Query::Host { op, .. } = query else { continue };
        if !matches!(op, HostOp::PeerReach(op::PeerReach { retry_refused: true, .. })) {
            continue;
        }
        let Observation::Host(HostResponse::Peer(PeerState { verification: found, fault: None, error: None })) =
            response
        else {
            return None;
        };
        if verification != Some(PeerVerification::Tls) {
            verification = Some(*found);
        }
    }
    let verification = verification?;
    Some(Observation::Host(HostResponse::Peer(PeerState { verification, ..PeerState::default() })))
}

#[cfg(test)]
mod tests {
    use futures_util::FutureExt;

    use super::*;
    use crate::host::service::LinkFault;

    fn on(host: &str, op: HostOp) -> Query {
        Query::Host { host: host.to_owned(), op }
    }

    fn listen() -> Query {
        let op = op::PeerListen { address: "new".to_owned(), port: 2380, connections: None, tls: true };
        on("new", op.into())
    }

    fn reach(host: &str) -> Query {
        let op = op::PeerReach { address: "new".to_owned(), port: 2380, tls: true, retry_refused: true };
        on(host, op.into())
    }

    fn peer(verification: PeerVerification, fault: Option<&str>) -> Observation {
        Observation::Host(HostResponse::Peer(PeerState {
            verification,
            error: fault.map(str::to_owned),
            ..PeerState::default()
        }))
    }

    /// Host `b` responds with the error `b`. The listener responds once the `listener` future completes.
    async fn fake_response(query: &Query, b: Option<&str>, listener: impl Future<Output = ()>) -> Observation {
        match query {
            query if is_open_ended_listener(query) => {
                listener.await;
                peer(PeerVerification::Tcp, Some("its own words"))
            }
            Query::Host { host, .. } if host == "b" => peer(PeerVerification::Tls, b),
            _ => peer(PeerVerification::Tcp, None),
        }
    }

    #[test]
    fn a_listener_ends_with_the_last_connection() {
        let queries = [reach("a"), listen(), reach("b")];
        let all = execute_with_retries(&queries, Timestamp::default, |query| {
            fake_response(query, None, std::future::pending())
        });
        let expected =
            [peer(PeerVerification::Tcp, None), peer(PeerVerification::Tls, None), peer(PeerVerification::Tls, None)];
        assert_eq!(all.now_or_never().expect("the listener still waits"), expected);
    }

    #[tokio::test]
    async fn a_listener_is_waited_for_if_a_host_did_not_connect_or_there_is_none() {
        let queries = [listen(), reach("b")];
        let reason = Some("timed out");
        let observations = execute_with_retries(&queries, Timestamp::default, |query| {
            fake_response(query, reason, tokio::task::yield_now())
        })
        .await;
        assert_eq!(
            observations,
            [peer(PeerVerification::Tcp, Some("its own words")), peer(PeerVerification::Tls, reason)]
        );
        let observations = execute_with_retries(&queries[..1], Timestamp::default, |query| {
            fake_response(query, None, tokio::task::yield_now())
        })
        .await;
        assert_eq!(observations, [peer(PeerVerification::Tcp, Some("its own words"))]);
    }

    #[tokio::test]
    async fn a_host_that_begins_late_still_finds_a_listener() {
        let queries = [listen(), reach("a")];
        let pass = async |seconds: u32| {
            for _ in 0..seconds {
                tokio::task::yield_now().await;
            }
        };
        let (is_listening, listeners) = (Cell::new(false), Cell::new(0));
        let observations = execute_with_retries(&queries, Timestamp::default, async |query| {
            if !is_open_ended_listener(query) {
                pass(17).await;
                return peer(PeerVerification::Tcp, (!is_listening.get()).then_some("Connection refused"));
            }
            listeners.set(listeners.get() + 1);
            is_listening.set(true);
            pass(5).await;
            is_listening.set(false);
            peer(PeerVerification::Tcp, None)
        });
        assert_eq!(observations.await, [peer(PeerVerification::Tcp, None), peer(PeerVerification::Tcp, None)]);
        assert_eq!(listeners.get(), 4);
    }

    /// Returns the response and attempt count of a client that tries for 11 turns. The listener starts at turn
    /// `listens_from`.
    async fn connect_to_late_listener(listens_from: u32, is_blocked: bool) -> (Observation, u32) {
        let queries = [listen(), reach("a")];
        let (is_listening, attempts, delay) = (Cell::new(false), Cell::new(0), Cell::new(listens_from));
        let mut observations = execute_with_retries(&queries, Timestamp::default, async |query| {
            if is_open_ended_listener(query) {
                let delay = delay.take();
                for turn in 0..delay + 5 {
                    is_listening.set(turn >= delay);
                    tokio::task::yield_now().await;
                }
                return peer(PeerVerification::Tcp, None);
            }
            attempts.set(attempts.get() + 1);
            for _ in 0..11 {
                if is_listening.get() && !is_blocked {
                    return peer(PeerVerification::Tcp, None);
                }
                tokio::task::yield_now().await;
            }
            Observation::Host(HostResponse::Peer(PeerState {
                verification: PeerVerification::Tcp,
                fault: Some(LinkFault::Refused),
                ..PeerState::default()
            }))
        })
        .await;
        (observations.remove(1), attempts.get())
    }

    #[tokio::test]
    async fn a_host_tries_again_only_while_the_listener_is_late() {
        assert_eq!(connect_to_late_listener(15, false).await, (peer(PeerVerification::Tcp, None), 2));
        for (listens_from, is_blocked, expected) in [(0, true, 1), (500, false, MAX_ATTEMPTS)] {
            let (response, attempts) = connect_to_late_listener(listens_from, is_blocked).await;
            assert_eq!((was_refused(&response), attempts), (true, expected));
        }
    }

    /// Returns whether the client connected, and its attempt count. `delays` postpones the first attempt of the
    /// listener and the client, in seconds.
    async fn connect_to_counting_listener(delays: [i64; 2], is_blocked: bool) -> (bool, u32) {
        let op = op::PeerListen { address: "new".to_owned(), port: 2380, connections: Some(1), tls: true };
        let queries = [on("new", op.into()), reach("a")];
        let (seconds, attempts, delays) = (Cell::new(0), Cell::new(0), delays.map(Cell::new));
        let is_listening = Cell::new(false);
        let now = || Timestamp::from_second(seconds.get()).unwrap();
        let all = execute_with_retries(&queries, now, async |query| {
            let is_listener = *query == queries[0];
            for _ in 0..delays[usize::from(!is_listener)].take() {
                tokio::task::yield_now().await;
            }
            if is_listener {
                is_listening.set(true);
                let until = seconds.get() + 14;
                while is_listening.get() && seconds.get() < until {
                    tokio::task::yield_now().await;
                }
                is_listening.set(false);
                return peer(PeerVerification::Tcp, None);
            }
            attempts.set(attempts.get() + 1);
            for _ in 0..11 {
                if !is_blocked && is_listening.replace(false) {
                    return peer(PeerVerification::Tcp, None);
                }
                tokio::task::yield_now().await;
            }
            Observation::Host(HostResponse::Peer(PeerState {
                verification: PeerVerification::Tcp,
                fault: Some(LinkFault::Refused),
                ..PeerState::default()
            }))
        });
        let clock = async {
            loop {
                tokio::task::yield_now().await;
                seconds.set(seconds.get() + 1);
            }
        };
        let observations: Vec<Observation> = select(Box::pin(all), Box::pin(clock)).await.factor_first().0;
        (!was_refused(&observations[1]), attempts.get())
    }

    #[tokio::test]
    async fn a_listener_that_counts_starts_over_only_if_it_may_have_missed_a_host() {
        assert_eq!(connect_to_counting_listener([3, 0], false).await, (true, 1));
        assert_eq!(connect_to_counting_listener([13, 0], false).await, (true, 2), "the listener is late");
        assert_eq!(connect_to_counting_listener([0, 16], false).await, (true, 2), "the host is late");
        assert_eq!(connect_to_counting_listener([1, 0], true).await, (false, 1), "a firewall refuses");
    }
}
