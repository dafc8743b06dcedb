import { Stacks } from "@gen/admin/v1/stack_pb";
import { kindNumber, type KindName } from "../api/documents";
import { call } from "../api/rpc";
import { useQuery } from "../lib/query";
import { href } from "../lib/router";
import { Notice } from "../ui/basics";

/** Names the stack that created an object, if any. */
export function StackOwner({ kind, ids }: { kind: KindName; ids: string[] }) {
  const owner = useQuery([kind, ids], (signal) => call(Stacks.method.findOwner, { ref: { kind: kindNumber(kind), ids } }, signal)).data;
  if (!owner?.stackId) return null;
  return <Notice>The stack <a href={href(["stacks", owner.stackId])}>{owner.stackName}</a> manages this object as its resource <code>{owner.logicalId}</code>. An update of the stack can overwrite changes made here.</Notice>;
}
