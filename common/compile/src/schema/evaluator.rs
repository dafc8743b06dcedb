//! Decides whether a value matches a schema.
//!
//! The number of steps is limited for any schema and body. Without the limit, two schemas that refer to each other
//! twice would visit a value 2^n times. `report` produces the error messages in a second pass, only for invalid bodies.

use std::cell::Cell;

use sluice_model::limits;

use super::{
    node::{AdditionalSchema, Dependency, Inclusivity, Items, Members, Node, NodeId, NumericLimit, Rule, is_same_name},
    number::Number,
    tape::{Entry, Tape},
};

/// Evaluates schemas against one parsed body.
pub(super) struct Evaluator<'a> {
    pub(super) nodes: &'a [Node],
    pub(super) tape: &'a Tape<'a>,
    steps_left: Cell<u64>,
    /// Whether validation used a keyword that duplicate property names could bypass, such as `not`.
    needs_unique_names: Cell<bool>,
}

impl<'a> Evaluator<'a> {
    pub(super) fn new(nodes: &'a [Node], tape: &'a Tape<'a>, body_bytes: usize) -> Self {
        let steps = limits::VALIDATION_STEPS_MAX + limits::VALIDATION_STEPS_PER_BYTE * body_bytes as u64;
        Self { nodes, tape, steps_left: Cell::new(steps), needs_unique_names: Cell::new(false) }
    }

    /// Returns whether duplicate property names make the validation result unreliable.
    ///
    /// The validator checks every duplicate, but a backend uses only one. That difference can let an invalid body pass `not`, `if` or
    /// `minProperties`.
    pub(super) fn is_ambiguous(&self) -> bool {
        self.needs_unique_names.get() && self.tape.has_repeated_name()
    }

    /// Returns whether a work limit was reached. Results computed after that are meaningless.
    pub(super) fn is_exhausted(&self) -> bool {
        self.steps_left.get() == 0
    }

    pub(super) fn steps_left(&self) -> u64 {
        self.steps_left.get()
    }

    pub(super) fn spend(&self, steps: usize) -> bool {
        self.steps_left.set(self.steps_left.get().saturating_sub(steps as u64));
        !self.is_exhausted()
    }

    /// Returns whether the value at index `at` matches the schema `id`. `depth` is the current recursion depth.
    #[inline(always)]
    pub(super) fn matches_schema(&self, id: NodeId, at: usize, depth: u32) -> bool {
        if depth == limits::VALIDATION_DEPTH_MAX {
            self.steps_left.set(0);
        }
        let node = &self.nodes[id as usize];
        if !self.spend(1) || node.types & self.tape.types(at) == 0 {
            return false;
        }
        for rule in &node.rules {
            if !self.satisfies(rule, at, depth) {
                return false;
            }
        }
        match (self.tape.entry(at), &node.members, &node.items) {
            (Entry::Object { .. }, Some(members), _) => self.members_match(members, at, depth + 1),
            (Entry::List { .. }, _, Some(items)) => self.items_match(items, at, depth + 1),
            _ => true,
        }
    }

    #[inline(never)]
    fn members_match(&self, members: &Members, at: usize, depth: u32) -> bool {
        let mut expected = 0;
        for (name, value) in self.tape.members(at) {
            let named = members.named_from(name, &mut expected);
            if !self.spend(1) {
                return false;
            }
            if let Some(schema) = named
                && !self.matches_schema(schema, value, depth)
            {
                return false;
            }
            let is_valid = if members.matching.is_empty() {
                named.is_some() || self.matches_other(members, value, depth)
            } else {
                self.matches_patterns(members, name, value, depth)
            };
            if !is_valid {
                return false;
            }
        }
        true
    }

    /// Applies `patternProperties` to a member, and `additionalProperties` if neither they nor `properties` match its name.
    #[inline(never)]
    fn matches_patterns(&self, members: &Members, name: &str, value: usize, depth: u32) -> bool {
        let mut is_known = members.named(name).is_some();
        for (pattern, schema) in &members.matching {
            if self.spend(name.len()) && pattern.matches(name) {
                is_known = true;
                if !self.matches_schema(*schema, value, depth) {
                    return false;
                }
            }
        }
        is_known || self.matches_other(members, value, depth)
    }

    /// Applies `additionalProperties` to a member.
    #[inline(never)]
    fn matches_other(&self, members: &Members, value: usize, depth: u32) -> bool {
        self.matches_additional(members.others, value, depth)
    }

    #[inline(never)]
    fn items_match(&self, items: &Items, at: usize, depth: u32) -> bool {
        self.tape.items(at).enumerate().all(|(index, item)| self.matches_additional(items.at(index), item, depth))
    }

    #[inline(always)]
    fn matches_additional(&self, others: AdditionalSchema, at: usize, depth: u32) -> bool {
        match others {
            AdditionalSchema::Allowed => true,
            AdditionalSchema::Refused => false,
            AdditionalSchema::Schema(schema) => self.matches_schema(schema, at, depth),
        }
    }

    /// Returns how many of `schemas` the value at index `at` matches.
    pub(super) fn count(&self, schemas: &[NodeId], at: usize, depth: u32) -> usize {
        schemas.iter().filter(|schema| self.matches_schema(**schema, at, depth + 1)).count()
    }

