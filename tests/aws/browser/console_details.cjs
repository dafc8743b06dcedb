// Reads the pages of objects that have an owner, a grant or a failure. Returns the access key that it makes an admin.
const assert = require("node:assert/strict");
const { run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

const check = (ui, name) => settings.everyView && ui.check(name);
const row = (ui, text) => ui.scope.getByRole("row").filter({ hasText: text });
const heading = (ui, name) => ui.page.getByRole("heading", { name, level: 1, exact: true }).waitFor();

async function overview(ui) {
  const sizes = [];
  const measure = (response) => response.url().includes("/rpc/") && sizes.push(response.body().then((body) => body.length, () => 0));
  ui.page.on("response", measure);
  await ui.open("");
  const rollouts = ui.scope.getByRole("group", { name: "Rollouts" });
  await rollouts.waitFor();
  assert.match(await rollouts.innerText(), /running › prod\s+(Running|Waiting)\s+Step 1 of 2: 25%.*aborted › prod\s+Aborted/s);
  // All deployments are seconds apart.
  await ui.page.locator(".chart-mark[data-count]").first().waitFor();
  assert.equal(await ui.page.locator(".chart").first().locator(".chart-mark").count(), 1);
  await check(ui, "overview-rollouts");
  await ui.open("apis");
  ui.page.off("response", measure);
  assert.ok(Math.max(...(await Promise.all(sizes))) < settings.documentationBytes / 10, "a list loaded an API's documentation");
}

async function owners(ui) {
  await ui.open("apis");
  await row(ui, settings.owned).getByRole("link", { name: "shop", exact: true }).waitFor();
  assert.equal(await row(ui, "cart").count(), 2);
  await check(ui, "owners");
  await ui.fill({ "Filter by team": "No team" });
  await row(ui, "aborted").waitFor();
  await row(ui, settings.owned).waitFor({ state: "detached" });
  await ui.fill({ "Filter by team": "shop" });
  await row(ui, settings.owned).waitFor();
  assert.equal(await ui.scope.locator("tbody tr").count(), 1);
  await ui.follow("cart");
  await ui.page.locator(".page-header").getByRole("link", { name: "Team shop" }).waitFor();
  await check(ui, "owner");
  await ui.open("logs");
  assert.deepEqual((await ui.field("API").locator("option", { hasText: "cart" }).allInnerTexts()).sort(), ["cart (no team)", "cart (shop)"]);
  // The second page must not act within the team of the first.
  for (const name of ["of-shop", "of-platform"]) {
    await ui.open(`functions/${name}/settings`);
    await ui.submit("Save", { Description: "Edited" }, "Saved");
  }
}

async function grants(ui) {
  await ui.open("iam-users/ci");
  await ui.submit("Save", { invoke: true }, "Saved");
  await ui.act("Grant a role", { Role: "Deployer: changes and deploys" });
  await ui.see("Copy the secret access key now");
  const key = await ui.page.getByRole("heading", { level: 1 }).innerText();
  await ui.act("Change role", { Role: "Admin: also manages the cluster" });
  await ui.confirmed("Granted the role admin");
  await check(ui, "key-grant");
  await ui.open("operators");
  await ui.press("Grant a role");
  await check(ui, "grant-dialog");
  await ui.press("Cancel");
  await ui.open("teams/shop/members");
  await ui.act("Grant a role", { User: "ci" });
  await ui.see("Copy the secret access key now");
  const member = await ui.page.getByRole("heading", { level: 1 }).innerText();
  await ui.open("teams/shop/members");
  await row(ui, member).filter({ hasText: /viewer\s*Team shop/ }).waitFor();
  assert.equal(await row(ui, key).count(), 0);
  await ui.follow(member);
  await ui.act("Revoke");
  await heading(ui, "IAM access keys");
  await ui.open("operators");
  await ui.act("Grant a role", { User: "ci", "Access key": "A new key that can also call APIs" });
  await ui.see("Copy the secret access key now");
  await ui.act("Revoke");
  await ui.see("This key has no role");
  await ui.confirmed("Revoked");
  for (const route of ["iam-access-keys", "iam-users/ci", "operators"]) {
    await ui.open(route);
    await row(ui, key).filter({ hasText: /admin\s*Whole cluster\s*Management only/ }).waitFor();
    await check(ui, `grants-${route.split("/")[0]}`);
  }
  return key;
}

async function failures(ui) {
  await ui.open("functions/orders/output");
  const invocations = ui.scope.getByRole("list", { name: "Invocations" }).getByRole("listitem");
  assert.deepEqual(await invocations.getByRole("link").allInnerTexts(), settings.raised.toReversed());
  assert.match(await invocations.first().innerText(), /\nTraceback.*\n\s+raise ValueError/s);
  await check(ui, "function-output");
  await ui.fill({ "Text or request ID": settings.raised[0] });
  await invocations.nth(1).waitFor({ state: "detached" });
  await ui.follow(settings.raised[0]);
  await ui.scope.getByRole("link", { name: "GET /accounts/{iban}" }).waitFor();
  assert.equal((await ui.scope.innerText()).split("raise ValueError").length, 2, "the traceback is shown once");
  await check(ui, "request-function");
  await ui.follow("orders");
  await ui.press("Delete");
  await row(ui, "shop › GET /orders/{id}").filter({ hasText: "stage prod" }).waitFor();
  await check(ui, "function-delete");
  await ui.press("Cancel");

  await ui.open(`requests/${settings.backendFailure}`);
  await ui.see(/The backend 127\.0\.0\.1\S* returned 500/);
  await ui.see("set Execution log to “All requests”");
  await check(ui, "request-backend");
  await ui.follow("GET /pets");
  await ui.page.waitForURL(/resources\/\w+\/GET/);
}

async function stacks(ui) {
  await ui.open("stacks");
  await row(ui, settings.failedStack).getByRole("link", { name: "shop", exact: true }).waitFor();
  await check(ui, "stacks-owners");
  await ui.fill({ "Filter by team": "shop" });
  await row(ui, settings.stack).waitFor({ state: "detached" });
  await ui.follow(settings.failedStack);
  await ui.scope.getByRole("status").filter({ hasText: /Check.*missing123/s }).waitFor();
  await check(ui, "stack-failed");
  const { Api, Get, Stage, Code, Log } = settings.stackIds;
  for (const [id, title] of [[Api, settings.stack], [Get, settings.stack], [Stage, settings.stack], [Log, Log], [Code, Code]]) {
    await ui.open(`stacks/${settings.stack}`);
    await ui.follow(id);
    await ui.page.waitForURL((url) => !url.hash.startsWith("#/stacks"));
    await heading(ui, title);
    assert.equal(await ui.scope.getByText("Not found").count(), 0, id);
  }
  await ui.follow(settings.stack);
  await ui.scope.getByRole("link", { name: Stage, exact: true }).waitFor();
  await check(ui, "stack-resources");
}

run(async (page) => {
  const ui = await ConsolePage.from(page);
  for (const step of [overview, owners, failures, stacks]) await step(ui);
  return grants(ui);
});
