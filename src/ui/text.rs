//! Widths of text: wrapping, cutting, filling.

pub use crate::base::printable::{escape_controls, escape_invalid_utf8, escape_line};
pub use crate::base::size::format_bytes;
pub use crate::base::text::{width, wrap_text};

/// `body` after `head`, wrapped at spaces to `columns`; following lines are indented to the start of the body. A word that is too long (a
/// host's name, a URL) is never cut, and a command at the end can be pasted as it is.
pub fn wrap(head: &str, body: &str, columns: usize) -> String {
    let indent = " ".repeat(width(head));
    let available = columns.saturating_sub(width(head)).max(20);

    let mut lines = Vec::new();
    for paragraph in body.split('\n') {
        let inner_indent = paragraph.len() - paragraph.trim_start().len();
        for line in wrap_paragraph(paragraph.trim(), available.saturating_sub(inner_indent)) {
            lines.push(format!("{}{line}", " ".repeat(inner_indent)));
        }
    }

    let mut text = String::new();
    for (number, line) in lines.iter().enumerate() {
        if number == 0 {
            text.push_str(head);
        } else {
            text.push('\n');
            if !line.is_empty() {
                text.push_str(&indent);
            }
        }
        text.push_str(line);
    }
    text.trim_end().to_owned()
}

/// The lines of a paragraph. A command at its end that would be broken gets lines of its own.
fn wrap_paragraph(paragraph: &str, available: usize) -> Vec<String> {
    let Some(at) = find_command_start(paragraph).filter(|_| width(paragraph) > available) else {
        return wrap_text(paragraph, available);
    };
    let (before, command) = paragraph.split_at(at);
    let mut lines = if before.is_empty() { Vec::new() } else { wrap_text(before, available) };
    if command.contains(['\'', '"']) {
        lines.push(command.to_owned());
        return lines;
    }
    // With a backslash at the end of each line but the last, a shell takes them as they are pasted.
    let mut parts = wrap_text(command, available.saturating_sub(2).max(20));
    let last = parts.pop();
    lines.extend(parts.into_iter().map(|part| format!("{part} \\")).chain(last));
    lines
}

/// A command extends to the end of the paragraph. It starts at the paragraph's beginning, or behind a colon.
fn find_command_start(paragraph: &str) -> Option<usize> {
    let programs = [
        "etcdctl ",
        "ETCDCTL_API=3 etcdctl ",
        "etcdops ",
        "docker compose -p ",
        "podman compose -p ",
        "journalctl -",
        "systemctl enable --now ",
        "systemctl --user ",
        "mv -i ",
        "rm /",
        "tar -C ",
    ];
    let prose = ["; ", ", ", ": ", "`"];
    let behind_colons = paragraph.match_indices(": ").map(|(at, _)| at + 2);
    std::iter::once(0).chain(behind_colons).find(|at| {
        let rest = &paragraph[*at..];
        programs.iter().any(|program| rest.starts_with(program)) && !prose.iter().any(|mark| rest.contains(mark))
    })
}

/// The text in at most `columns` columns; what is cut is shown as `…`.
pub fn cut(text: &str, columns: usize) -> String {
    console::truncate_str(text, columns, "…").into_owned()
}

/// The text followed by spaces up to `columns`.
pub fn pad(text: &str, columns: usize) -> String {
    format!("{text}{}", " ".repeat(columns.saturating_sub(width(text))))
}

/// `1 host`, `3 hosts`.
pub fn count(number: usize, singular: &str) -> String {
    if number == 1 { format!("1 {singular}") } else { format!("{number} {singular}s") }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wraps_at_spaces_and_never_cuts_a_name() {
        let wrapped = wrap("hint: ", "ask tools-k8s-etcd-01.tools.eqiad.wmflabs.example.org why it is so", 40);
        assert_eq!(wrapped, "hint: ask\n      tools-k8s-etcd-01.tools.eqiad.wmflabs.example.org\n      why it is so");
    }

    #[test]
    fn colours_have_no_width() {
        let name = crate::ui::paint::Paint { on: true }.red("name");
        assert_eq!((width(&name), cut(&name, 3).contains("na…")), (4, true));
    }

    #[test]
    fn a_wrapped_command_can_be_pasted_into_a_shell() {
        assert_eq!(
            wrap("-> ", "etcdctl --endpoints=http://etcd-1:2379 alarm disarm", 40),
            "-> etcdctl \\\n   --endpoints=http://etcd-1:2379 \\\n   alarm disarm"
        );
        assert_eq!(wrap("", "etcdops start 'etcd 1'", 20), "etcdops start 'etcd 1'");
        assert_eq!(
            wrap("-> ", "if its host is permanently lost: etcdops replace-member ip-10-77-0-12", 60),
            "-> if its host is permanently lost:\n   etcdops replace-member ip-10-77-0-12"
        );
    }

    #[test]
    fn keeps_paragraphs_and_their_indent() {
        assert_eq!(wrap("", "one\n  two three\nfour", 20), "one\n  two three\nfour");
    }
}
