//! Lets `--dead` name a member that has no host in the inventory.

use super::known_backups::KnownBackups;
use crate::backup_list::StoredBackup;
use crate::cluster::host::{ClusterConfig, Host};
use crate::cluster::inventory::address::parse_url;
use crate::cluster::member::Member;
use crate::procedures::recovery::method::Method;
use crate::session::last_known::remembered::read_last_record;
use crate::session::settings::Settings;
use crate::session::settings::lost_hosts::LostHost;
use crate::session::{Context, Failure};

/// Adds a host for each of these names that belongs to a former member. Planning refuses the other unknown names.
pub(super) async fn add_hosts(
    context: &Context,
    settings: &mut Settings,
    method: &Method,
    dead: &[String],
) -> Result<(), Failure> {
    let unlisted = list_unlisted(&settings.cluster, dead);
    if unlisted.is_empty() {
        return Ok(());
    }

    let mut cluster = settings.cluster.clone();
    let template = context.load_host_template(&cluster.name)?;
    let mut search = Search { cluster: &mut cluster, template, unlisted };

    let members = read_last_record(&settings.cluster.name).map_or_default(|record| record.members);
    search.add_members(&members, None);

    if let Some(known) = KnownBackups::open(context, settings, method) {
        if !search.unlisted.is_empty() {
            search.add_from_backups(&known, &known.list_local()?).await;
        }
        if !search.unlisted.is_empty() && !settings.cluster.backups.copies.is_empty() {
            search.add_from_backups(&known, &known.list_all().await?).await;
        }
    }

    settings.cluster = cluster;
    Ok(())
}

fn list_unlisted<'a>(cluster: &ClusterConfig, dead: &'a [String]) -> Vec<&'a str> {
    dead.iter().map(String::as_str).filter(|name| cluster.host(name).is_none()).collect()
}

struct Search<'a> {
    cluster: &'a mut ClusterConfig,
    template: Host,
    /// The names that have no host yet.
    unlisted: Vec<&'a str>,
}

impl Search<'_> {
    async fn add_from_backups(&mut self, known: &KnownBackups<'_>, backups: &[StoredBackup]) {
        for backup in backups {
            self.add_members(&backup.manifest.content.members, None);
        }

        if !self.unlisted.is_empty()
            && let Some((backup, description)) = known.find_described(backups).await
        {
            self.add_members(&backup.manifest.content.members, Some(&description.inventory));
        }
    }

    /// `described`: the inventory entry at the time of these members.
    fn add_members(&mut self, members: &[Member], described: Option<&ClusterConfig>) {
        for member in members {
            // A member that has a host must be declared dead under that host's name, or the host would go untested.
            if self.cluster.host_of_member(member).is_some() {
                continue;
            }
            let Some(name) = self.unlisted.iter().copied().find(|name| has_name(member, name, described)) else {
                continue;
            };

            let lost = LostHost { name, peer_urls: &member.peer_urls, client_urls: &member.client_urls };
            if let Some(host) = lost.to_host(&self.template, self.cluster) {
                self.unlisted.retain(|other| *other != host.name);
                self.cluster.hosts.push(host);
            }
        }
    }
}

/// Whether this is the name of the member, of its machine in a URL, or of its host in the described inventory.
fn has_name(member: &Member, name: &str, described: Option<&ClusterConfig>) -> bool {
    let mut addresses = member.peer_urls.iter().chain(&member.client_urls).filter_map(|url| parse_url(url));
    let old_host = described.and_then(|inventory| inventory.host_of_member(member));
    member.name == name
        || addresses.any(|address| address.host == name)
        || old_host.is_some_and(|host| host.name == name)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cluster::member::Id;

    /// The hosts that are added for the members `m1` to `m3`. The inventory has a host for `m3`.
    fn add(dead: &[&str], described: Option<&ClusterConfig>) -> Vec<String> {
        let member = |number: u64| Member {
            id: Id(number),
            name: format!("m{number}"),
            peer_urls: vec![format!("http://10.0.0.{number}:2380")],
            client_urls: Vec::new(),
            learner: false,
        };
        let mut cluster = ClusterConfig { hosts: vec![Host::named("10.0.0.3")], ..ClusterConfig::default() };

        let mut search = Search { cluster: &mut cluster, template: Host::named(""), unlisted: dead.to_vec() };
        search.add_members(&[1, 2, 3].map(member), described);
        cluster.hosts.into_iter().skip(1).map(|host| host.name).collect()
    }

    #[test]
    fn a_member_is_found_by_its_name_its_address_or_its_old_host() {
        assert_eq!(add(&["m1", "10.0.0.2"], None), ["m1", "10.0.0.2"]);

        let host = Host { peer_url: Some("http://10.0.0.1:2380".to_owned()), ..Host::named("rack-a") };
        let described = ClusterConfig { hosts: vec![host], ..ClusterConfig::default() };
        assert_eq!(add(&["rack-a"], Some(&described)), ["rack-a"]);
    }

    #[test]
    fn a_member_never_gets_a_second_host() {
        assert_eq!(add(&["m3", "unknown", "m1", "10.0.0.1"], None), ["m1"]);
    }
}
