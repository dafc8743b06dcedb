// The browser's part of console.py. Every load starts with an empty cache.
const { run, settings } = require("../aws/browser/browser.cjs");

run(async (page) => {
  const figures = {};
  const record = (name, value) => (figures[name] ??= []).push(value);
  const devtools = await page.context().newCDPSession(page);

  /** Records the time from the start of `action` until `selector` matches an element. */
  async function measure(name, action, selector) {
    const start = performance.now();
    await action();
    await page.evaluate(`(async () => { while (!document.querySelector(${JSON.stringify(selector)})) await new Promise(requestAnimationFrame); })()`);
    record(`${name}, ms`, performance.now() - start);
  }

  async function load(name, route, selector) {
    await page.goto("about:blank");
    await devtools.send("Network.clearBrowserCache");
    await measure(name, () => page.goto(`${settings.url}#/${route}`, { waitUntil: "commit" }), selector);
    const entries = await page.evaluate("performance.getEntries().map((entry) => entry.toJSON())");
    const files = entries.filter((entry) => entry.encodedBodySize && !entry.name.includes("/rpc/"));
    record(`${name}, KB of gzipped files`, files.reduce((sum, entry) => sum + entry.encodedBodySize, 0) / 1000);
  }

  const search = (text) => () => page.getByRole("searchbox").fill(text);
  for (let turn = 0; turn < settings.runs; turn++) {
    await load("Open the overview", "", "tbody tr");
    await load("Open GitHub's resource tree", `apis/${settings.apiId}`, "[role=treeitem]");
    await measure("Search the tree", search("delete teams"), '[role=treeitem][aria-label^="DELETE /teams"]');
    await load("Open the list of 100,000 keys", "keys", "tbody tr");
    await measure("Search all keys for one name", search("customer-099999"), "tbody tr:only-child");
  }
  return figures;
});
