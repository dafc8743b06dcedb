// Disables a key while a data node is missing.
const { run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

run(async (page) => {
  const ui = await ConsolePage.from(page);
  await ui.open(`keys/${settings.key}/settings`);
  await page.getByLabel("Enabled").uncheck();
  await page.getByRole("button", { name: /^Save/ }).click();
  await page.getByRole("status").filter({ hasText: settings.node }).getByText("may still serve the old configuration").waitFor();
  await ui.check("stale-nodes");
  await ui.open("");
  await page.getByRole("row").filter({ hasText: settings.node }).getByText("missing since").waitFor();
});
