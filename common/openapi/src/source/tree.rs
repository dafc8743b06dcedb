//! Builds the tree of a document from parser events, with limits on nesting and alias expansion.

use std::{
    borrow::Cow,
    collections::{HashMap, HashSet},
    rc::Rc,
};

use sluice_model::limits::IMPORT_BYTES_MAX;

use super::{
    Rules, Syntax,
    event::{Event, Properties, Sink},
    excerpt,
    scalar::{Scalar, ScalarKind},
};

/// The maximum number of keys and values that expanding a file's YAML aliases may produce. It limits memory use.
const REPEATED_VALUES_MAX: usize = 250_000;
/// The maximum nesting depth of lists and mappings after alias expansion. `serde_json` has the same limit.
const DEPTH_MAX: usize = 128;
/// The maximum length of a mapping key in bytes. Keys are limited because each is copied into the field paths of all its descendants.
const KEY_BYTES_MAX: usize = 16 * 1024;

/// A parsed document, or a part of one. A [`Resolver`](super::Resolver) converts it to a JSON value.
#[derive(Debug, Clone)]
pub struct Tree<'a>(pub(super) Content<'a>);

pub(super) type Entries<'a> = Vec<(Cow<'a, str>, Tree<'a>)>;

#[derive(Debug, Clone)]
pub(super) enum Content<'a> {
    Scalar(Scalar<'a>),
    List(Vec<Tree<'a>>),
    Mapping(Entries<'a>),
    /// A node with a tag such as `!Ref`.
    Tagged(Box<(String, Tree<'a>)>),
    /// An anchored node, or an alias of it.
    Shared(Rc<Tree<'a>>),
}

impl<'a> Tree<'a> {
    /// Returns a field of a mapping.
    pub fn get(&self, key: &str) -> Option<&Self> {
        match self.content() {
            Content::Mapping(entries) => entries.iter().find(|(name, _)| name == key).map(|(_, value)| value),
            _ => None,
        }
    }

    /// Returns the items of a list; empty for any other node.
    pub fn items(&self) -> &[Self] {
        match self.content() {
            Content::List(items) => items,
            _ => &[],
        }
    }

    /// Returns the text of an untagged scalar.
    pub fn as_str(&self) -> Option<&str> {
        match self.content() {
            Content::Scalar(scalar) => Some(&scalar.text),
            _ => None,
        }
    }

    pub(super) fn is_null(&self) -> bool {
        matches!(self.content(), Content::Scalar(Scalar { kind: ScalarKind::Null, .. }))
    }

    /// Returns the content, following aliases.
    pub(super) fn content(&self) -> &Content<'a> {
        match &self.0 {
            Content::Shared(tree) => tree.content(),
            content => content,
        }
    }

    fn into_content(self) -> Content<'a> {
        match self.0 {
            Content::Shared(tree) => Rc::unwrap_or_clone(tree).into_content(),
            content => content,
        }
    }
}

/// The size of a node after alias expansion.
#[derive(Clone, Copy, Default)]
struct Size {
    values: usize,
    bytes: usize,
    depth: usize,
}

/// A list or mapping that is still being parsed.
struct Frame<'a> {
    collection: Collection<'a>,
    properties: Properties,
    size: Size,
}

enum Collection<'a> {
    List(Vec<Tree<'a>>),
    Mapping(MappingBuilder<'a>),
}

pub(super) struct TreeBuilder<'a> {
    syntax: Syntax,
    rules: Rules,
    /// The number of additional non-empty YAML documents that the file is allowed to contain.
    documents_left: usize,
    documents: Vec<Tree<'a>>,
    stack: Vec<Frame<'a>>,
    anchors: HashMap<usize, (Rc<Tree<'a>>, Size)>,
    repeated: Size,
}

impl<'a> TreeBuilder<'a> {
    pub(super) fn new(syntax: Syntax, rules: Rules, documents_max: usize) -> Self {
        Self {
            syntax,
            rules,
            documents_left: documents_max,
            documents: Vec::new(),
            stack: Vec::new(),
            anchors: HashMap::new(),
            repeated: Size::default(),
        }
    }

    pub(super) fn finish(self) -> Vec<Tree<'a>> {
        self.documents
    }

    fn start(&mut self, collection: Collection<'a>, properties: Properties) -> Result<(), String> {
        self.check_depth(1)?;
        self.stack.push(Frame { collection, properties, size: Size { values: 1, bytes: 0, depth: 1 } });
        Ok(())
    }

    fn end(&mut self) -> Result<(), String> {
        let Some(Frame { collection, properties, size }) = self.stack.pop() else { return Ok(()) };
        let content = match collection {
            Collection::List(items) => Content::List(compact(items)),
            Collection::Mapping(mapping) => Content::Mapping(compact(mapping.finish())),
        };
        self.add(content, properties, size)
    }

    fn alias(&mut self, anchor: usize) -> Result<(), String> {
        let (tree, size) =
            self.anchors.get(&anchor).cloned().ok_or("a YAML alias cannot be used inside its own anchor")?;
        self.repeated.values += size.values;
        self.repeated.bytes += size.bytes;
        if self.repeated.values > REPEATED_VALUES_MAX || self.repeated.bytes > IMPORT_BYTES_MAX {
            let mebibytes = IMPORT_BYTES_MAX >> 20;
            return Err(format!("YAML aliases expand to more than {REPEATED_VALUES_MAX} values or {mebibytes} MiB"));
        }
        self.check_depth(size.depth)?;
        self.add(Content::Shared(tree), Properties::default(), size)
    }

    fn check_depth(&self, added: usize) -> Result<(), String> {
        if self.stack.len() + added > DEPTH_MAX {
            return Err(format!("lists and mappings are nested more than {DEPTH_MAX} deep"));
        }
        Ok(())
    }

    /// Adds a complete node to its parent.
    fn add(&mut self, content: Content<'a>, properties: Properties, size: Size) -> Result<(), String> {
        let mut tree = Tree(content);
        if let Some(tag) = properties.tag {
            tree = Tree(Content::Tagged(Box::new((tag, tree))));
        }
        if let Some(anchor) = properties.anchor {
            let shared = Rc::new(tree);
            self.anchors.insert(anchor, (shared.clone(), size));
            tree = Tree(Content::Shared(shared));
        }
        let Some(parent) = self.stack.last_mut() else {
            self.documents.push(tree);
            return Ok(());
        };
        parent.size.values += size.values;
        parent.size.bytes += size.bytes;
        parent.size.depth = parent.size.depth.max(size.depth + 1);
        match &mut parent.collection {
            Collection::List(items) => items.push(tree),
            Collection::Mapping(mapping) => mapping.add(tree, self.syntax, self.rules)?,
        }
        Ok(())
    }
}

/// Shrinks a vector to its length to save memory. A one-item vector would otherwise hold capacity for four.
fn compact<T>(mut items: Vec<T>) -> Vec<T> {
    items.shrink_to_fit();
    items
}

impl<'a> Sink<'a> for TreeBuilder<'a> {
    fn rules(&self) -> Rules {
        self.rules
    }

    fn accept(&mut self, event: Event<'a>) -> Result<(), String> {
        if self.stack.is_empty() && !matches!(event, Event::Scalar(Scalar { kind: ScalarKind::Null, .. }, _)) {
            self.documents_left =
                self.documents_left.checked_sub(1).ok_or("the file contains more than one YAML document")?;
        }
        match event {
            Event::Scalar(scalar, properties) => {
                let size = Size { values: 1, bytes: scalar.text.len(), depth: 0 };
                self.add(Content::Scalar(scalar), properties, size)
            }
            Event::StartList(properties) => self.start(Collection::List(Vec::new()), properties),
            Event::StartMapping(properties) => self.start(Collection::Mapping(MappingBuilder::default()), properties),
            Event::End => self.end(),
            Event::Alias(anchor) => self.alias(anchor),
        }
    }
}

#[derive(Default)]
struct MappingBuilder<'a> {
    entries: Entries<'a>,
    /// The key whose value comes next.
    key: Option<Scalar<'a>>,
    /// The mapping's keys so far, used to detect duplicates in YAML. Duplicate JSON keys are detected later, by the resolver.
    keys: HashSet<Cow<'a, str>>,
    /// Entries from merge keys, in order of precedence.
    merged: Entries<'a>,
}

