//! Checks the manual's word budgets, and that it describes only the current release.

use std::fs;

use sluice_tidy::{Metadata, files};

const GUIDE_WORDS_MAX: usize = 1_200;
const GUIDES_WORDS_MAX: usize = 50_000;
const REFERENCE_WORDS_MAX: usize = 30_000;
const README_WORDS_MAX: usize = 1_000;
const CAUTIONS_MAX: usize = 5;

/// The indexes, and the pages for developers.
const WITHOUT_BUDGET: [&str; 5] =
    ["README.md", "reference/README.md", "architecture.md", "contributing.md", "limiter.md"];
/// A benchmark names the build that it measured.
const WITH_RELEASES: [&str; 2] = ["upgrading.md", "benchmarks.md"];

struct Page {
    /// The path within the manual.
    name: String,
    text: String,
}

impl Page {
    fn is_guide(&self) -> bool {
        !self.name.starts_with("reference/") && self.name != "benchmarks.md"
    }
}

/// Returns the guides and the written reference.
fn written_pages() -> Vec<Page> {
    let manual = Metadata::read().root().join("deploy/docs");
    let mut pages = Vec::new();
    for file in files(&manual, &[".md"]) {
        let name = file.strip_prefix(&manual).unwrap().display().to_string();
        let text = fs::read_to_string(&file).unwrap();
        if !WITHOUT_BUDGET.contains(&name.as_str()) && !text.contains("<!-- generated") {
            pages.push(Page { name, text });
        }
    }
    assert!(pages.len() > 50, "only {} pages were found", pages.len());
    pages
}

/// Counts the words of prose and code, without HTML comments and the punctuation of tables and lists.
fn word_count(text: &str) -> usize {
    let visible = text.split("<!--").map(|part| part.split_once("-->").map_or(part, |(_, after)| after));
    visible.flat_map(str::split_whitespace).filter(|word| word.contains(char::is_alphanumeric)).count()
}

#[test]
fn each_guide_is_short_and_has_keywords() {
    let mut faults = Vec::new();
    for Page { name, text } in written_pages().into_iter().filter(Page::is_guide) {
        let words = word_count(&text);
        if words > GUIDE_WORDS_MAX {
            faults.push(format!("{name} has {words} words; move edge cases to the reference"));
        }
        let section = text.split("\n## ").find(|section| section.starts_with("Cautions\n")).unwrap_or_default();
        let cautions = section.matches("\n- ").count();
        if cautions > CAUTIONS_MAX {
            faults.push(format!("{name} has {cautions} cautions; choose {CAUTIONS_MAX}"));
        }
        if !text.contains("<!-- keywords: ") {
            faults.push(format!("{name} has no keywords for the search"));
        }
    }
    assert!(faults.is_empty(), "{faults:#?}");
}

#[test]
fn no_part_of_the_manual_grows_past_its_limit() {
    let (guides, reference): (Vec<_>, Vec<_>) = written_pages().into_iter().partition(Page::is_guide);
    let total = |pages: &[Page]| pages.iter().map(|page| word_count(&page.text)).sum();
    let readme = fs::read_to_string(Metadata::read().root().join("README.md")).unwrap();
    for (part, words, budget) in [
        ("the guides", total(&guides), GUIDES_WORDS_MAX),
        ("the written reference", total(&reference), REFERENCE_WORDS_MAX),
        ("the README", word_count(&readme), README_WORDS_MAX),
    ] {
        assert!(words <= budget, "expected at most {budget} words in {part}, found {words}");
    }
}

/// Returns whether a line mentions a feature level or one of the `releases`.
fn names_history(line: &str, releases: &[&str]) -> bool {
    let line = line.to_lowercase();
    let has_level = line.contains("feature level")
        || line.split(" level ").skip(1).any(|rest| rest.starts_with(|first: char| first.is_ascii_digit()));
    // A whole number is compared, because an address such as 10.0.1.0 contains a version.
    let mut numbers = line.split(|letter: char| !letter.is_ascii_digit() && letter != '.');
    has_level || numbers.any(|number| releases.contains(&number.trim_end_matches('.')))
}

#[test]
fn only_the_upgrade_page_names_earlier_releases_and_feature_levels() {
    let list = fs::read_to_string(Metadata::read().root().join("tests/data/releases.txt")).unwrap();
    let versions = list.lines().filter_map(|line| line.split(' ').next());
    let releases: Vec<_> = versions.filter(|version| *version != env!("CARGO_PKG_VERSION")).collect();
    assert!(names_history("Before 0.1.0.", &releases) && names_history("from level 4", &releases));
    assert!(!names_history("10.0.1.0/24", &releases));

    let mut found = Vec::new();
    for Page { name, text } in written_pages() {
        if !WITH_RELEASES.contains(&name.as_str()) {
            let lines = text.lines().filter(|line| names_history(line, &releases));
            found.extend(lines.map(|line| format!("{name}: {line}")));
        }
    }
    assert!(found.is_empty(), "move these to the upgrade page or the changelog: {found:#?}");
}
