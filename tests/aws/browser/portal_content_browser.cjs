// Reads a branded portal with guides and the API of portal_library.yaml. Returns the request samples of one operation.
const assert = require("node:assert/strict");
const { checkView, run, settings } = require("./browser.cjs");

const click = (page, role, name) => page.getByRole(role, { name, exact: true }).first().click();

async function check(page, name) {
  assert.equal(await page.locator("main :is(img, script), a[href^='javascript' i], a[href^='data:'], a[href^='//']").count(), 0, name);
  assert.ok(await page.evaluate("document.documentElement.scrollWidth <= innerWidth"), name);
  if (settings.everyView) await checkView(page, name);
}

async function home(page) {
  await page.goto(settings.origin);
  await page.getByText("Search the catalog and upload covers. See the style guide.", { exact: true }).waitFor();
  await page.locator(".brand img").evaluate((image) => image.decode());
  assert.equal(await page.getByRole("link", { name: "Status" }).getAttribute("href"), "https://status.example.com/?a=b");
  assert.equal(await page.locator("link[rel=icon]").getAttribute("href"), "/branding/favicon");
  assert.match(await page.evaluate("getComputedStyle(document.querySelector('header')).boxShadow"), /245, 159, 0/);
  const bytes = await page.evaluate("performance.getEntries().reduce((sum, entry) => sum + (entry.encodedBodySize ?? 0), 0)");
  assert.ok(bytes > 0 && bytes < 300_000, `the first load has ${bytes} bytes`);
  await check(page, "branded-home");

  // The second visit is served from the cache, after a 304.
  const image = await page.context().browser().newPage();
  for (const visit of ["first", "second"]) {
    await image.goto(`${settings.origin}/branding/logo`);
    assert.deepEqual(await image.evaluate("[document.documentElement.tagName, document.documentElement.id, origin]"), ["svg", "", "null"], visit);
  }
  await image.close();
}

async function guides(page) {
  await click(page, "link", "Guides");
  await page.getByRole("cell", { name: "Too many requests" }).waitFor();
  assert.deepEqual(await page.getByRole("heading").allInnerTexts(), ["Getting started", "First request"]);
  for (const text of settings.unsafe) await page.getByText(text, { exact: true }).waitFor();
  await check(page, "guide");
  await click(page, "link", "terms");
  await page.getByText("Be kind.").waitFor();
}

async function send(page) {
  const [response] = await Promise.all([page.waitForResponse(/\/try\//), click(page, "button", "Send request")]);
  return { headers: response.request().headers(), ...JSON.parse(await page.getByLabel("Response body").textContent()) };
}

async function reference(page) {
  await click(page, "link", "APIs");
  await page.locator(".card a").first().click();
  await page.getByRole("link", { name: "style guide" }).waitFor();
  await page.getByText("[unsafe](javascript:alert(1))").waitFor();
  await check(page, "library");
  await click(page, "link", "GET List books");
  for (const text of ["string or array of string", "One of: novel poetry", '"title": "Emma"']) await page.getByText(text).waitFor();
  await page.getByLabel("Bearer token").fill("tok");
  await page.getByLabel("genre").selectOption("poetry");
  await page.getByLabel("ids").fill("1, 2");
  await page.getByLabel("fields").fill("a, b");
  await click(page, "button", "Add header");
  await page.getByLabel("Name of header 1").fill("X-Trace");
  await page.getByLabel("Value of header 1").fill("on");
  const list = await send(page);
  assert.deepEqual([list.path, list.headers.authorization, list.headers["x-trace"]], ["/books?genre=poetry&ids=1&ids=2&fields=a%2Cb", "Bearer tok", "on"]);
  await check(page, "typed-operation");

  const file = { name: "cover.png", mimeType: "image/png", buffer: Buffer.from("pixels") };
  await click(page, "link", "PUT Upload a cover");
  await page.getByLabel("User name and password").fill("a:b");
  await page.getByLabel("File").setInputFiles(file);
  const upload = await send(page);
  assert.deepEqual([upload.path, upload.body, upload.headers.authorization], ["/books/7/cover/", "pixels", "Basic YTpi"]);
  await click(page, "link", "POST Suggest a cover");
  await page.getByLabel("artist").fill("Ann");
  await page.getByLabel("picture").setInputFiles(file);
  assert.match((await send(page)).body, /name="artist"\s+Ann.*filename="cover.png".*pixels/s);
  await check(page, "form-operation");
}

/** Serves the API with 60 more operations, each with a long response schema. */
async function largeReference(page) {
  const file = await page.evaluate(`fetch(document.location.pathname.replace("/apis/", "/downloads/") + "/openapi.json").then((response) => response.json())`);
  const properties = Object.fromEntries(Array.from({ length: 60 }, (_, index) => [`field${index}`, { type: "string" }]));
  const responses = { 200: { content: { "application/json": { schema: { properties } } } } };
  for (let index = 0; index < 60; index++) file.paths[`/shelf${index}`] = { get: { summary: `Read shelf ${index}`, responses } };
  await page.route("**/openapi.json", (route) => route.fulfill({ json: file }), { times: 1 });
  await page.reload();
  await page.getByRole("searchbox").fill("shelf");
  await click(page, "link", "GET Read shelf 59");
  await page.getByText("field59", { exact: true }).scrollIntoViewIfNeeded();
  for (const pinned of [page.getByRole("searchbox"), page.getByRole("heading", { name: "Example response" })]) assert.ok((await pinned.boundingBox()).y >= 0);
  await page.getByRole("searchbox").clear();
  await click(page, "link", "APIs");
  await page.locator(".card a").first().click();
}

run(async (page) => {
  for (const step of [home, guides, reference]) await step(page);
  if (settings.everyView) await largeReference(page);
  await page.setViewportSize({ width: 390, height: 844 });
  await click(page, "button", "Operations");
  await check(page, "phone-drawer");
  await click(page, "link", "POST Add a book");
  assert.ok((await page.getByRole("heading", { name: "Add a book" }).boundingBox()).y < 200);
  await check(page, "phone-operation");
  const samples = {};
  for (const language of ["curl", "Python", "JavaScript"]) {
    await click(page, "button", language);
    samples[language] = await page.getByLabel("Request sample").textContent();
  }
  await check(page, "phone-sample");
  await click(page, "link", "Guides");
  await page.getByRole("table").waitFor();
  await check(page, "phone-guide");
  return samples;
});
