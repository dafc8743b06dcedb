// Reads and writes configuration documents of every kind.
import { create, fromJson, toJson } from "@bufbuild/protobuf";
import type { DescField, DescMessage, JsonObject, Message, MessageInitShape } from "@bufbuild/protobuf";
import { Changes, Config, type ChangeReply, type ListReply, type OperationSchema, type Stored } from "@gen/admin/v1/config_pb";
import { Console } from "@gen/admin/v1/console_pb";
import { DocumentSchema, type Document, type Kind } from "@gen/model/v1/document_pb";
import { isEqual } from "../lib/json";
import { useQuery, type Query } from "../lib/query";
import { commit, type ReviewOptions } from "./commit";
import { RpcError, actingTeam, call, collect, hasCode, type Page } from "./rpc";

export type KindName = NonNullable<Document["kind"]["case"]>;
export type DocumentOf<K extends KindName> = Extract<Document["kind"], { case: K }>["value"];
export type Operation = MessageInitShape<typeof OperationSchema>;

/** A document as it was read, with its key and version. */
export interface Item<K extends KindName> {
  kind: K;
  ids: string[];
  version: bigint;
  value: DocumentOf<K>;
  /** The team that owns it. Absent if none does, if the caller is a team's member, or in a list of whole documents. */
  team?: string;
  /** Whether the caller can change it by name only within `team`. */
  protectedName?: boolean;
  /** The other owners that may use it. Absent in a list, and empty if the caller is a team's member. */
  sharedWith?: string[];
}

interface ListOptions {
  /** Only documents whose name or ID contains this text. */
  text?: string;
  /** Only the objects of this team or, if it is empty, of no team. */
  team?: string;
  /** Omits large fields, such as documentation, schemas and code. A summary must never be saved. */
  summary?: boolean;
  /** API keys only: fills `lastUsedDay`. */
  withLastUse?: boolean;
  pageToken?: string;
  pageSize?: number;
}

export const PAGE_SIZE = 50;
export const PAGE_SIZE_MAX = 500;
const SAVE_ATTEMPTS = 4;

/** The stored document differs from the one that an edit started from. */
export class ConflictError<K extends KindName> extends Error {
  constructor(readonly current: Item<K>) {
    super("Someone else changed this object after you opened it, so nothing was saved. Reload it and try again.");
  }
}

function field(kind: KindName): DescField {
  return DocumentSchema.field[kind];
}

/** A kind has the same number in `Kind` as its field in `Document`. */
export function kindNumber(kind: KindName): Kind {
  return field(kind).number;
}

/** Returns the JSON form of a document, without the leader's bookkeeping fields. */
export function toDraft(kind: KindName, value: Message): JsonObject {
  const draft = toJson(field(kind).message as DescMessage, value) as JsonObject;
  delete draft.level;
  delete draft.readOnlyFromVersion;
  delete draft.reservationCapsQueues;
  delete draft.publishesToTopics;
  delete draft.signedRegion;
  delete draft.formerLogGroups;
  delete draft.incarnation;
  return draft;
}

/** Throws if the JSON has an unknown field or a value of the wrong type. */
export function fromDraft<K extends KindName>(kind: K, draft: JsonObject): DocumentOf<K> {
  return fromJson(field(kind).message as DescMessage, draft) as DocumentOf<K>;
}

export function toItem<K extends KindName>(kind: K, stored: Stored | undefined, team?: string): Item<K> {
  if (stored?.document?.kind.case !== kind) throw new RpcError(`The control node returned no ${kind} document`);
  return { kind, ids: stored.ref?.ids ?? [], version: stored.version, value: stored.document.kind.value as DocumentOf<K>, team: team || undefined };
}

export async function getItem<K extends KindName>(kind: K, ids: string[], signal?: AbortSignal): Promise<Item<K>> {
  const { stored, team, protectedName, sharedWith } = await call(Config.method.get, { ref: { kind: kindNumber(kind), ids } }, signal);
  return { ...toItem(kind, stored, team), protectedName, sharedWith };
}

