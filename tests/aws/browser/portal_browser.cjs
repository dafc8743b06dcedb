// A developer's way through a portal, from sign-in to a used-up quota. With `everyView`, also visits all other views.
const assert = require("node:assert/strict");
const { checkView, run, settings } = require("./browser.cjs");

const { origin, apiName, markup, quota, everyView } = settings;

run(async (page) => {
  const click = (role, name) => page.getByRole(role, { name, exact: true }).first().click();
  const heading = (name) => page.getByRole("heading", { name, exact: true, level: 1 }).waitFor();
  const optionalView = (name) => everyView && checkView(page, name);
  const status = page.locator(".try-it [role=status] .badge");
  async function openOperation(summary, method) {
    await click("link", "APIs");
    await click("link", apiName);
    if (page.viewportSize().width < 760) await click("button", "Operations");
    await page.getByRole("navigation", { name: "Operations" }).getByRole("link", { name: `${method} ${summary}`, exact: true }).click();
    await heading(summary);
  }
  async function send() {
    await Promise.all([page.waitForResponse(/\/try\//), click("button", "Send request")]);
    return Number(await status.textContent());
  }

  await page.goto(origin);
  await page.getByRole("link", { name: apiName }).waitFor();
  await optionalView("home");
  await click("link", "Plans");
  await page.getByText(markup, { exact: true }).first().waitFor();
  await optionalView("plans-signed-out");
  await click("link", "Sign in to subscribe");
  await page.getByLabel("User").fill("ann");
  await click("button", "Log in");
  await heading("Plans");
  await page.getByRole("banner").getByText(settings.displayName).waitFor();
  await click("button", "Subscribe");
  await click("button", "Create key");
  const key = await page.getByRole("dialog").locator("code").textContent();
  await optionalView("new-key");
  await click("button", "Done");

  await openOperation("List pets", "GET");
  await page.getByText(markup, { exact: true }).first().waitFor();
  assert.equal(await page.getByLabel("API key").inputValue(), key);
  await page.getByLabel("limit").fill("a&b");
  // The data node rejects the key until it has the change.
  let statuses = [403];
  while (statuses[0] === 403) statuses = [await send()];
  const body = JSON.parse(await page.getByLabel("Response body").textContent());
  assert.deepEqual([body.path, body.note], ["/pets?limit=a%26b", markup]);
  await checkView(page, "operation");
  while (statuses.length <= quota) statuses.push(await send());
  assert.equal(await page.locator("img").count(), 0);
  assert.equal(await page.evaluate("document.cookie"), "");
  if (everyView) await visitOtherViews();
  return { statuses, origin: new URL(page.url()).origin };

  async function visitOtherViews() {
    await openOperation("Add a pet", "POST");
    await page.getByText("Properties").first().click();
    assert.equal(await send(), 429);
    await checkView(page, "operation-with-body");
    await click("link", apiName);
    await heading(apiName);
    await checkView(page, "api");
    const [download] = await Promise.all([page.waitForEvent("download"), click("link", "Postman collection")]);
    assert.match(download.suggestedFilename(), /^[\w-]+-prod-postman\.json$/);

    await click("link", "Plans");
    await click("button", "Request access");
    await page.getByRole("textbox").fill(markup);
    await checkView(page, "request-access");
    await click("button", "Send request");
    await page.getByText("Waiting for approval").waitFor();
    await page.getByRole("img", { name: new RegExp(`: ${quota}$`) }).waitFor();
    await checkView(page, "account");
    await click("button", "Rotate");
    await checkView(page, "confirm");
    await page.keyboard.press("Escape");
    await click("button", "Rotate");
    await click("button", "Rotate key");
    assert.notEqual(await page.getByRole("dialog").locator("code").textContent(), key);
    await page.keyboard.press("Escape");
    await click("button", "Revoke");
    await click("button", "Revoke key");
    await page.getByText("Revoked").waitFor();
    await checkView(page, "account-revoked");
    await click("link", "Plans");
    await checkView(page, "plans");

    await page.setViewportSize({ width: 390, height: 800 });
    await openOperation("Get a pet", "GET");
    assert.ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"));
    await checkView(page, "phone");
    await page.setViewportSize({ width: 1366, height: 860 });

    await click("button", "Sign out");
    await page.getByRole("link", { name: "Sign in", exact: true }).waitFor();
    for (const [path, title, name] of [["/account", "My keys", "account-signed-out"], ["/auth/callback?code=x", "Sign-in failed", "sign-in-failed"], ["/missing", "Page not found", "not-found"]]) {
      await page.goto(new URL(path, page.url()).href);
      await heading(title);
      await page.getByRole("link", { name: "Sign in", exact: true }).waitFor();
      await checkView(page, name);
    }
  }
});
