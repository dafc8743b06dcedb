import { Audit, type AuditLine } from "@gen/admin/v1/audit_pb";
import { PAGE_SIZE } from "../../api/documents";
import { call, collect } from "../../api/rpc";
import { timestamp } from "../../lib/format";
import { useDebounced } from "../../lib/query";
import { useParameter } from "../../lib/router";
import { Badge, Card, Dropdown, SearchBox } from "../../ui/basics";
import { Page } from "../../ui/page";
import { Empty } from "../../ui/states";
import { PagedTable } from "../../ui/table";

function Outcome({ line: { outcome, count } }: { line: AuditLine }) {
  return <Badge tone={outcome === "done" ? "success" : outcome === "denied" ? "danger" : "warning"}>{outcome}{count > 1n && ` × ${count}`}</Badge>;
}

export function AuditTrail() {
  const [actor, setActor] = useParameter("actor");
  const [method, setMethod] = useParameter("method");
  const [outcome, setOutcome] = useParameter("outcome");
  const filter = { actor: useDebounced(actor.trim()) || undefined, method: useDebounced(method.trim()) || undefined, outcome: outcome || undefined };
  return (
    <Page title="Audit trail" description="Changes, reads of secrets and rejected calls, newest first.">
      <Card flush>
        <div class="toolbar">
          <SearchBox label="Exact name of the caller" value={actor} onInput={setActor} />
          <SearchBox label="Operation" value={method} onInput={setMethod} />
          <Dropdown aria-label="Outcome" options={[["", "Any outcome"], "done", "denied", "invalid", "version-changed"]} value={outcome} onChange={setOutcome} />
        </div>
        <PagedTable
          label="Audit entries"
          source={[filter]}
          load={(start, signal) => collect((pageToken) => call(Audit.method.list, { ...filter, pageSize: PAGE_SIZE, pageToken }, signal), 1, start)}
          empty={<Empty title="No entries match" />}
          columns={[
            ["Time", (line) => timestamp(line.timeMs), "nowrap"],
            ["Caller", (line) => <>{line.actor}<p class="hint">{line.role} from {line.address}</p></>],
            ["Operation", (line) => line.method.split(".").at(-1), "nowrap"],
            ["Objects", (line) => <>{line.rows.map((row) => <p>{row}</p>)}{line.moreRows > 0 && <p class="hint">and {line.moreRows} more</p>}</>],
            ["Outcome", (line) => <Outcome line={line} />],
            ["Revision", (line) => (line.number ? String(line.number) : ""), "number"],
          ]}
        />
      </Card>
    </Page>
  );
}
