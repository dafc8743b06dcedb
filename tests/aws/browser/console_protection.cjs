// The browser scenario of test_backend_protection.py.
const { run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

run(async (page) => {
  const ui = await ConsolePage.from(page);
  await ui.open(`apis/${settings.api}/stages/prod/settings`);
  await ui.field("Protect backends").check();
  await ui.submit("Save", { "Most requests in flight": "7", "Statuses to retry": "429\n503", "Seconds to serve stale responses": "60" }, "Saved");
});
