// The scenarios of test_console_defaults.py.
const assert = require("node:assert/strict");
const { run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

const { api, backend } = settings;
const proxy = (path) => ({ "Integration type": "HTTP proxy", "Backend URL": backend + path });
const row = (ui, name) => ui.page.getByRole("treeitem", { name, exact: true });

async function createRoutes(ui) {
  await ui.open(`apis/${api}/routes/~new`);
  await ui.submit("Create", { "Route key": "DELETE /admin", ...proxy("/") }, "Created");
  assert.equal(ui.changes, 1);
  assert.equal(await row(ui, "DELETE /admin").getAttribute("aria-description"), "Requires JWT authorization");
  await ui.submit("Save", { Authorization: "IAM" }, "Saved");

  await ui.open(`apis/${api}/routes/~new`);
  assert.equal(await ui.field("Authorization").inputValue(), "AWS_IAM");
  await ui.fill({ Authorization: "None" });
  await ui.see("Live as soon as you create it, on $default. Anyone can call it.");
  await ui.check("new-open-route");
  await ui.submit("Create", { "Route key": "GET /public", ...proxy("/") }, "Created");
  await row(ui, "GET /public").locator(".badge.open").waitFor();
}

async function createWebSocketRoutes(ui) {
  for (const key of ["$connect", "send"]) {
    await ui.open(`apis/${api}/routes/~new`);
    await ui.submit("Create", { "Route key": key, ...proxy("/") }, "Created");
    assert.equal(await row(ui, key).getAttribute("aria-description"), "Requires CUSTOM authorization");
  }
}

async function cacheKeys(ui) {
  await ui.open(`apis/${api}`, "/users/{uid}", "Create method");
  await ui.submit("Create", proxy("/users/{uid}"), "Created");
  assert.ok(await ui.field("method.request.path.uid").isChecked());
  await row(ui, "GET /users/{uid}").locator(".badge.open").waitFor();
  await ui.check("cache-key");
  await ui.submit("Save", { "method.request.path.uid": false }, "Saved");

  for (const page of ["stages/prod", "deploy"]) {
    await ui.open(`apis/${api}/${page}`);
    await ui.see("The cache key of GET /users/{uid} omits method.request.path.uid");
    await ui.see("The cache key of GET /signed omits context.identity.caller");
  }
  await ui.check("cache-key-warning");
  await ui.submit("Extend the cache keys", {}, "Cache keys extended");
  await ui.page.getByText("share one cached response").waitFor({ state: "detached" });
  await ui.submit("Deploy", {}, "Deployed to prod");
}

const scenarios = { createRoutes, createWebSocketRoutes, cacheKeys };
run(async (page) => scenarios[settings.scenario](await ConsolePage.from(page)));
