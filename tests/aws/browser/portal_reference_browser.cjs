// Opens an operation with a generated body. Returns the initial body, and the one with all fields.
const assert = require("node:assert/strict");
const { checkView, run, settings } = require("./browser.cjs");

run(async (page) => {
  await page.goto(settings.origin);
  await page.locator(".card a").first().click();
  const links = page.getByRole("navigation", { name: "Operations" }).getByRole("link", { name: /^(GET|POST|PUT|DELETE) / });
  await links.first().click();
  assert.deepEqual((await links.allInnerTexts()).map((text) => text.split(/\s+/).at(-1)), ["Send", "List", "Discard", "Store"]);
  const body = async () => JSON.parse(await page.locator("textarea").inputValue());
  const initial = await body();
  for (const width of [390, 1366]) {
    await page.setViewportSize({ width, height: 860 });
    assert.ok(await page.getByLabel("Request sample").evaluate((sample) => sample.scrollWidth <= sample.clientWidth), `the sample is cut off at ${width} px`);
  }
  await checkView(page, "generated-body");
  await page.locator(".try-it select").selectOption("All fields");
  return [initial, await body()];
});
