//! "Did you mean" suggestions for misspelled names.

/// Maps etcd and etcdctl terms to ours where edit distance would suggest the wrong name.
const ETCD_ALIASES: [(&str, &str); 5] =
    [("cacert", "ca"), ("leader", "leads"), ("is_leader", "leads"), ("is_learner", "learner"), ("is_voter", "voter")];

/// Returns the candidate most similar to `word`, ignoring case. Up to about a third of the characters may differ. The
/// first candidate wins a tie.
pub fn closest_match<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    find_closest(word, &mut candidates.into_iter())
}

/// Not generic, so that it is compiled once for all callers.
fn find_closest<'a>(word: &str, candidates: &mut dyn Iterator<Item = &'a str>) -> Option<&'a str> {
    let wanted = word.to_lowercase();
    let near = candidates.filter_map(|candidate| {
        let letters = candidate.to_lowercase();
        let limit = wanted.chars().count().max(letters.chars().count()).div_ceil(3);
        let is_alias = ETCD_ALIASES.contains(&(wanted.as_str(), letters.as_str()));
        let distance = if is_alias { 0 } else { strsim::osa_distance(&wanted, &letters) };
        (!wanted.is_empty() && distance <= limit).then_some((distance, candidate))
    });
    near.min_by_key(|(distance, _)| *distance).map(|(_, candidate)| candidate)
}

/// Whether this name or help text belongs to something that deletes. A typo must never lead there.
pub fn describes_deletion(text: &str) -> bool {
    const VERBS: [&str; 7] = ["delete", "remove", "abandon", "revoke", "reset", "drops", "damage"];
    text.to_lowercase().split(|letter: char| !letter.is_alphabetic()).any(|word| VERBS.contains(&word))
}

/// Like [`closest_match`], for hosts and members. A name with different digits is another machine and not a typo.
pub fn closest_host<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let digits = |name: &str| -> Vec<String> {
        let numbers = name.split(|letter: char| !letter.is_ascii_digit()).filter(|number| !number.is_empty());
        numbers.map(|number| number.trim_start_matches('0').to_owned()).collect()
    };
    closest_match(word, candidates.into_iter().filter(|candidate| digits(candidate) == digits(word)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn suggests_only_similar_names() {
        let known = ["endpoints", "tls", "data_dir", "hosts"];
        assert_eq!(closest_match("endpoint", known), Some("endpoints"));
        assert_eq!(closest_match("enpdoints", known), Some("endpoints"));
        assert_eq!(closest_match("datadir", known), Some("data_dir"));
        assert_eq!(closest_match("Host", known), Some("hosts"));
        assert_eq!(closest_match("colour", known), None);
        assert_eq!(closest_match("cacert", ["cert", "ca", "key"]), Some("ca"));
        assert_eq!(closest_match("", known), None);
        assert_eq!(closest_match("x", []), None);
    }

    #[test]
    fn a_host_with_another_number_is_never_suggested() {
        let hosts = ["etcd-1", "etcd-2"];
        assert_eq!(closest_host("etcd-3", hosts), None);
        assert_eq!(closest_host("etcd3", hosts), None);
        assert_eq!(closest_host("etcd-01", hosts), Some("etcd-1"));
        assert_eq!(closest_host("ectd-2", hosts), Some("etcd-2"));
    }
}
