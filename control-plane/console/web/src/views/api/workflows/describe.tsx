// Edits the documentation part of a method or route. The API stores all parts in one JSON text.
import type { JsonObject } from "@bufbuild/protobuf";
import type { RestApi } from "@gen/model/v1/rest_api_pb";
import { BookText } from "lucide";
import { ConflictError, getItem, update } from "../../../api/documents";
import { ActionButton } from "../../../forms/action-button";
import { Text, TextArea } from "../../../forms/controls";
import { getAt, isEqual, isObject, type Value } from "../../../lib/json";
import { notify } from "../../../ui/toasts";

interface OperationProps {
  api: RestApi;
  method: string;
  path: string;
}

/** Accepts an object or its JSON text. */
function asObject(value: Value): JsonObject {
  try {
    const parsed: unknown = typeof value === "string" ? JSON.parse(value) : value;
    return isObject(parsed) ? parsed : {};
  } catch {
    return {};
  }
}

function findPart({ api, method, path }: OperationProps) {
  const documentation = asObject(api.documentation);
  const parts = Array.isArray(documentation.documentationParts) ? documentation.documentationParts : [];
  const location = { type: "METHOD", path, method };
  const index = parts.findLastIndex((part) => isEqual({ path: "/", ...asObject(getAt(part, ["location"])) }, location));
  const part: JsonObject = { location, ...asObject(parts[index]) };
  const properties = asObject(part.properties);
  const withProperties = (edited: JsonObject) => {
    const replacement = { ...part, properties: edited };
    return JSON.stringify({ ...documentation, documentationParts: index < 0 ? [...parts, replacement] : parts.with(index, replacement) });
  };
  return { properties, withProperties };
}

export const summaryOf = (operation: OperationProps) => findPart(operation).properties.summary?.toString();

export function DescribeButton(operation: OperationProps) {
  const { properties } = findPart(operation);
  const run = async (edited: JsonObject) => {
    if (isEqual(edited, properties)) return notify("No changes to save");
    const item = await getItem("restApi", [operation.api.id]);
    const current = findPart({ ...operation, api: item.value });
    if (!isEqual(current.properties, properties)) throw new ConflictError(item);
    notify("Saved", (await update(item, { documentation: current.withProperties(edited) })).diagnostics);
  };
  return (
    <ActionButton label="Describe" title={`Describe ${operation.method} ${operation.path}`} icon={BookText} description="Portals and SDKs show this after the next deployment, unless the stage publishes a documentation version." initial={properties} run={run}>
      <Text path="summary" label="Summary" wide />
      <TextArea path="description" label="Description" rows={8} hint="Markdown." />
    </ActionButton>
  );
}
