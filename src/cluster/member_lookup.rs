//! Finds the member that a selector names by its hex ID, its name or its host.

use super::host::ClusterConfig;
use super::member::{Id, Member};
use super::model::ModelMember;
use super::observed::{MemberState, Observed};
use crate::base::hint::Hint;

/// The names by which a member can be found.
pub struct Names<'a> {
    id: Option<Id>,
    name: &'a str,
    host: Option<&'a str>,
}

/// A member, as planned or as observed.
pub trait MemberNames {
    /// An endpoint whose member is unknown has no names.
    fn names(&self) -> Option<Names<'_>>;
}

impl MemberNames for ModelMember {
    fn names(&self) -> Option<Names<'_>> {
        Some(Names { id: self.id, name: &self.name, host: self.host.as_deref() })
    }
}

impl MemberNames for MemberState {
    fn names(&self) -> Option<Names<'_>> {
        let member = self.member.as_ref()?;
        Some(Names { id: Some(member.id), name: &member.name, host: self.host.as_deref() })
    }
}

/// The selector matches several members.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("`{selector}` may mean {}", descriptions.join(", or "))]
pub struct Ambiguous {
    selector: String,
    descriptions: Vec<String>,
    ids: Vec<String>,
}

impl Ambiguous {
    fn new<M: MemberNames>(selector: &str, members: &[&M]) -> Self {
        let mut ambiguous = Self { selector: selector.to_owned(), descriptions: Vec::new(), ids: Vec::new() };
        for Names { id, name, host } in members.iter().filter_map(|member| member.names()) {
            let id = id.map_or("a member without ID".to_owned(), |id| id.to_string());
            let name = if name.is_empty() { "not started".to_owned() } else { format!("name {name}") };
            let host = host.map_or("on no host of the inventory".to_owned(), |host| format!("host {host}"));
            ambiguous.descriptions.push(format!("{id} ({name}, {host})"));
            ambiguous.ids.push(id);
        }
        ambiguous
    }

    pub fn hint(&self) -> Hint {
        format!("instead of {}, type the ID of the one that is meant: {}", self.selector, self.ids.join(" or ")).into()
    }
}

/// Finds a member by hex ID, name or host. An ID always means its member, even if it is the name of another.
pub fn find<'a, M: MemberNames>(members: &'a [M], selector: &str) -> Result<Option<&'a M>, Ambiguous> {
    if let Some(member) = find_by_id(members, selector) {
        return Ok(Some(member));
    }
    find_only(members, selector, |names| names.name == selector || names.host == Some(selector))
}

/// Like [`find`], but the member on a host is found even if another member has the name of that host.
pub fn find_preferring_host<'a, M: MemberNames>(members: &'a [M], selector: &str) -> Result<Option<&'a M>, Ambiguous> {
    if let Some(member) = find_by_id(members, selector) {
        return Ok(Some(member));
    }
    match find_only(members, selector, |names| names.host == Some(selector))? {
        Some(member) => Ok(Some(member)),
        None => find_only(members, selector, |names| names.name == selector),
    }
}

/// Keeps an ID whose member has an ambiguous name, and an ID in parentheses, because it follows its name.
pub fn replace_ids_with_names<M: MemberNames>(members: &[M], text: &str) -> String {
    /// Anything shorter may be a number. Only one ID in a million is shorter.
    const SHORTEST_ID: usize = 11;

    let mut text = text.to_owned();
    for member in members {
        let Some(Names { id: Some(id), name, .. }) = member.names() else {
            continue;
        };
        let id_text = id.to_string();
        if id_text.len() >= SHORTEST_ID && text.contains(&id_text) && is_only_member_named(members, name, id) {
            text = replace_id(&text, &id_text, name);
        }
    }
    text
}

fn is_only_member_named<M: MemberNames>(members: &[M], name: &str, id: Id) -> bool {
    matches!(find(members, name), Ok(Some(member)) if has_id(member, id))
}

fn has_id(member: &impl MemberNames, id: Id) -> bool {
    member.names().is_some_and(|names| names.id == Some(id))
}

/// Replaces `id` by `name` where it is a whole word and not in parentheses.
fn replace_id(text: &str, id: &str, name: &str) -> String {
    let is_word = |letter: char| letter.is_ascii_alphanumeric();
    let mut parts = text.split(id);
    let mut replaced = parts.next().unwrap_or_default().to_owned();
    for part in parts {
        let keep = replaced.ends_with(|letter| letter == '(' || is_word(letter)) || part.starts_with(is_word);
        replaced.push_str(if keep { id } else { name });
        replaced.push_str(part);
    }
    replaced
}

fn find_by_id<'a, M: MemberNames>(members: &'a [M], selector: &str) -> Option<&'a M> {
    let id: Id = selector.parse().ok()?;
    members.iter().find(|member| has_id(*member, id))
}

fn find_only<'a, M: MemberNames>(
    members: &'a [M],
    selector: &str,
    matches: impl Fn(Names<'_>) -> bool,
) -> Result<Option<&'a M>, Ambiguous> {
    if selector.is_empty() {
        return Ok(None);
    }

    let found: Vec<&M> = members.iter().filter(|member| member.names().is_some_and(&matches)).collect();
    match found.as_slice() {
        [] => Ok(None),
        [one] => Ok(Some(one)),
        several => Err(Ambiguous::new(selector, several)),
    }
}

/// The host of a member, as its responses show it, or else its URLs.
pub(crate) fn find_observed_host<'a>(
    config: &'a ClusterConfig,
    member: &Member,
    observed: &'a Observed,
) -> Option<&'a str> {
    let observed_host = observed.by_id(member.id).and_then(|state| state.host.as_deref());
    observed_host.or_else(|| config.host_of_member(member).map(|host| host.name.as_str()))
}

