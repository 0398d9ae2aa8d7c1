//! Executes queries in parallel.

use super::{peer_ports, see};
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::op::{Observation, Query};
use crate::transport::Transport;

/// Returns one observation per query, in order. Duplicate queries are executed only once.
pub async fn together(
    queries: &[Query],
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    time_limit: Span,
) -> Vec<Observation> {
    let (distinct, places) = distinct(queries);
    let observations =
        peer_ports::in_parallel(&distinct, || transport.now(), |query| see(query, cluster, transport, time_limit))
            .await;
    spread(observations, &places)
}

/// Returns the distinct items, and each original item's index among them.
fn distinct<T: Clone + PartialEq>(items: &[T]) -> (Vec<T>, Vec<usize>) {
    let (mut distinct, mut places): (Vec<T>, Vec<usize>) = (Vec::new(), Vec::new());
    for item in items {
        let place = distinct.iter().position(|other| other == item);
        places.push(place.unwrap_or(distinct.len()));
        if place.is_none() {
            distinct.push(item.clone());
        }
    }
    (distinct, places)
}

/// Returns the response at each index. Responses can be large, so one is cloned only if it is needed again.
fn spread<T: Clone>(responses: Vec<T>, places: &[usize]) -> Vec<T> {
    let mut responses: Vec<Option<T>> = responses.into_iter().map(Some).collect();
    let given = places.iter().enumerate().filter_map(|(at, place)| {
        let response = &mut responses[*place];
        if places[at + 1..].contains(place) { response.clone() } else { response.take() }
    });
    given.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_queries_share_one_response() {
        let (asked, places) = distinct(&["a", "b", "a", "c", "b"]);
        assert_eq!(asked, ["a", "b", "c"]);
        assert_eq!(spread(vec![1, 2, 3], &places), [1, 2, 1, 3, 2]);
    }
}