impl<'a> MappingBuilder<'a> {
    fn add(&mut self, tree: Tree<'a>, syntax: Syntax, rules: Rules) -> Result<(), String> {
        match self.key.take() {
            None => self.add_key(tree, syntax, rules),
            Some(key) if key.kind == ScalarKind::MergeKey => self.merge(tree),
            Some(key) => {
                self.entries.push((key.text, tree));
                Ok(())
            }
        }
    }

    fn add_key(&mut self, tree: Tree<'a>, syntax: Syntax, rules: Rules) -> Result<(), String> {
        let key = match tree.into_content() {
            Content::Scalar(key) => key,
            Content::Tagged(tagged) => return Err(format!("a YAML key cannot have the tag `{}`", excerpt(&tagged.0))),
            _ => return Err("a YAML key cannot be a list or a mapping".to_owned()),
        };
        if key.text.len() > KEY_BYTES_MAX {
            return Err(format!("the key `{}` has more than {KEY_BYTES_MAX} bytes", excerpt(&key.text)));
        }
        let is_repeated =
            syntax == Syntax::Yaml && key.kind != ScalarKind::MergeKey && !self.keys.insert(key.text.clone());
        if is_repeated && rules == Rules::Strict {
            return Err(format!("the key `{}` appears twice", excerpt(&key.text)));
        }
        self.key = Some(key);
        Ok(())
    }

    fn merge(&mut self, tree: Tree<'a>) -> Result<(), String> {
        match tree.into_content() {
            Content::Mapping(entries) => self.merged.extend(entries),
            Content::List(items) => items.into_iter().try_for_each(|item| self.merge(item))?,
            Content::Scalar(Scalar { kind: ScalarKind::Null, .. }) => {}
            Content::Tagged(tagged) => {
                return Err(format!(
                    "the YAML merge key `<<` cannot merge a value with the tag `{}`",
                    excerpt(&tagged.0)
                ));
            }
            _ => return Err("the YAML merge key `<<` requires a mapping or a list of mappings".to_owned()),
        }
        Ok(())
    }

    fn finish(self) -> Entries<'a> {
        let Self { mut entries, mut keys, merged, .. } = self;
        entries.extend(merged.into_iter().filter(|(key, _)| keys.insert(key.clone())));
        entries
    }
}
