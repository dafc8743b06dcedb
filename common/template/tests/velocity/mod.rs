//! Mapping templates against Java: Velocity 1.7 with Jayway's JSONPath, set as AWS has them, render the same cases, and the
//! bytes are compared.
//!
//! Cases come from the grammar in `grammar.txt`, one for each seed; `SEED=7,8 cargo test -p sluice-template --test template --
//! --nocapture the_seed_of_the_environment` shows some of them. Differences that are meant stand in `accepted.rs`. What AWS itself
//! documents or was seen to do stands in `aws.toml`, and runs without Java too.

mod accepted;
mod aws;
mod case;
mod generate;
mod grammar;
mod java;
mod oracle;
mod shrink;

use std::{
    collections::BTreeMap,
    env,
    fmt::Write as _,
    ops::Range,
    sync::atomic::{AtomicU64, Ordering},
    thread,
};

use self::{
    accepted::{ACCEPTED, ACCEPTED_MAX},
    generate::{Counts, case},
    grammar::Grammar,
    oracle::Oracle,
    shrink::Difference,
};

/// Cases that are made, then asked, at a time in the long run.
const BATCH: u64 = 1000;
/// How many batches are on their way at once there: while one waits for Java, another is rendered here.
const WORKERS: usize = 3;
/// Differences that are made small and shown.
const SHOWN_MAX: usize = 20;
/// Of the long run: 100,000, and those of which Java's answer is doubtful.
const CASES: u64 = 110_000;
/// In the long run each form of the grammar is used as often at least.
const USES_MIN: u64 = 500;

#[test]
fn templates_render_as_aws_documents_it() {
    let wrong = aws::cases().into_iter().filter_map(|(says, case, aws)| {
        let ours = case.render();
        (!ours.is_as(&aws)).then(|| format!("{says}\n    aws  {aws:?}\n    ours {ours:?}\n"))
    });
    let wrong: String = wrong.collect();
    assert!(wrong.is_empty(), "{wrong}");
}

#[test]
fn templates_render_as_java_renders_them() {
    let Some(mut oracle) = trusted("templates_render_as_java_renders_them") else { return };
    let grammar = Grammar::read();
    let seen = Seen::new(&grammar);
    seen.look(&mut oracle, &grammar, 0..3000).report(&mut oracle, &grammar);
}

#[test]
#[ignore = "slow: 110,000 templates, each rendered twice"]
fn every_form_of_the_language_renders_as_java_renders_it() {
    let Some(mut oracle) = trusted("every_form_of_the_language_renders_as_java_renders_it") else { return };
    let grammar = Grammar::read();
    // Each worker with a Java of its own takes the next batch until there is none.
    let next = AtomicU64::new(0);
    let work = || {
        let mut oracle = Oracle::start("every_form_of_the_language_renders_as_java_renders_it").expect("it did start");
        let mut seen = Seen::new(&grammar);
        loop {
            let start = next.fetch_add(BATCH, Ordering::Relaxed);
            if start >= CASES {
                return seen;
            }
            seen = seen.look(&mut oracle, &grammar, start..CASES.min(start + BATCH));
            eprintln!("{start}: {} differ so far", seen.found.len());
        }
    };
    let seen = thread::scope(|scope| {
        let workers: Vec<_> = (0..WORKERS).map(|_| scope.spawn(work)).collect();
        workers.into_iter().map(|worker| worker.join().unwrap()).reduce(Seen::and).unwrap()
    });
    let table = seen.counts.table(&grammar);
    seen.report(&mut oracle, &grammar);
    let rare: Vec<_> = table.into_iter().filter(|(_, count)| *count < USES_MIN).collect();
    assert!(rare.is_empty(), "used less than {USES_MIN} times: {rare:#?}");
}

#[test]
fn the_seed_of_the_environment() {
    let Ok(seeds) = env::var("SEED") else { return };
    let Some(mut oracle) = Oracle::start("the_seed_of_the_environment") else { return };
    let grammar = Grammar::read();
    for seed in seeds.split(',') {
        let case = case(&grammar, seed.parse().unwrap(), &mut Counts::new(&grammar));
        let java = oracle.answers(std::slice::from_ref(&case)).remove(0);
        eprintln!("{}\n{}\njava {java:?}\nours {:?}", case.template, case.line(), case.render());
        assert!(java.is_as(&case.render()), "SEED={seed}");
    }
}

