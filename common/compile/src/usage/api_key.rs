//! The table of API keys, indexed by the hash of the key value. Key values are not stored.
//!
//! A key takes 40 bytes, in addition to its row in `sluice-follow`; lists of plans are shared. Changing a key copies
//! its leaf, one of 4,096, and the path to that leaf. The rest is shared with the previous table.
//!
//! A library's persistent map would leave its nodes half empty, which would double the memory per key.

use std::{collections::BTreeMap, fmt, sync::Arc};

use ahash::AHashMap;
use prost::Message;
use sluice_model::part::LookupHash;
use sluice_proto::raft::KeyView;

/// The number of branches in the key table, and of leaves per branch. With 100,000 keys, an update copies 128 pointers and about 24 keys.
const FAN_OUT: usize = 64;

/// An API key as a data node stores it, without its secret value.
#[derive(Debug, Clone)]
pub struct KeyEntry {
    /// The hash of the key's value.
    pub hash: LookupHash,
    /// The key's ID.
    pub id: KeyId,
    /// Whether the key is enabled.
    pub enabled: bool,
    /// The usage plans that the key belongs to.
    pub plans: Arc<PlanList>,
}

/// The ID of an API key: at most 14 bytes, stored inline.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub struct KeyId {
    bytes: [u8; 14],
    len: u8,
}

/// The usage plans of an API key. Keys with the same plans share one list.
#[derive(Debug, PartialEq, Eq, Hash)]
pub struct PlanList {
    /// Ids of plans, sorted.
    pub plan_ids: Box<[Arc<str>]>,
}

/// All API keys, in a two-level copy-on-write table indexed by hash.
#[derive(Debug, Clone)]
pub(crate) struct KeyTable {
    branches: Box<[Branch]>,
    count: usize,
    lists: Arc<Lists>,
}

/// The interned plan lists, by their plan IDs.
type Lists = AHashMap<Box<[Arc<str>]>, Arc<PlanList>>;

/// The leaves for keys whose hashes start with the same 6 bits.
type Branch = Arc<[Leaf]>;

/// Keys whose hashes begin with the same 12 bits, sorted by hash.
type Leaf = Arc<[KeyEntry]>;

/// The new entry for each hash that changes in a leaf; `None` removes the key.
type LeafChanges = BTreeMap<LookupHash, Option<KeyEntry>>;

/// An added, updated or deleted API key: its old hash and its new entry.
pub(crate) struct KeyChange {
    pub(crate) before: Option<LookupHash>,
    pub(crate) after: Option<KeyEntry>,
}

impl KeyId {
    /// Creates a key ID. Returns `None` if `text` is longer than 14 bytes.
    pub fn new(text: &str) -> Option<Self> {
        let mut bytes = [0; 14];
        bytes.get_mut(..text.len())?.copy_from_slice(text.as_bytes());
        Some(Self { bytes, len: u8::try_from(text.len()).expect("at most 14") })
    }

    /// The id as text.
    pub fn as_str(&self) -> &str {
        std::str::from_utf8(&self.bytes[..usize::from(self.len)]).expect("made from text")
    }

    /// Packs the ID into an integer. Different IDs give different integers.
    pub(crate) fn bits(self) -> u128 {
        let mut bits = [0; 16];
        bits[..14].copy_from_slice(&self.bytes);
        bits[14] = self.len;
        u128::from_le_bytes(bits)
    }
}

impl fmt::Debug for KeyId {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self.as_str(), formatter)
    }
}

impl Default for KeyTable {
    fn default() -> Self {
        let branch: Branch = vec![Leaf::default(); FAN_OUT].into();
        Self { branches: vec![branch; FAN_OUT].into(), count: 0, lists: Arc::default() }
    }
}

impl KeyTable {
    pub(crate) fn get(&self, hash: &LookupHash) -> Option<&KeyEntry> {
        let (branch, leaf) = place(hash);
        let leaf = &self.branches[branch][leaf];
        let at = leaf.binary_search_by(|entry| entry.hash.cmp(hash)).ok()?;
        Some(&leaf[at])
    }

    pub(crate) fn len(&self) -> usize {
        self.count
    }