/** Returns `undefined` instead of failing if the document does not exist. */
export async function findItem<K extends KindName>(kind: K, ids: string[], signal?: AbortSignal): Promise<Item<K> | undefined> {
  try {
    return await getItem(kind, ids, signal);
  } catch (error) {
    if (hasCode(error, "not-found")) return undefined;
    throw error;
  }
}

/** Returns the items of a response to `Config.List` or `Console.Search`. */
export function toPage<K extends KindName>(kind: K, { items, teams, nextPageToken }: ListReply): Page<Item<K>> {
  const owners = new Map(Object.entries(teams));
  return { items: items.map((stored) => toItem(kind, stored, owners.get(stored.ref?.ids.join() ?? ""))), nextPageToken };
}

export function listPage<K extends KindName>(kind: K, parent: string[], options: ListOptions, signal?: AbortSignal): Promise<Page<Item<K>>> {
  const { text = "", team, summary, withLastUse, pageSize = PAGE_SIZE } = options;
  const load = async (pageToken?: string) => {
    const request = { kind: kindNumber(kind), parent, summary, withLastUse, pageSize, pageToken };
    return toPage(kind, await (text || team !== undefined ? call(Console.method.search, { ...request, text, team }, signal) : call(Config.method.list, request, signal)));
  };
  return collect(load, 1, options.pageToken);
}

export async function listAll<K extends KindName>(kind: K, parent: string[] = [], signal?: AbortSignal, options: ListOptions = {}): Promise<Item<K>[]> {
  return (await collect((pageToken) => listPage(kind, parent, { ...options, pageToken, pageSize: PAGE_SIZE_MAX }, signal))).items;
}

/** Returns the summaries of all documents of a kind. */
export async function listValues<K extends KindName>(kind: K, parent: string[] = [], signal?: AbortSignal): Promise<DocumentOf<K>[]> {
  return (await listAll(kind, parent, signal, { summary: true })).map((item) => item.value);
}

/** Returns the summary of a top-level object, if it exists. */
export async function findSummary<K extends KindName>(kind: K, id: string, signal?: AbortSignal): Promise<Item<K> | undefined> {
  return (await listAll(kind, [], signal, { text: id, summary: true })).find(({ ids }) => ids[0] === id);
}

export function useItem<K extends KindName>(kind: K, ids: string[]): Query<Item<K>> {
  return useQuery([kind, ids], (signal) => getItem(kind, ids, signal));
}

/** Loads the summary of every document of a kind. There are no documents under an empty parent ID. */
export function useAll<K extends KindName>(kind: K, parent: string[] = []): Query<DocumentOf<K>[]> {
  return useQuery([kind, parent], async (signal) => (parent.includes("") ? [] : listValues(kind, parent, signal)));
}

/** Like `useAll`, with the keys and owners of the documents. */
export function useSummaries<K extends KindName>(kind: K, parent: string[] = []): Query<Item<K>[]> {
  return useQuery([kind, parent], async (signal) => (parent.includes("") ? [] : listAll(kind, parent, signal, { summary: true })));
}

/** Returns a label for each item. A label that objects of different owners have in common names the owner. */
export function distinctLabels<K extends KindName>(items: Item<K>[], label: (value: DocumentOf<K>) => string): string[] {
  const owners = new Map<string, Set<string | undefined>>();
  for (const { value, team } of items) owners.set(label(value), (owners.get(label(value)) ?? new Set<string | undefined>()).add(team));
  return items.map(({ value, team }) => label(value) + (owners.get(label(value))?.size === 1 ? "" : ` (${team ?? "no team"})`));
}

/** Returns the names of APIs or usage plans by ID. */
export function namesById<K extends "restApi" | "usagePlan">(items: Item<K>[] = []): Map<string, string> {
  const labels = distinctLabels(items, (value) => value.name || value.id);
  return new Map(items.map(({ value }, index) => [value.id, labels[index] ?? ""]));
}