#[test]
fn few_differences_are_accepted_and_each_has_its_reason() {
    assert!(ACCEPTED.len() <= ACCEPTED_MAX);
    assert!(ACCEPTED.iter().all(|accepted| !accepted.what.is_empty() && !accepted.reason.is_empty()));
}

/// Java, once it has answered what AWS documents as AWS does.
fn trusted(test: &str) -> Option<Oracle> {
    let mut oracle = Oracle::start(test)?;
    let (cases, aws): (Vec<_>, Vec<_>) = aws::cases().into_iter().map(|(_, case, aws)| (case, aws)).unzip();
    for ((case, aws), java) in cases.iter().zip(aws).zip(oracle.answers(&cases)) {
        assert!(java.is_as(&aws), "{}: aws {aws:?}, java {java:?}", case.template);
    }
    Some(oracle)
}

/// What became of the cases so far.
struct Seen {
    cases: u64,
    /// Java refuses them.
    failures: u64,
    accepted: [u64; ACCEPTED_MAX],
    found: Vec<(u64, Difference)>,
    counts: Counts,
}

impl Seen {
    fn new(grammar: &Grammar) -> Self {
        Self { cases: 0, failures: 0, accepted: [0; ACCEPTED_MAX], found: Vec::new(), counts: Counts::new(grammar) }
    }

    /// Compares both sides on these seeds too.
    fn look(mut self, oracle: &mut Oracle, grammar: &Grammar, seeds: Range<u64>) -> Self {
        let cases: Vec<_> = seeds.clone().map(|seed| case(grammar, seed, &mut self.counts)).collect();
        self.cases += seeds.end - seeds.start;
        let answers = oracle.answers(&cases);
        for ((seed, case), java) in seeds.zip(cases).zip(answers) {
            self.failures += u64::from(matches!(java, case::Answer::Failed(_)));
            let Some(difference) = Difference::of(case, java) else { continue };
            match ACCEPTED.iter().position(|accepted| accepted.covers(&difference, oracle)) {
                Some(at) => self.accepted[at] += 1,
                None => self.found.push((seed, difference)),
            }
        }
        self
    }

    fn and(mut self, other: Self) -> Self {
        self.cases += other.cases;
        self.failures += other.failures;
        self.accepted.iter_mut().zip(other.accepted).for_each(|(count, more)| *count += more);
        self.found.extend(other.found);
        self.counts.add(&other.counts);
        self
    }

    /// Prints the table of productions; fails where both sides differ on a seed, and shows the most frequent causes first.
    fn report(self, oracle: &mut Oracle, grammar: &Grammar) {
        self.counts.table(grammar).iter().for_each(|(production, count)| eprintln!("{count:>8}  {production}"));
        eprintln!("{} cases, of which java refuses {}", self.cases, self.failures);
        for (difference, count) in ACCEPTED.iter().zip(self.accepted) {
            eprintln!("{count:>8}  accepted: {} ({})", difference.what, difference.reason);
        }
        let differ = self.found.len();
        assert!(differ == 0, "{differ} cases differ\n{}", causes(oracle, self.found));
    }
}

/// The first differences, made small, those that look alike together.
fn causes(oracle: &mut Oracle, found: Vec<(u64, Difference)>) -> String {
    let mut alike: BTreeMap<String, Vec<(u64, Difference)>> = BTreeMap::new();
    for (seed, difference) in found.into_iter().take(SHOWN_MAX) {
        let small = difference.shrink(oracle);
        let shape = small.case.template.replace(|c: char| c.is_ascii_digit(), "0");
        alike.entry(shape).or_default().push((seed, small));
    }
    let mut causes: Vec<_> = alike.into_values().collect();
    causes.sort_by_key(|cause| std::cmp::Reverse(cause.len()));
    let mut shown = String::new();
    for cause in causes {
        let (seed, small) = &cause[0];
        let Difference { case, java, ours } = small;
        writeln!(shown, "\n{} like SEED={seed}: {:?} with body {:?}", cause.len(), case.template, case.body).unwrap();
        writeln!(shown, "    java {java:?}\n    ours {ours:?}").unwrap();
    }
    shown
}
