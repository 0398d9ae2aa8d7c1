//! Compares several copies of one run's journal.

/// The relation of one copy to another.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Relation {
    Same,
    /// The other copy has the same records and more.
    Behind,
    /// This copy has the same records and more.
    Ahead,
    /// The copies diverge after this many common records.
    Diverged(usize),
}

/// Compares line by line. An incomplete last line is not a record.
pub fn compare_journals(own: &str, other: &str) -> Relation {
    let own: Vec<&str> = trim_partial_line(own).lines().collect();
    let other: Vec<&str> = trim_partial_line(other).lines().collect();
    let common = own.iter().zip(&other).take_while(|(one, two)| one == two).count();
    match (common == own.len(), common == other.len()) {
        (true, true) => Relation::Same,
        (true, false) => Relation::Behind,
        (false, true) => Relation::Ahead,
        (false, false) => Relation::Diverged(common),
    }
}

/// The text up to the last line break, without an incomplete last line.
pub fn trim_partial_line(text: &str) -> &str {
    text.rfind('\n').map_or("", |end| &text[..=end])
}

#[derive(Debug, PartialEq, Eq)]
pub struct LongestCopy<'t> {
    /// The journal, without an incomplete last line.
    pub text: &'t str,
    /// The hosts whose copies diverge from this one.
    pub diverged_hosts: Vec<&'t str>,
}

/// Returns the longest copy that extends the copy on `host`.
pub fn find_longest_copy<'t>(host: &str, copies: &'t [(String, String)]) -> Option<LongestCopy<'t>> {
    let (_, named) = copies.iter().find(|(name, _)| name == host)?;

    let mut longest: &str = named;
    for (_, copy) in copies {
        if compare_journals(longest, copy) == Relation::Behind {
            longest = copy;
        }
    }

    let diverged = copies.iter().filter(|(_, copy)| matches!(compare_journals(longest, copy), Relation::Diverged(_)));
    let diverged_hosts = diverged.map(|(name, _)| name.as_str()).collect();
    Some(LongestCopy { text: trim_partial_line(longest), diverged_hosts })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_are_compared_line_by_line() {
        assert_eq!(compare_journals("a\nb\n", "a\nb\n"), Relation::Same);
        assert_eq!(compare_journals("a\n", "a\nb\n"), Relation::Behind);
        assert_eq!(compare_journals("", "a\n"), Relation::Behind);
        assert_eq!(compare_journals("a\nb\n", "a\n"), Relation::Ahead);
        assert_eq!(compare_journals("a\nb\nc\n", "a\nx\n"), Relation::Diverged(1));
        assert_eq!(compare_journals("a\nb\n", "a\nb\nc"), Relation::Same, "a torn line is none");
        assert_eq!(compare_journals("a\nbb\n", "a\nb\n"), Relation::Diverged(1), "lines, not letters");
    }

    #[test]
    fn the_longest_continuation_of_the_named_copy_is_taken() {
        let copies = |texts: [&str; 3]| -> Vec<(String, String)> {
            let named = ["x", "y", "z"].into_iter().zip(texts);
            named.map(|(host, text)| (host.to_owned(), text.to_owned())).collect()
        };
        let lagging = copies(["a\n", "a\nb\n", "a\nb\nc\n"]);
        assert_eq!(
            find_longest_copy("x", &lagging),
            Some(LongestCopy { text: "a\nb\nc\n", diverged_hosts: Vec::new() })
        );
        let forked = copies(["a\nb\n", "a\nx\ny\n", "a\n"]);
        assert_eq!(
            find_longest_copy("x", &forked),
            Some(LongestCopy { text: "a\nb\n", diverged_hosts: vec!["y"] }),
            "the named host counts"
        );
        assert_eq!(find_longest_copy("w", &forked), None);
    }
}