    /// Builds the table from encoded API key rows.
    pub(crate) fn of<'a>(rows: impl Iterator<Item = &'a [u8]>) -> Self {
        let mut reader = KeyReader::default();
        let mut leaves: Vec<Vec<KeyEntry>> = vec![Vec::new(); FAN_OUT * FAN_OUT];
        for entry in rows.filter_map(|row| reader.read(row)) {
            let (branch, leaf) = place(&entry.hash);
            leaves[branch * FAN_OUT + leaf].push(entry);
        }
        let mut count = 0;
        // Each list is freed as soon as its leaf is built, so the keys are never all in memory twice.
        let mut leaves = leaves.into_iter().map(sorted).inspect(|leaf| count += leaf.len());
        let branches = (0..FAN_OUT).map(|_| leaves.by_ref().take(FAN_OUT).collect()).collect();
        drop(leaves);
        Self { branches, count, lists: reader.lists }
    }

    /// Returns a copy of the table with `changes` applied, sharing the unchanged leaves. `reader` must have decoded the changes.
    pub(crate) fn with(&self, changes: Vec<KeyChange>, reader: KeyReader) -> Self {
        let mut touched: BTreeMap<usize, BTreeMap<usize, LeafChanges>> = BTreeMap::new();
        for change in changes {
            for hash in change.before.iter().chain(change.after.as_ref().map(|entry| &entry.hash)) {
                let (branch, leaf) = place(hash);
                touched.entry(branch).or_default().entry(leaf).or_default().entry(*hash).or_default();
            }
            if let Some(entry) = change.after {
                let (branch, leaf) = place(&entry.hash);
                touched.entry(branch).or_default().entry(leaf).or_default().insert(entry.hash, Some(entry));
            }
        }
        let (mut branches, mut count) = (self.branches.clone(), self.count);
        for (branch, fresh) in touched {
            let mut leaves = branches[branch].to_vec();
            for (at, fresh) in fresh {
                let leaf = merged(&leaves[at], fresh);
                count = count - leaves[at].len() + leaf.len();
                leaves[at] = leaf;
            }
            branches[branch] = leaves.into();
        }
        Self { branches, count, lists: reader.lists }
    }
}

/// Returns a copy of `leaf` with `changes` applied. Unchanged entries are copied in bulk, because a key import touches most leaves in every
/// commit.
fn merged(mut leaf: &[KeyEntry], changes: LeafChanges) -> Leaf {
    let mut entries = Vec::with_capacity(leaf.len() + changes.len());
    for (hash, entry) in changes {
        let (before, rest) = leaf.split_at(leaf.partition_point(|known| known.hash < hash));
        entries.extend_from_slice(before);
        entries.extend(entry);
        leaf = &rest[usize::from(rest.first().is_some_and(|known| known.hash == hash))..];
    }
    entries.extend_from_slice(leaf);
    entries.into()
}

fn sorted(mut entries: Vec<KeyEntry>) -> Leaf {
    entries.sort_unstable_by_key(|entry| entry.hash);
    entries.dedup_by_key(|entry| entry.hash);
    entries.into()
}

/// Returns the branch index and the leaf index for a hash, from its first 12 bits.
fn place(hash: &LookupHash) -> (usize, usize) {
    let bits = usize::from(u16::from_be_bytes([hash.0[0], hash.0[1]])) >> 4;
    (bits / FAN_OUT, bits % FAN_OUT)
}

/// Decodes API key rows, and interns their lists of usage plans.
#[derive(Debug, Default)]
pub(crate) struct KeyReader {
    lists: Arc<Lists>,
}

impl KeyReader {
    /// Creates a reader that reuses the interned plan lists of `table`.
    pub(crate) fn sharing(table: &KeyTable) -> Self {
        Self { lists: table.lists.clone() }
    }

    /// Decodes an API key row. Returns `None` for an invalid row, so that requests with that key are rejected.
    pub(crate) fn read(&mut self, row: &[u8]) -> Option<KeyEntry> {
        let view = KeyView::decode(row).ok()?;
        let (hash, id) = (LookupHash::from_slice(&view.hash)?, KeyId::new(&view.key_id)?);
        let mut plan_ids: Vec<Arc<str>> = view.plan_ids.iter().map(|id| id.as_str().into()).collect();
        plan_ids.sort();
        plan_ids.dedup();
        Some(KeyEntry { hash, id, enabled: view.enabled, plans: self.list(plan_ids.into()) })
    }

