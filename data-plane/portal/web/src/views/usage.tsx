// The remaining quota and the daily requests of one key.
import type { CatalogPlan, Key } from "@gen/portal/v1/portal_pb";
import { counted, formatCount } from "../widgets";

const PERIODS: Record<string, string> = { DAY: "today", WEEK: "this week", MONTH: "this month" };

function formatDay(day: string | undefined): string {
  return new Date(`${day}T00:00:00Z`).toLocaleDateString("en-US", { month: "short", day: "numeric", timeZone: "UTC" });
}

export function Usage({ apiKey, plan }: { apiKey: Key; plan: CatalogPlan | undefined }) {
  const { usage, remaining } = apiKey;
  const total = usage.reduce((sum, day) => sum + Number(day.requests), 0);
  const peak = Math.max(...usage.map((day) => Number(day.requests)));
  const usedDays = usage.filter((day) => day.requests > 0).map((day) => `${formatDay(day.day)}: ${day.requests}`);
  return (
    <div class="usage">
      <div class="figures">
        {remaining !== undefined && (
          <div>
            <strong>{formatCount(remaining)}</strong>
            <span class="muted">
              {plan?.quotaLimit !== undefined && `of ${formatCount(plan.quotaLimit)} `}left {PERIODS[plan?.quotaPeriod ?? ""]}
            </span>
            {plan?.quotaLimit !== undefined && <progress aria-label="Remaining quota" max={Number(plan.quotaLimit)} value={Number(remaining)} />}
          </div>
        )}
        <div>
          <strong>{formatCount(total)}</strong>
          <span class="muted">in the last {usage.length} days</span>
        </div>
      </div>
      <figure>
        <figcaption class="axis">
          <span>Requests per day (UTC)</span>
          <span>{peak > 0 && `Peak: ${formatCount(peak)}`}</span>
        </figcaption>
        <div class="bars" role="img" aria-label={usedDays.length ? `Requests per day. ${usedDays.join(", ")}` : "No requests"}>
          {usage.map(({ day, requests }) => (
            <div key={day} title={`${formatDay(day)}: ${counted(requests, "request")}`}>
              {requests > 0 && <div style={{ height: `${(100 * Number(requests)) / peak}%` }} />}
            </div>
          ))}
        </div>
        <div class="axis">
          <span>{formatDay(usage[0]?.day)}</span>
          <span>{formatDay(usage.at(-1)?.day)}</span>
        </div>
      </figure>
    </div>
  );
}
