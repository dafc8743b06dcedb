// Loads the JavaScript SDK into a page on the gateway's origin, and sends a signed request.
const path = require("node:path");
const { run, settings } = require("./browser.cjs");

run(async (page) => {
  await page.route("**/sdk/*", (route) => {
    const name = path.basename(route.request().url());
    return route.fulfill(name.endsWith(".js") ? { path: path.join(settings.directory, name) } : { contentType: "text/html", body: "" });
  });
  await page.goto(`${settings.origin}/sdk/page`);
  return page.evaluate(async ({ key, id, secret, session, region }) => {
    const { Client } = await import("/sdk/index.js");
    const client = new Client({ apiKey: key, aws: { accessKeyId: id, secretAccessKey: secret, sessionToken: session, region } });
    return (await client.filePatch({ key: "a b/c", body: { a: 1 } }, { query: { q: "é" } })).data;
  }, settings);
});