    fn list(&mut self, plan_ids: Box<[Arc<str>]>) -> Arc<PlanList> {
        if let Some(list) = self.lists.get(&plan_ids) {
            return list.clone();
        }
        if Arc::get_mut(&mut self.lists).is_none() {
            // The map is shared with the table. Copy it, and drop the lists that no key uses any more.
            let used = self.lists.iter().filter(|(_, list)| Arc::strong_count(list) > 1);
            self.lists = Arc::new(used.map(|(ids, list)| (ids.clone(), list.clone())).collect());
        }
        let list = Arc::new(PlanList { plan_ids: plan_ids.clone() });
        Arc::make_mut(&mut self.lists).insert(plan_ids, list.clone());
        list
    }
}

/// Returns the lookup hash in an encoded API key row.
pub(crate) fn hash_of_row(row: &[u8]) -> Option<LookupHash> {
    LookupHash::from_slice(&KeyView::decode(row).ok()?.hash)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn row(number: u16, enabled: bool) -> Vec<u8> {
        let hash = blake3::hash(&number.to_le_bytes()).as_bytes()[..16].to_vec();
        let plan_ids = vec![format!("plan{}", number % 3)];
        let key_id = format!("key{number}");
        KeyView { key_id, hash: hash.into(), enabled, plan_ids, usage_identifier: String::new() }.encode_to_vec()
    }

    #[test]
    fn an_entry_is_40_bytes() {
        assert_eq!(size_of::<KeyEntry>(), 40);
    }

    #[test]
    fn keys_with_the_same_plans_share_one_list_also_with_later_ones() {
        let mut reader = KeyReader::default();
        let (one, two) = (reader.read(&row(1, true)).unwrap(), reader.read(&row(4, true)).unwrap());
        assert!(Arc::ptr_eq(&one.plans, &two.plans));
        let table = KeyTable::default().with(vec![KeyChange { before: None, after: Some(one.clone()) }], reader);
        let later = KeyReader::sharing(&table).read(&row(7, true)).unwrap();
        assert!(Arc::ptr_eq(&one.plans, &later.plans));
    }

    #[test]
    fn an_id_that_is_too_long_admits_no_one() {
        let view = KeyView { key_id: "k".repeat(15), hash: vec![1; 16].into(), ..KeyView::default() };
        assert!(KeyReader::default().read(&view.encode_to_vec()).is_none());
    }

    #[test]
    fn a_leaf_stays_sorted_when_keys_are_added_replaced_and_removed() {
        let template = KeyReader::default().read(&row(1, true)).unwrap();
        let key = |byte: u8, enabled| KeyEntry { hash: LookupHash([byte; 16]), enabled, ..template.clone() };
        let changes = [(1, Some(true)), (2, None), (3, None), (6, Some(false)), (9, Some(true))];
        let changes =
            changes.map(|(byte, enabled)| (LookupHash([byte; 16]), enabled.map(|enabled| key(byte, enabled))));
        let leaf = merged(&[2, 4, 6, 8].map(|byte| key(byte, true)), changes.into());
        let found: Vec<_> = leaf.iter().map(|entry| (entry.hash.0[0], entry.enabled)).collect();
        assert_eq!(found, [(1, true), (4, true), (6, false), (8, true), (9, true)]);
    }

    proptest! {
        #[test]
        fn a_table_holds_what_a_plain_map_does(
            changes in prop::collection::vec((0_u16..300, prop::option::of(any::<bool>())), 0..200),
        ) {
            let (mut table, mut plain) = (KeyTable::default(), std::collections::BTreeMap::new());
            for batch in changes.chunks(7) {
                let mut reader = KeyReader::sharing(&table);
                let latest: std::collections::BTreeMap<_, _> = batch.iter().copied().collect();
                let mut list = Vec::new();
                for (number, after) in latest {
                    let before = plain.get(&number).and_then(|row: &Vec<u8>| hash_of_row(row));
                    let after = after.map(|enabled| row(number, enabled));
                    list.push(KeyChange { before, after: after.as_deref().and_then(|row| reader.read(row)) });
                    match after {
                        Some(row) => plain.insert(number, row),
                        None => plain.remove(&number),
                    };
                }
                table = table.with(list, reader);
            }
            prop_assert_eq!(table.len(), plain.len());
            for (number, bytes) in &plain {
                let found = table.get(&hash_of_row(bytes).unwrap()).unwrap();
                let expect = KeyReader::default().read(bytes).unwrap();
                prop_assert_eq!((found.id, found.enabled), (expect.id, expect.enabled));
                prop_assert_eq!(found.id.as_str(), format!("key{number}"));
            }
        }
    }
}