/** Returns a function that gives the name of an API or usage plan, or else its ID. */
export function useNames(kind: "restApi" | "usagePlan"): (id: string) => string {
  const names = namesById(useSummaries(kind).data);
  return (id) => names.get(id) ?? id;
}

/** The highest feature level whose fields the console knows. A test compares it with `LEVEL` in common/model. */
const FEATURE_LEVEL = 6;

/** The fields of that level. A leader of an earlier release would ignore them, unless the document states its level. */
const NEWEST_FIELDS = ["defaults", "relaxedChecks", "urlConfiguration", "redirectToHttps"];

function withLevel(draft: JsonObject): JsonObject {
  const isSet = (value: JsonObject[string] | undefined): boolean => (typeof value === "object" && value !== null ? Object.keys(value).length > 0 : value !== undefined);
  return NEWEST_FIELDS.some((name) => isSet(draft[name])) ? { ...draft, level: FEATURE_LEVEL } : draft;
}

/** Returns the operation that stores a document. Version 0 requires that it does not exist. */
export function put(kind: KindName, draft: JsonObject, version: bigint | "any" = 0n): Operation {
  const expectedVersion = version === "any" ? undefined : version;
  const document = create(DocumentSchema);
  document.kind = { case: kind, value: fromDraft(kind, withLevel(draft)) } as Document["kind"];
  return { kind: { case: "put", value: { document, expectedVersion, clientLevel: FEATURE_LEVEL } } };
}

/** Returns the operation that replaces one field, given by its path as in `/a/b`. */
export function patch(kind: KindName, ids: string[], path: string, value: string): Operation {
  return { kind: { case: "patch", value: { target: { kind: kindNumber(kind), ids }, operations: [{ op: "replace", path, value }] } } };
}

export function deletion(kind: KindName, ids: string[], expectedVersion?: bigint): Operation {
  return { kind: { case: "delete", value: { target: { kind: kindNumber(kind), ids }, expectedVersion } } };
}

/** Commits operations as one revision, once the user has accepted their warnings. */
export function change(...operations: Operation[]): Promise<ChangeReply> {
  return changeReviewed(operations, {});
}

/** Like `change`, where the user may have seen some of the warnings already. */
export function changeReviewed(operations: Operation[], options: ReviewOptions): Promise<ChangeReply> {
  // The user can open another team's page between the two calls.
  const team = actingTeam.value;
  return commit({
    dryRun: () => call(Changes.method.preview, { operations }, undefined, team),
    apply: () => call(Config.method.change, { operations }, undefined, team),
    ...options,
  });
}

/**
 * Commits an operation unless `item` has changed. All documents of an API share one version, so a new version with the same
 * content is not a conflict.
 */
async function ifUnchanged<K extends KindName>(item: Item<K>, operation: (version: bigint) => Operation): Promise<ChangeReply> {
  let { version } = item;
  for (let attempt = 1; ; attempt++) {
    try {
      return await changeReviewed([operation(version)], { subject: [item.kind, ...item.ids].join("/") });
    } catch (error) {
      if (!hasCode(error, "version-changed") || attempt === SAVE_ATTEMPTS) throw error;
      const current = await getItem(item.kind, item.ids);
      if (!isEqual(toDraft(item.kind, current.value), toDraft(item.kind, item.value))) throw new ConflictError(current);
      version = current.version;
    }
  }
}

export function replace<K extends KindName>(item: Item<K>, draft: JsonObject): Promise<ChangeReply> {
  return ifUnchanged(item, (version) => put(item.kind, draft, version));
}

/** Replaces top-level fields of a document; `undefined` removes one. */
export function update<K extends KindName>(item: Item<K>, fields: Partial<DocumentOf<K>>): Promise<ChangeReply> {
  return replace(item, toDraft(item.kind, { ...item.value, ...fields }));
}

export function remove<K extends KindName>(item: Item<K>): Promise<ChangeReply> {
  return ifUnchanged(item, (version) => deletion(item.kind, item.ids, version));
}

/** Returns an ID for an object that another one in the same change refers to. */
export function newId(length = 6): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(length)), (byte) => (byte % 36).toString(36)).join("");
}
