//! Checks the top level of a large file without loading it.
//!
//! Each loaded key or value takes about 100 bytes. This pass retains only the top-level keys, so a file that is
//! malformed, of the wrong kind or mostly punctuation is rejected at little more than the cost of its text.

use super::{
    Syntax, SyntaxError,
    event::{Event, Sink},
    excerpt, parse,
    scalar::ScalarKind,
};

/// Files up to this size skip the streaming pre-check. Loading them fully is cheap, and finds all problems instead of only the first.
const SMALL_FILE_BYTES: usize = 256 * 1024;
/// The maximum number of keys and values in a file, however large it is.
const VALUES_MAX: usize = 5_000_000;
/// The base limit on the number of keys and values in a file. Larger files are allowed more.
const VALUES_BASE: usize = 150_000;
/// A file may contain one extra key or value per this many bytes. For comparison, GitHub's minified OpenAPI file averages 14.
const BYTES_PER_VALUE: usize = 5;
/// The maximum number of top-level fields in one document.
const FIELDS_MAX: usize = 10_000;

/// A summary of the top level of a JSON or YAML document, built without loading the document.
#[derive(Debug, Default)]
pub struct Outline {
    /// The type of the document.
    pub shape: Shape,
    /// The fields, if the document is a mapping.
    pub fields: Vec<Field>,
    /// Whether the last field has its key but not yet its value.
    awaits_value: bool,
}

/// A top-level field.
#[derive(Debug)]
pub struct Field {
    /// The field's name, truncated if it is long.
    pub key: String,
    /// The type of the value.
    pub shape: Shape,
    /// The number of keys and values inside the value.
    pub size: usize,
}

/// The type of a node.
#[derive(Debug, Default, PartialEq, Eq)]
pub enum Shape {
    /// Null, or empty.
    #[default]
    Null,
    /// Any other scalar. Long text is shortened.
    Scalar(String),
    /// A list.
    List,
    /// A mapping.
    Mapping,
    /// An alias or a tagged scalar, whose type is known only after loading.
    Unknown,
}

impl Outline {
    /// Returns the field with this key.
    pub fn field(&self, key: &str) -> Option<&Field> {
        self.fields.iter().find(|field| field.key == key)
    }

    /// Records a node that starts `depth` levels below the root.
    fn record(&mut self, depth: usize, event: &Event<'_>) -> Result<(), String> {
        if depth == 0 {
            *self = Self { shape: shape(event), ..Self::default() };
        } else if depth == 1 && !self.awaits_value {
            if self.fields.len() == FIELDS_MAX {
                return Err(format!("the document has more than {FIELDS_MAX} top-level fields"));
            }
            let key = if let Event::Scalar(key, _) = event { excerpt(&key.text) } else { String::new() };
            self.fields.push(Field { key, shape: Shape::Null, size: 0 });
            self.awaits_value = true;
        } else if let Some(field) = self.fields.last_mut() {
            if depth == 1 {
                field.shape = shape(event);
                self.awaits_value = false;
            } else {
                field.size += 1;
            }
        }
        Ok(())
    }
}

fn shape(event: &Event<'_>) -> Shape {
    match event {
        Event::Scalar(_, properties) if properties.tag.is_some() => Shape::Unknown,
        Event::Scalar(scalar, _) if scalar.kind == ScalarKind::Null => Shape::Null,
        Event::Scalar(scalar, _) => Shape::Scalar(excerpt(&scalar.text)),
        Event::StartList(_) => Shape::List,
        Event::StartMapping(_) => Shape::Mapping,
        Event::Alias(_) | Event::End => Shape::Unknown,
    }
}

/// Describes the kind of file that a caller expects.
pub trait Expectation {
    /// The reason for a rejection.
    type Error: From<SyntaxError>;

    /// Words that identify the expected kind of file. A valid file contains at least one of them.
    const KEYWORDS: &'static [&'static str];
    /// The name of the top-level field that holds a list of nested documents, if the file format has one.
    const LIST_FIELD: Option<&'static str> = None;

    /// Returns the error for a file or document that is of a different kind altogether.
    fn wrong_kind(&self) -> Self::Error;

    /// Returns the error for a file that has too many keys and values.
    fn too_large(&self, message: String) -> Self::Error {
        SyntaxError { line: 1, column: 1, message }.into()
    }

    /// Validates the top-level fields of one document. Documents nested under `LIST_FIELD` are validated before their parent.
    ///
    /// # Errors
    /// The reason to reject the file.
    fn check(&mut self, outline: &Outline) -> Result<(), Self::Error>;
}