    /// Returns whether the value at index `at` satisfies `rule`. A rule for a different JSON type is always satisfied.
    #[inline(always)]
    pub(super) fn satisfies(&self, rule: &Rule, at: usize, depth: u32) -> bool {
        let text = || self.tape.text(at);
        let number = || if let Entry::Number(number) = self.tape.entry(at) { Some(*number) } else { None };
        match rule {
            // In JSON Schema, a keyword accepts every value of a type that it does not apply to.
            Rule::Maximum(edge) => number().is_none_or(|number| is_within(number.compare(edge.number), edge)),
            Rule::Minimum(edge) => number().is_none_or(|number| is_within(edge.number.compare(number), edge)),
            Rule::MultipleOf(divisor) => number().is_none_or(|number| number.is_multiple_of(*divisor)),
            Rule::MaxLength(max) => text().is_none_or(|text| !self.has_length(text, *max as usize + 1)),
            Rule::MinLength(min) => text().is_none_or(|text| self.has_length(text, *min as usize)),
            Rule::Pattern(pattern) => text().is_none_or(|text| self.spend(text.len()) && pattern.matches(text)),
            Rule::Format(format) => text().is_none_or(|text| self.spend(text.len() / 8) && format.fits(text)),
            _ => self.satisfies_compound(rule, at, depth),
        }
    }

    /// Evaluates the rules that are not specific to strings or numbers. They are separate, so that the frequent rules need no call.
    #[inline(never)]
    fn satisfies_compound(&self, rule: &Rule, at: usize, depth: u32) -> bool {
        if matches!(rule, Rule::Not(_) | Rule::Conditional { .. } | Rule::MinProperties(_)) {
            self.needs_unique_names.set(true);
        }
        match rule {
            Rule::AllOf(schemas) => schemas.iter().all(|schema| self.matches_schema(*schema, at, depth + 1)),
            Rule::AnyOf(schemas) => schemas.iter().any(|schema| self.matches_schema(*schema, at, depth + 1)),
            Rule::OneOf(schemas) => self.count(schemas, at, depth) == 1,
            Rule::Not(schema) => !self.matches_schema(*schema, at, depth + 1),
            Rule::Enum(values) => {
                let mut values_at = values.items(0);
                values_at.any(|value| self.spend(1) && self.tape.equals(at, values, value))
            }
            Rule::Conditional { condition, then, otherwise } => {
                let branch = if self.matches_schema(*condition, at, depth + 1) { then } else { otherwise };
                branch.is_none_or(|branch| self.matches_schema(branch, at, depth + 1))
            }
            Rule::Unevaluated { container, owner, schema } => {
                self.unevaluated_hold(*container, *owner, *schema, at, depth)
            }
            Rule::UnknownFormat(_) => true,
            _ => match self.tape.entry(at) {
                Entry::List { count, .. } => match rule {
                    Rule::MaxItems(most) => count <= most,
                    Rule::MinItems(least) => count >= least,
                    Rule::UniqueItems => self.are_unique(at),
                    Rule::Contains { schema, min, max } => {
                        let matching =
                            self.tape.items(at).filter(|item| self.matches_schema(*schema, *item, depth + 1)).count();
                        matching >= *min as usize && max.is_none_or(|max| matching <= max as usize)
                    }
                    _ => true,
                },
                Entry::Object { count, .. } => match rule {
                    Rule::MaxProperties(most) => count <= most,
                    Rule::MinProperties(least) => count >= least,
                    Rule::Required(names) => self.has_all(names, at),
                    // On the tape, a name is the entry before its value.
                    Rule::PropertyNames(schema) => {
                        self.tape.members(at).all(|(_, value)| self.matches_schema(*schema, value - 1, depth + 1))
                    }
                    Rule::Dependencies(dependencies) => dependencies.iter().all(|(name, dependency)| {
                        !self.has_all(std::slice::from_ref(name), at)
                            || match dependency {
                                Dependency::Members(names) => self.has_all(names, at),
                                Dependency::Schema(schema) => self.matches_schema(*schema, at, depth + 1),
                            }
                    }),
                    _ => true,
                },
                _ => true,
            },
        }
    }

    /// Returns whether `text` has at least `min` characters.
    fn has_length(&self, text: &str, min: usize) -> bool {
        // A character has one to four bytes, so the byte length usually decides without counting.
        if text.len() < min {
            return false;
        }
        self.spend(text.len() / 64);
        text.len() / 4 >= min || text.chars().count() >= min
    }

    /// Returns whether the object at index `at` has all properties in `names`. Each search starts after the previous match, because bodies
    /// often follow the schema's order.
    pub(super) fn has_all(&self, names: &[Box<str>], at: usize) -> bool {
        let Entry::Object { count, end } = *self.tape.entry(at) else { return false };
        let mut here = at + 1;
        names.iter().all(|name| {
            for _ in 0..count {
                if here == end as usize {
                    here = at + 1;
                }
                let is_it = self.tape.text(here).is_some_and(|found| is_same_name(found, name));
                here = self.tape.after(here + 1);
                if is_it {
                    return true;
                }
                if !self.spend(1) {
                    return false;
                }
            }
            false
        })
    }

    fn are_unique(&self, at: usize) -> bool {
        let seed = ahash::RandomState::new();
        let size = self.tape.after(at) - at;
        if !self.spend(size * 4) {
            return false;
        }
        let mut by_hash = ahash::AHashMap::with_capacity(self.tape.count(at));
        // An item is compared only with the last one of the same hash. If large integers were rounded to one hash, another item
        // can lie between two equal ones, so a second pass separates them.
        for bits in [Number::rounded_bits, Number::exact_bits] {
            by_hash.clear();
            for item in self.tape.items(at) {
                let previous = by_hash.insert(self.tape.hash(item, &seed, bits), item);
                if previous.is_some_and(|previous| self.tape.equals(previous, self.tape, item)) {
                    return false;
                }
            }
            if by_hash.len() == self.tape.count(at) {
                break;
            }
        }
        true
    }
}

fn is_within(order: std::cmp::Ordering, edge: &NumericLimit) -> bool {
    order.is_lt() || (order.is_eq() && edge.side == Inclusivity::Inclusive)
}

#[cfg(test)]
mod differential;
