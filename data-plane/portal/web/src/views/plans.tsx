// The offered plans, with subscription.
import { useState } from "preact/hooks";
import { Action_Type, type CatalogPlan } from "@gen/portal/v1/portal_pb";
import { signInUrl } from "../client";
import { apiPath, Link, navigate } from "../router";
import { useAction, usePortal } from "../state";
import { Prose } from "../markdown";
import { Badge, counted, Dialog, formatCount, Heading, Problem, type Tone } from "../widgets";

const STATUSES: Record<string, [string, Tone]> = {
  APPROVED: ["Subscribed", "success"],
  PENDING: ["Waiting for approval", "warning"],
  REJECTED: ["Rejected", "danger"],
};

export function SubscriptionStatus({ status }: { status: string }) {
  const [label, tone] = STATUSES[status] ?? [status, "neutral"];
  return <Badge tone={tone}>{label}</Badge>;
}

export function quotaText(plan: CatalogPlan): string {
  return plan.quotaLimit === undefined ? "Unlimited requests" : `${counted(plan.quotaLimit, "request")} per ${plan.quotaPeriod.toLowerCase()}`;
}

function rateText({ rateLimit, burstLimit }: CatalogPlan): string {
  if (rateLimit === undefined) return "Unlimited";
  const [unit, seconds] = rateLimit >= 1 || rateLimit === 0 ? ["second", 1] : rateLimit * 60 >= 1 ? ["minute", 60] : ["hour", 3600];
  const burst = burstLimit === undefined ? "" : `, bursts of ${formatCount(burstLimit)}`;
  return `${formatCount(Math.round(rateLimit * seconds * 100) / 100)} per ${unit}${burst}`;
}

export function PlansView() {
  const { catalog, account } = usePortal();
  return (
    <>
      <div class="intro">
        <Heading>Plans</Heading>
        <p class="prose">A plan gives your API keys access to APIs. Its limits apply to each key.</p>
        {!catalog.hasSignIn && catalog.plans.length > 0 && <p class="prose">This portal does not issue keys. To get one, contact the API's provider and name the plan that you need.</p>}
      </div>
      <Problem message={account.error} retry={account.reload} />
      {catalog.plans.length === 0 && <p class="empty">No plans are offered yet.</p>}
      <ul class="cards">
        {catalog.plans.map((plan) => (
          <PlanCard key={plan.id} plan={plan} />
        ))}
      </ul>
    </>
  );
}

function PlanCard({ plan }: { plan: CatalogPlan }) {
  const { catalog } = usePortal();
  const apis = catalog.apis.filter((api) => plan.stages.includes(`${api.apiId}/${api.stage}`));
  return (
    <li class="card">
      <h2>{plan.name}</h2>
      <Prose text={plan.description} />
      <dl class="facts">
        <dt>Quota</dt>
        <dd>{quotaText(plan)}</dd>
        <dt>Rate</dt>
        <dd>{rateText(plan)}</dd>
        <dt>Keys</dt>
        <dd>{plan.maxKeys}</dd>
        <dt>APIs</dt>
        <dd>
          {apis.length === 0 && "None published"}
          {apis.map((api) => (
            <div key={apiPath(api)}>
              <Link to={apiPath(api)}>{api.stage === "$default" ? api.title : `${api.title} (${api.stage})`}</Link>
            </div>
          ))}
        </dd>
      </dl>
      {catalog.hasSignIn && <Subscribe plan={plan} />}
    </li>
  );
}

function Subscribe({ plan }: { plan: CatalogPlan }) {
  const { account } = usePortal();
  const action = useAction();
  const [message, setMessage] = useState<string>();
  const subscription = account.value?.subscriptions.find((candidate) => candidate.planId === plan.id);
  async function subscribe(event: Event) {
    event.preventDefault();
    if (await action.run({ type: Action_Type.SUBSCRIBE, planId: plan.id, message })) navigate("/account");
  }
  if (account.value === undefined) return null;
  return (
    <div class="row bottom">
      {message === undefined && <Problem message={action.error} />}
      {!account.value ? (
        <a class="button primary" href={signInUrl()}>
          Sign in to subscribe
        </a>
      ) : subscription ? (
        <>
          <SubscriptionStatus status={subscription.status} />
          <Link to="/account">{subscription.status === "APPROVED" ? "Manage keys" : "Details"}</Link>
        </>
      ) : (
        <button class="primary" disabled={action.busy} onClick={plan.approvalRequired ? () => setMessage("") : subscribe}>
          {plan.approvalRequired ? "Request access" : "Subscribe"}
        </button>
      )}
      {plan.approvalRequired && !subscription && <span class="muted">Needs approval</span>}
      {message !== undefined && (
        <Dialog title={`Request access to ${plan.name}`} onClose={() => setMessage(undefined)}>
          <form class="stack" onSubmit={subscribe}>
            <label class="field">
              <span>What will you use the API for? (optional)</span>
              <textarea rows={4} maxLength={1000} value={message} onInput={(event) => setMessage(event.currentTarget.value)} />
            </label>
            <Problem message={action.error} />
            <div class="row end">
              <button type="button" onClick={() => setMessage(undefined)}>
                Cancel
              </button>
              <button class="primary" disabled={action.busy}>
                Send request
              </button>
            </div>
          </form>
        </Dialog>
      )}
    </div>
  );
}
