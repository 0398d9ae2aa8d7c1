//! A hint in a journal: its text for people and earlier releases, and its structure for this one.

use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::base::hint::Hint;

#[derive(Serialize, Deserialize)]
struct StoredHint {
    hint: Option<String>,
    /// The name has the number of the format, so that a release ignores the formats that it does not know.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    advice_v1: Option<Hint>,
}

#[expect(clippy::ref_option, reason = "serde passes a reference to the field")]
pub(super) fn serialize<S: Serializer>(hint: &Option<Hint>, serializer: S) -> Result<S::Ok, S::Error> {
    StoredHint { hint: hint.as_ref().map(Hint::to_string), advice_v1: hint.clone() }.serialize(serializer)
}

pub(super) fn deserialize<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Option<Hint>, D::Error> {
    let stored = StoredHint::deserialize(deserializer)?;
    Ok(stored.advice_v1.or_else(|| stored.hint.as_deref().map(Hint::from_old_journal)))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use crate::base::hint::{Hint, etcdops};
    use crate::engine::event::CallEnd;

    #[test]
    fn a_journal_keeps_the_structure_that_the_words_do_not_show() {
        let hint = Hint::from(etcdops("start").arg("a b")).otherwise(Hint::when("without it", etcdops("recover")));
        let end = CallEnd::failed("stopped", Some(hint));

        let stored = json!(end);
        assert_eq!(stored["failed"]["hint"], "etcdops start 'a b'\nwithout it: etcdops recover");
        assert_eq!(serde_json::from_value::<CallEnd>(stored).unwrap(), end);
    }

    #[test]
    fn the_text_of_an_earlier_release_is_parsed() {
        let stored = json!({ "failed": { "why": "stopped", "hint": "etcdops start a\nor: etcdops recover" } });
        let CallEnd::Failed { hint: Some(hint), .. } = serde_json::from_value(stored).unwrap() else { panic!() };
        assert_eq!(hint.split_next_step().step.command_to_run_now().unwrap().name_and_args(), ["start", "a"]);
    }
}
