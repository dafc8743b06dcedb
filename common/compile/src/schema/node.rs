//! One schema, compiled: what a value must obey, and which schemas its items and members have.
//!
//! Schemas refer to each other by number, so that what is referred to is compiled and held once, however many models and
//! methods use it.

use std::sync::Arc;

use super::{
    format::Format,
    number::Number,
    pattern::Pattern,
    tape::{NULL, STRING, Tape},
};

/// The number of a schema in its [`super::Schemas`].
pub(super) type NodeId = u32;

/// A compiled schema.
#[derive(Debug)]
pub(super) struct Node {
    /// The types it allows, as bits.
    pub(super) types: u8,
    /// In the order of their keywords.
    pub(super) rules: Box<[Rule]>,
    pub(super) members: Option<Box<Members>>,
    pub(super) items: Option<Box<Items>>,
}

/// A keyword that looks at a value as a whole. It holds for values of other types than its own.
#[derive(Debug)]
pub(super) enum Rule {
    AllOf(Box<[NodeId]>),
    AnyOf(Box<[NodeId]>),
    /// `if`, `then` and `else`.
    Conditional {
        condition: NodeId,
        then: Option<NodeId>,
        otherwise: Option<NodeId>,
    },
    Contains {
        schema: NodeId,
        min: u32,
        max: Option<u32>,
    },
    Dependencies(Box<[(Box<str>, Dependency)]>),
    Enum(Box<Tape<'static>>),
    Format(Format),
    MaxItems(u32),
    MaxLength(u32),
    MaxProperties(u32),
    Maximum(Box<Edge>),
    MinItems(u32),
    MinLength(u32),
    MinProperties(u32),
    Minimum(Box<Edge>),
    MultipleOf(Number),
    Not(NodeId),
    OneOf(Box<[NodeId]>),
    Pattern(Arc<Pattern>),
    PropertyNames(NodeId),
    Required(Box<[Box<str>]>),
    /// `unevaluatedItems` or `unevaluatedProperties` of the schema `owner`.
    Unevaluated {
        container: Container,
        owner: NodeId,
        schema: NodeId,
    },
    UniqueItems,
    /// A format that AWS's validator does not know: no rule, but told beside errors.
    UnknownFormat(Box<str>),
}

/// A type of value that has children.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Container {
    Array,
    Object,
}

/// What a member asks for by being there.
#[derive(Debug)]
pub(super) enum Dependency {
    /// Other members, sorted.
    Members(Box<[Box<str>]>),
    /// That the object has a schema too.
    Schema(NodeId),
}

/// A bound of numbers.
#[derive(Debug)]
pub(super) struct Edge {
    pub(super) number: Number,
    pub(super) side: Side,
}

/// Whether a bound is allowed itself.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Side {
    Inclusive,
    Exclusive,
}

/// The schemas of an object's members.
#[derive(Debug)]
pub(super) struct Members {
    /// Sorted by name.
    pub(super) named: Box<[(Box<str>, NodeId)]>,
    pub(super) matching: Box<[(Arc<Pattern>, NodeId)]>,
    pub(super) others: Others,
}

/// The schemas of a list's items.
#[derive(Debug)]
pub(super) struct Items {
    /// By place.
    pub(super) first: Box<[NodeId]>,
    pub(super) others: Others,
}

/// What holds for members and items that no other keyword speaks of.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Others {
    Allowed,
    Refused,
    Schema(NodeId),
}

impl Node {
    /// A schema that allows everything.
    pub(super) fn any() -> Self {
        Self { types: u8::MAX, rules: Box::default(), members: None, items: None }
    }

    /// The schemas that it applies to the very value that it is applied to.
    pub(super) fn in_place(&self) -> impl Iterator<Item = NodeId> {
        self.rules.iter().flat_map(|rule| {
            let (many, few): (&[NodeId], _) = match rule {
                Rule::AllOf(schemas) | Rule::AnyOf(schemas) | Rule::OneOf(schemas) => (schemas, [None; 3]),
                Rule::Not(schema) => (&[], [Some(*schema), None, None]),
                Rule::Conditional { condition, then, otherwise } => (&[], [Some(*condition), *then, *otherwise]),
                _ => (&[], [None; 3]),
            };
            let dependencies: &[(Box<str>, Dependency)] = if let Rule::Dependencies(all) = rule { all } else { &[] };
            let dependent = dependencies.iter().filter_map(|(_, dependency)| match dependency {
                Dependency::Schema(schema) => Some(*schema),
                Dependency::Members(_) => None,
            });
            many.iter().copied().chain(few.into_iter().flatten()).chain(dependent)
        })
    }

    /// Whether it describes a string, or anything at all, and not a structure.
    pub(super) fn describes_text(&self) -> bool {
        let is_text_rule = |rule: &Rule| {
            matches!(rule, Rule::MaxLength(_) | Rule::MinLength(_) | Rule::Pattern(_) | Rule::UnknownFormat(_))
        };
        let is_untyped = self.types == u8::MAX && self.members.is_none() && self.items.is_none();
        self.types & !NULL == STRING || (is_untyped && self.rules.iter().all(is_text_rule))
    }
}

impl Members {
    /// The schema of a name; patterns aside.
    pub(super) fn named(&self, name: &str) -> Option<NodeId> {
        let at = self.named.binary_search_by(|(known, _)| (**known).cmp(name)).ok()?;
        Some(self.named[at].1)
    }
}

impl Items {
    pub(super) fn at(&self, place: usize) -> Others {
        self.first.get(place).map_or(self.others, |schema| Others::Schema(*schema))
    }
}