/// Checks the syntax of a large file and the top level of its documents. Small files always pass.
///
/// # Errors
/// The first problem.
pub fn check<E: Expectation>(text: &str, syntax: Syntax, expectation: &mut E) -> Result<(), E::Error> {
    if text.len() <= SMALL_FILE_BYTES {
        return Ok(());
    }
    scan(text, syntax, expectation).map(drop)
}

/// The numbers of a file's nodes, from which callers estimate the memory for loading it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct NodeCounts {
    /// All keys and values.
    pub values: usize,
    /// The lists and mappings.
    pub collections: usize,
    /// The lists and mappings two or three levels below the root. In an API description, these are paths, operations and components.
    pub definitions: usize,
    /// The YAML aliases. The other numbers do not include their expansion.
    pub aliases: usize,
}

/// Like [`check`], for a file of any size. Also counts its nodes.
pub(crate) fn scan<E: Expectation>(text: &str, syntax: Syntax, expectation: &mut E) -> Result<NodeCounts, E::Error> {
    if !E::KEYWORDS.iter().any(|keyword| text.contains(keyword)) || starts_with_scalar(text, syntax) {
        return Err(expectation.wrong_kind());
    }
    let mut scanner =
        Scanner { expectation, rejection: None, outlines: Default::default(), depth: 0, counts: NodeCounts::default() };
    parse(text, syntax, &mut scanner).map_err(|error| scanner.rejection.take().unwrap_or_else(|| error.into()))?;
    let values = scanner.counts.values;
    let limit = VALUES_BASE + text.len() / BYTES_PER_VALUE;
    if values > limit {
        let message = format!("the file has {values} keys and values, but the limit for its size is {limit}");
        return Err(scanner.expectation.too_large(message));
    }
    Ok(scanner.counts)
}

/// Returns whether the file's root is a scalar, judging by its first lines. This detects CSV and log files before the YAML parser copies
/// them into one huge string.
fn starts_with_scalar(text: &str, syntax: Syntax) -> bool {
    struct FirstNode(Shape);

    impl Sink<'_> for FirstNode {
        fn accept(&mut self, event: Event<'_>) -> Result<(), String> {
            self.0 = shape(&event);
            Err(String::new())
        }
    }

    let line_end = text.bytes().take(SMALL_FILE_BYTES).rposition(|byte| byte == b'\n');
    let end = line_end.or_else(|| (0..=SMALL_FILE_BYTES).rfind(|end| text.is_char_boundary(*end)));
    let mut first = FirstNode(Shape::Null);
    // The sink always stops the parser, so the result carries no information.
    drop(parse(&text[..end.unwrap_or_default()], syntax, &mut first));
    matches!(first.0, Shape::Scalar(_))
}

struct Scanner<'e, E: Expectation> {
    expectation: &'e mut E,
    rejection: Option<E::Error>,
    /// The summaries being built: one for the current document, and one for the current item under `LIST_FIELD`.
    outlines: [Outline; 2],
    /// The number of lists and mappings that enclose the current position.
    depth: usize,
    counts: NodeCounts,
}

impl<E: Expectation> Scanner<'_, E> {
    /// Returns the index of the outline that the current position belongs to, and the depth within that outline.
    fn position(&self) -> (usize, usize) {
        let is_list = |field: &Field| Some(field.key.as_str()) == E::LIST_FIELD && field.shape == Shape::List;
        let is_listed = self.depth >= 2 && self.outlines[0].fields.last().is_some_and(is_list);
        if is_listed { (1, self.depth - 2) } else { (0, self.depth) }
    }

    fn reject(&mut self, error: E::Error) -> String {
        self.rejection = Some(error);
        String::new()
    }
}

impl<E: Expectation> Sink<'_> for Scanner<'_, E> {
    fn accept(&mut self, event: Event<'_>) -> Result<(), String> {
        if matches!(event, Event::End) {
            self.depth = self.depth.saturating_sub(1);
            let (index, 0) = self.position() else { return Ok(()) };
            return self.expectation.check(&self.outlines[index]).map_err(|error| self.reject(error));
        }
        self.counts.values += 1;
        if self.counts.values > VALUES_MAX {
            let message = format!("the file has more than {VALUES_MAX} keys and values");
            return Err(self.reject(self.expectation.too_large(message)));
        }
        let (index, depth) = self.position();
        self.outlines[index].record(depth, &event)?;
        if matches!(self.outlines[index].shape, Shape::Scalar(_) | Shape::List) {
            return Err(self.reject(self.expectation.wrong_kind()));
        }
        self.counts.aliases += usize::from(matches!(event, Event::Alias(_)));
        if matches!(event, Event::StartList(_) | Event::StartMapping(_)) {
            self.counts.collections += 1;
            self.counts.definitions += usize::from(matches!(self.depth, 2 | 3));
            self.depth += 1;
        }
        Ok(())
    }
}
