// An operator reviews a subscription request, and creates a portal with its domain, logo and guide.
const assert = require("node:assert/strict");
const { checkView, run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

run(async (page) => {
  const ui = await ConsolePage.from(page);
  const badge = page.getByRole("link", { name: "Portals", exact: true }).getByTitle(/subscription request/);
  await ui.open("");
  await badge.waitFor();
  await ui.see(`The portal ${settings.existing} has`);
  await checkView(page, "console-requests");
  await page.locator(`main a[href*="${settings.existing}/subscriptions"]`).click();
  await ui.act("Approve");
  await badge.waitFor({ state: "detached" });
  await ui.follow("Settings");
  await ui.submit("Save", { "Visible to": "Signed-in developers" }, "Saved");
  await ui.field("Visible to").scrollIntoViewIfNeeded();
  await ui.check("console-visibility");

  await ui.open("portals/~new");
  const before = ui.changes;
  await ui.submit("Create", { Name: settings.name, Domain: `${settings.name}.localhost` }, "Created");
  assert.equal(ui.changes - before, 1);
  await ui.follow("Guides");
  await ui.press("Add guide");
  await ui.submit("Save", { Title: "Start", Slug: "start", Text: "Hello" }, "Saved");
  await ui.check("console-guides");
  await ui.follow("Branding");
  await ui.field("Logo").setInputFiles(settings.logo);
  await page.getByRole("img", { name: "Logo" }).evaluate((image) => image.decode());
  await ui.submit("Save", { "Accent colour": "#f59f00" }, "Saved");
  await checkView(page, "console-branding");
  await page.setViewportSize({ width: 390, height: 844 });
  await checkView(page, "console-branding-phone");
});
