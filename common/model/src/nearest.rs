//! The valid word nearest to a wrong one, for hints.

use std::cmp::Reverse;

/// The candidate with the smallest edit distance to `word`, if it is near enough to be what was meant.
pub fn nearest<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> Option<&'a str> {
    let word = word.to_lowercase();
    let length = word.chars().count();
    let edits_max = edits_max(length);
    let distance = |candidate: &str| strsim::levenshtein(&word, &candidate.to_lowercase());
    candidates
        .into_iter()
        // Costs little whatever the length of `word`: each letter too many is an edit.
        .filter(|candidate| candidate.chars().count().abs_diff(length) <= edits_max)
        .map(|candidate| (distance(candidate), Reverse(beginning(&word, candidate)), candidate))
        .min()
        .filter(|(edits, ..)| *edits <= edits_max)
        .map(|(.., candidate)| candidate)
}

/// How many letters both begin with: of equally near words the one that goes on alike is meant.
fn beginning(word: &str, candidate: &str) -> usize {
    candidate.to_lowercase().chars().zip(word.chars()).take_while(|(wanted, found)| wanted == found).count()
}

/// A slip of the fingers changes a third of a word at most; what differs by more is another word.
fn edits_max(chars: usize) -> usize {
    chars.div_ceil(3)
}

/// A hint of the form "did you mean `x`"; empty when nothing is near.
pub fn did_you_mean<'a>(word: &str, candidates: impl IntoIterator<Item = &'a str>) -> String {
    nearest(word, candidates).map(|near| format!("did you mean `{near}`")).unwrap_or_default()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_typo_finds_its_word_and_nonsense_finds_none() {
        let words = ["variables", "description", "deploymentId"];
        assert_eq!(nearest("varaibles", words), Some("variables"));
        assert_eq!(nearest("deploymentid", words), Some("deploymentId"));
        assert_eq!(nearest("targets", ["tags", "targetArns"]), Some("targetArns"), "both are three edits away");
        for other in ["zzz", "color", "tables", "desk", "deployed"] {
            assert_eq!(nearest(other, words), None, "{other}");
        }
    }
}