/// The hosts that get a member from a backup. These are the hosts of the last known voters, unless the backup has more.
/// Members may have been added since it was taken, and removed only because they were lost.
pub fn list_hosts_to_restore<'c, 'm>(
    config: &'c ClusterConfig,
    last_known: impl IntoIterator<Item = &'m Member>,
    in_backup: &[Member],
) -> Vec<&'c str> {
    let host = |member: &Member| config.host_of_member(member).map(|host| host.name.as_str());
    let last_hosts: Vec<&str> = last_known.into_iter().filter(|member| !member.learner).filter_map(host).collect();
    let backup_hosts: Vec<&str> = in_backup.iter().filter(|member| !member.learner).filter_map(host).collect();
    if last_hosts.len() >= backup_hosts.len() { last_hosts } else { backup_hosts }
}

/// The hosts of the observed members, if none of them is at an endpoint of the inventory. Either the cluster has moved,
/// or it is down and another cluster responds on spare hosts.
pub fn list_serving_spare_hosts<'a>(config: &ClusterConfig, observed: &'a Observed) -> Vec<&'a String> {
    if observed.cluster_id.is_none() || !observed.proxies.is_empty() {
        return Vec::new();
    }

    // An endpoint that is not the URL of a host may be a load balancer.
    let has_host_endpoint = config.endpoints.iter().any(|url| config.host_of_url(url).is_some());
    if !has_host_endpoint || config.endpoints.iter().any(|url| is_endpoint_of_cluster(config, observed, url)) {
        return Vec::new();
    }

    let members = observed.members.iter().filter(|state| state.member.is_some());
    members.filter_map(|state| state.host.as_ref()).collect()
}

/// Whether `url` belongs to an observed member or to its host, or has reported the observed cluster ID.
fn is_endpoint_of_cluster(config: &ClusterConfig, observed: &Observed, url: &str) -> bool {
    let host = config.host_of_url(url).map(|host| &host.name);
    observed.members.iter().any(|state| {
        let is_member = state.member.is_some();
        if state.endpoint == url && (is_member || state.cluster_id == observed.cluster_id) {
            return true;
        }
        is_member && host.is_some() && state.host.as_ref() == host
    })
}

#[cfg(test)]
mod tests {
    use super::{find, find_preferring_host, replace_ids_with_names};
    use crate::cluster::member::Id;
    use crate::cluster::model::ModelMember;

    fn member(id: u64, name: &str, host: &str) -> ModelMember {
        ModelMember {
            id: Some(Id(id)),
            name: name.to_owned(),
            host: Some(host.to_owned()),
            up: true,
            ..ModelMember::default()
        }
    }

    #[test]
    fn an_ambiguous_name_is_an_error_and_an_id_never_is() {
        let members = [
            member(0xa1, "etcd-a", "etcd-c"),
            member(0xb2, "etcd-b", "etcd-a"),
            member(0xc3, "a1", "etcd-d"),
            member(0xd4, "", "etcd-e"),
        ];
        let id = |word: &str| find(&members, word).map(|found| found.and_then(|found| found.id));
        assert_eq!(id("etcd-b"), Ok(Some(Id(0xb2))));
        assert_eq!(id("b2"), Ok(Some(Id(0xb2))));
        assert_eq!(id("a1"), Ok(Some(Id(0xa1))));
        assert_eq!(id("d4"), Ok(Some(Id(0xd4))));
        assert_eq!(id("etcd-9"), Ok(None));
        assert_eq!(id(""), Ok(None));
        let ambiguous = id("etcd-a").unwrap_err();
        assert_eq!(
            ambiguous.to_string(),
            "`etcd-a` may mean a1 (name etcd-a, host etcd-c), or b2 (name etcd-b, host etcd-a)"
        );
        assert!(ambiguous.hint().to_string().ends_with("a1 or b2"), "{}", ambiguous.hint());
    }

    #[test]
    fn a_host_name_finds_the_member_on_that_host() {
        let members = [member(1, "etcd-a", "etcd-c"), member(2, "etcd-b", "etcd-a")];
        let id = |word: &str| find_preferring_host(&members, word).map(|found| found.and_then(|found| found.id));
        assert_eq!(id("etcd-a"), Ok(Some(Id(2))));
        assert_eq!(id("etcd-b"), Ok(Some(Id(2))));
        assert_eq!(id("1"), Ok(Some(Id(1))));
        let one_name = [member(1, "etcd-a", "etcd-c"), member(2, "etcd-a", "etcd-d")];
        assert!(find_preferring_host(&one_name, "etcd-a").is_err());
    }

    #[test]
    fn ids_are_replaced_by_unambiguous_names() {
        let members = [
            member(0x6bd4_3525_b328_f75c, "etcd-2", "etcd-2"),
            member(0x6fc5_0ee8_0c63_b580, "etcd-3", "etcd-3"),
            member(0x4fd6_7930_f0e1_3402, "", "etcd-4"),
        ];
        let replace_ids = |text: &str| replace_ids_with_names(&members, text);
        assert_eq!(replace_ids("if 6bd43525b328f75c leads, 6fc50ee80c63b580"), "if etcd-2 leads, etcd-3");
        for same in ["Remove etcd-2 (6bd43525b328f75c)", "remove 4fd67930f0e13402", "/x6bd43525b328f75c"] {
            assert_eq!(replace_ids(same), same);
        }
        let twins = [0x6bd4_3525_b328_f75c, 0x6fc5_0ee8_0c63_b580].map(|id| member(id, "etcd-2", "etcd-2"));
        assert_eq!(replace_ids_with_names(&twins, "6bd43525b328f75c leads"), "6bd43525b328f75c leads");
    }
}
