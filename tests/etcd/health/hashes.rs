//! The members' content is compared at one revision, also while clients write.

use etcdops::base::duration::Span;
use etcdops::observe::execute_query;
use etcdops::op::{Observation, Query, StoreState};

use super::{all_healthy, cluster_of, transport, until};
use crate::support::etcd::{DEFAULT_VERSION, Etcds};

#[tokio::test]
async fn concurrent_writes_do_not_make_hashes_differ() {
    let etcds = Etcds::start(DEFAULT_VERSION, 3, false, &[]);
    let cluster = cluster_of(&etcds);
    until(&cluster, "healthy", all_healthy).await;
    let mut client = etcd_client::Client::connect([etcds.url(0)], None).await.unwrap();
    let writer = tokio::spawn(async move {
        for number in 0..u64::MAX {
            client.put("key", number.to_string(), None).await.unwrap();
        }
    });
    let transport = transport(&cluster, None);
    let mut whole = 0;
    for _ in 0..50 {
        let observation = execute_query(&Query::Hashes { revision: 0 }, &cluster, &transport, Span::seconds(5)).await;
        let Observation::Hashes(hashes) = &observation else {
            panic!("{observation:?}");
        };
        // One that has not got that far yet says so, and is asked again.
        let known: Vec<StoreState> = hashes.iter().filter_map(|(_, store)| store.clone().ok()).collect();
        assert!(known.windows(2).all(|pair| pair[0].hash == pair[1].hash), "{hashes:?}");
        whole += usize::from(known.len() == 3);
    }
    assert!(!writer.is_finished(), "it writes on and on");
    writer.abort();
    assert!(whole > 10, "all three have told {whole} times of 50");
}
