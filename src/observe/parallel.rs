//! Executes queries in parallel.

use super::{execute_query, peer_ports};
use crate::base::duration::Span;
use crate::cluster::host::ClusterConfig;
use crate::op::{Observation, Query};
use crate::transport::Transport;

/// Returns one observation per query, in order. Duplicate queries are executed only once.
pub async fn query_in_parallel(
    queries: &[Query],
    cluster: &ClusterConfig,
    transport: &dyn Transport,
    timeout: Span,
) -> Vec<Observation> {
    let (distinct, indexes) = deduplicate(queries);
    let observations = peer_ports::execute_with_retries(
        &distinct,
        || transport.now(),
        |query| execute_query(query, cluster, transport, timeout),
    )
    .await;
    select_by_index(observations, &indexes)
}

/// Returns the distinct items, and each original item's index among them.
fn deduplicate<T: Clone + PartialEq>(items: &[T]) -> (Vec<T>, Vec<usize>) {
    let mut distinct: Vec<T> = Vec::new();
    let mut indexes: Vec<usize> = Vec::new();
    for item in items {
        let index = distinct.iter().position(|other| other == item);
        indexes.push(index.unwrap_or(distinct.len()));
        if index.is_none() {
            distinct.push(item.clone());
        }
    }
    (distinct, indexes)
}

/// Returns the response at each index. Responses can be large, so one is cloned only if it is needed again.
fn select_by_index<T: Clone>(responses: Vec<T>, indexes: &[usize]) -> Vec<T> {
    let mut responses: Vec<Option<T>> = responses.into_iter().map(Some).collect();
    let given = indexes.iter().enumerate().filter_map(|(at, index)| {
        let response = &mut responses[*index];
        if indexes[at + 1..].contains(index) { response.clone() } else { response.take() }
    });
    given.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn duplicate_queries_share_one_response() {
        let (asked, indexes) = deduplicate(&["a", "b", "a", "c", "b"]);
        assert_eq!(asked, ["a", "b", "c"]);
        assert_eq!(select_by_index(vec![1, 2, 3], &indexes), [1, 2, 1, 3, 2]);
    }
}
