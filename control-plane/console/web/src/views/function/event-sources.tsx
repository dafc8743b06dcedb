import { Inbox } from "lucide";
import type { Item } from "../../api/documents";
import { Badge, Card } from "../../ui/basics";
import { Empty } from "../../ui/states";
import { Table } from "../../ui/table";

export function EventSources({ item }: { item: Item<"function"> }) {
  return (
    <Card flush title="Event source mappings">
      <Table
        label="Event source mappings"
        rows={item.value.eventSourceMappings}
        empty={<Empty icon={Inbox} title="No queue invokes this function">Connect an SQS queue with Lambda's API, a stack or a configuration file.</Empty>}
        columns={[
          ["Queue", (one) => one.eventSourceArn],
          ["State", (one) => (one.enabled === false ? <Badge>Disabled</Badge> : <Badge tone="success">Enabled</Badge>)],
          ["Version or alias", (one) => one.qualifier ?? "$LATEST"],
          ["Batch size", (one) => one.batchSize ?? 10, "number"],
          ["Window", (one) => `${one.maximumBatchingWindowInSeconds ?? 0} s`, "number"],
          ["Maximum concurrency", (one) => one.maximumConcurrency, "number"],
        ]}
      />
    </Card>
  );
}
