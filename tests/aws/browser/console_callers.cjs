// An operator creates a plan by caller, reads hostile identities and rotates a key. A developer then rotates one in the portal.
const assert = require("node:assert/strict");
const fs = require("node:fs");
const { checkView, run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

const { name, markup, formula } = settings;

async function createPlan(ui) {
  await ui.open("plans/~new");
  await ui.fill({ Name: name, "Identify callers by": "claim:tenant", "Only for callers with": "claim:tier=pro", "Maximum callers per period": "500" });
  assert.equal(await ui.field("When the quota cannot be checked").inputValue(), "", "the leader chooses the default");
  await ui.check("caller-plan-form");
  await ui.submit("Create", {}, "Created");
  await ui.see("Each caller, by claim:tenant, if claim:tier=pro");
}

async function exportUsage(ui) {
  await ui.open(`plans/${settings.plan}`, "Usage");
  await ui.see(formula);
  await ui.page.getByRole("row").filter({ hasText: markup }).getByRole("button", { name: "Set quota" }).click();
  await ui.submit("Set quota", { "Requests left in the current period": "50" }, "Quota updated");
  await ui.page.getByRole("cell", { name: "50", exact: true }).scrollIntoViewIfNeeded();
  await ui.check("caller-usage");
  const [download] = await Promise.all([ui.page.waitForEvent("download"), ui.press("Export CSV")]);
  return fs.readFileSync(await download.path(), "utf8");
}

async function rotateInConsole(ui) {
  await ui.open("keys/~new");
  await ui.submit("Create", { Name: name, "Expires in": "30 days" }, "Created");
  const revealed = () => ui.page.locator(".notice code").textContent();
  const first = await revealed();
  await ui.press("Rotate");
  await ui.fill({ Overlap: "1 day", "Expires in": "90 days" });
  await ui.check("key-rotate");
  await ui.press("Rotate");
  await ui.see("Previous value valid until");
  const value = await revealed();
  assert.notEqual(value, first);
  await ui.see("No usage in this time range");
  await ui.act("Revoke previous values");
  await ui.page.getByText("Previous value valid until").waitFor({ state: "detached" });
  return value;
}

async function rotateInPortal(page) {
  const click = (name) => page.getByRole("button", { name, exact: true }).last().click();
  await page.goto(`${settings.origin}/auth/login?return=/account`);
  await page.getByLabel("User").fill("ann");
  await click("Log in");
  await click("Rotate");
  await page.getByLabel("The old value stops working").selectOption({ label: "After 7 days" });
  await checkView(page, "portal-rotate");
  await click("Rotate key");
  const value = await page.getByRole("dialog").locator("code").textContent();
  await click("Done");
  await page.getByText("The old value works until").waitFor();
  await click("Revoke old value");
  await page.getByRole("dialog").getByRole("button", { name: "Revoke old value" }).click();
  await page.getByText("The old value works until").waitFor({ state: "detached" });
  return value;
}

run(async (page) => {
  const ui = await ConsolePage.from(page);
  await createPlan(ui);
  return { csv: await exportUsage(ui), consoleKey: await rotateInConsole(ui), portalKey: await rotateInPortal(page) };
});
