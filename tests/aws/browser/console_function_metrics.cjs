// The scenario of test_console_function_metrics.py.
const { run, settings } = require("./browser.cjs");
const { ConsolePage } = require("./console_page.cjs");

run(async (page) => {
  const ui = await ConsolePage.from(page);
  await ui.open(`functions/${settings.name}`, "Metrics");
  await page.getByRole("img", { name: /^Errors and throttles per/ }).waitFor();
  await page.locator(".tiles .card", { hasText: /^Invocations3$/ }).waitFor();
  await page.locator(".tiles .card", { hasText: /^Errors1$/ }).waitFor();
  await ui.check("function-metrics");
  await ui.follow("Create alarm for Errors");
  await ui.submit("Create", { Name: settings.name }, "Created");
  await page.getByRole("img", { name: /^Function: errors \(Sum\)/ }).waitFor();
});
