//! The members of a restored cluster, with the IDs that etcd computes for them.

use ring::digest::{SHA1_FOR_LEGACY_USE_ONLY, digest};
use serde_json::{Map, Value, json};

use crate::base::sort::StableSort;

pub(super) struct NewMember {
    pub(super) id: u64,
    pub(super) name: String,
    peer_urls: Vec<String>,
}

impl NewMember {
    /// The member as the database and the WAL store it.
    pub(super) fn to_json(&self) -> String {
        json!({ "id": self.id, "peerURLs": self.peer_urls, "name": self.name }).to_string()
    }
}

/// The members in the order of their IDs. An ID is derived from the sorted peer URLs and the cluster token.
pub(super) fn derive_members(listed: &[(String, Vec<String>)], token: &str) -> Result<Vec<NewMember>, String> {
    let mut members = Vec::new();
    for (name, urls) in listed {
        if let Some(url) = urls.iter().find(|url| !is_peer_url(url)) {
            return Err(format!("the peer URL {url} of {name} does not have the form scheme://host:port"));
        }
        let mut peer_urls = urls.clone();
        peer_urls.sort();
        let id = hash_to_id(format!("{}{token}", peer_urls.concat()).as_bytes());
        members.push(NewMember { id, name: name.clone(), peer_urls });
    }
    members.stable_sort_by_key(|member| member.id);
    Ok(members)
}

/// etcd would not start with another URL in its member list.
fn is_peer_url(url: &str) -> bool {
    match url.split_once("://") {
        Some(("http" | "https", address)) => {
            let has_port = address.rsplit_once(':').is_some_and(|(_, port)| port.parse::<u16>().is_ok());
            has_port && !address.contains('/')
        }
        Some(("unix" | "unixs", address)) => !address.is_empty(),
        _ => false,
    }
}

pub(super) fn derive_cluster_id(members: &[NewMember]) -> u64 {
    hash_to_id(&members.iter().flat_map(|member| member.id.to_be_bytes()).collect::<Vec<u8>>())
}

/// The first eight bytes of the SHA-1.
fn hash_to_id(bytes: &[u8]) -> u64 {
    let digest = digest(&SHA1_FOR_LEGACY_USE_ONLY, bytes);
    digest.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}

/// The v2 store of the raft snapshot. etcd 3.5 and earlier read the members from it.
pub(super) fn encode_v2_store(members: &[NewMember]) -> String {
    let node = |path: &str, index: usize, value: &str, children: Value| {
        json!({
            "Path": path, "CreatedIndex": index, "ModifiedIndex": index, "Value": value, "Children": children,
        })
    };

    let mut by_id = Map::new();
    for (index, member) in (1..).zip(members) {
        let path = format!("/0/members/{:x}", member.id);
        let urls = json!({ "peerURLs": member.peer_urls }).to_string();
        let attributes = node(&format!("{path}/raftAttributes"), index, &urls, Value::Null);
        by_id.insert(format!("{:x}", member.id), node(&path, index, "", json!({ "raftAttributes": attributes })));
    }
    let cluster = node("/0", 0, "", json!({ "members": node("/0/members", 1, "", Value::Object(by_id)) }));
    let root = node("/", 0, "", json!({ "0": cluster, "1": node("/1", 0, "", json!({})) }));
    json!({ "Root": root, "CurrentIndex": members.len(), "CurrentVersion": 2 }).to_string()
}

#[cfg(test)]
mod tests {
    use super::*;

    fn listed(urls: &[&str]) -> Vec<(String, Vec<String>)> {
        urls.iter().map(|urls| ("m".to_owned(), urls.split(',').map(str::to_owned).collect())).collect()
    }

    /// The numbers are from the log of an etcd that was started without flags.
    #[test]
    fn the_ids_are_those_of_etcd() {
        let default = derive_members(&listed(&["http://localhost:2380"]), "etcd-cluster").unwrap();
        assert_eq!((default[0].id, derive_cluster_id(&default)), (0x8e9e_05c5_2164_694d, 0xcdf8_1819_4e3a_8c32));
        let id = |urls: &[&str]| derive_cluster_id(&derive_members(&listed(urls), "t").unwrap());
        assert_eq!(id(&["http://a:1,http://b:1", "http://c:1"]), id(&["http://c:1", "http://b:1,http://a:1"]));
    }

    #[test]
    fn a_peer_url_that_etcd_rejects_is_an_error() {
        assert!(derive_members(&listed(&["https://[::1]:2380", "unix://peer:0"]), "t").is_ok());
        for url in ["http://a", "http://a:2380/", "a:2380", "ftp://a:2380", "http://[::1]"] {
            assert!(derive_members(&listed(&[url]), "t").is_err_and(|reason| reason.contains(url)), "{url}");
        }
    }
}
