//! The differences between two texts, line by line.

/// The removed (`-`) and added (`+`) lines, without context: the result is shown and recorded, and the lines around may be secrets.
pub fn diff_lines(before: &str, after: &str) -> Vec<String> {
    let old: Vec<&str> = before.lines().collect();
    let new: Vec<&str> = after.lines().collect();
    align_lines(&old, &new).into_iter().filter(|line| !line.starts_with(' ')).collect()
}

/// All lines of both texts, each after `-`, `+`, or a space if it is unchanged.
pub fn align_lines(old: &[&str], new: &[&str]) -> Vec<String> {
    // `common[i][j]` is the length of the longest common subsequence of `old[i..]` and `new[j..]`.
    let mut common = vec![vec![0_u32; new.len() + 1]; old.len() + 1];
    for i in (0..old.len()).rev() {
        for j in (0..new.len()).rev() {
            common[i][j] =
                if old[i] == new[j] { common[i + 1][j + 1] + 1 } else { common[i + 1][j].max(common[i][j + 1]) };
        }
    }

    let mut aligned = Vec::new();
    let mut i = 0;
    let mut j = 0;
    while i < old.len() || j < new.len() {
        if i < old.len() && j < new.len() && old[i] == new[j] {
            aligned.push(format!(" {}", old[i]));
            i += 1;
            j += 1;
        } else if i < old.len() && (j == new.len() || common[i + 1][j] >= common[i][j + 1]) {
            aligned.push(format!("-{}", old[i]));
            i += 1;
        } else {
            aligned.push(format!("+{}", new[j]));
            j += 1;
        }
    }
    aligned
}

#[cfg(test)]
mod tests {
    use super::diff_lines;

    #[test]
    fn diff_has_no_context_lines() {
        assert_eq!(diff_lines("a\nb\nc\nd\ne\n", "a\nb\nX\nd\n"), ["-c", "+X", "-e"]);
        assert_eq!(diff_lines("", "a\n"), ["+a"]);
        assert!(diff_lines("a\n", "a\n").is_empty());
    }
}
