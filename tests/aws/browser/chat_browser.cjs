// Joins the chat in Chromium, sends a message, and prints the page's log as JSON once the reply has arrived.
// Arguments: the path of Chromium, the page's URL, the message, the expected reply.
const { chromium } = require("playwright-core");

const [executablePath, url, message, reply] = process.argv.slice(2);
const args = [
  "--disable-gpu",
  "--disable-quic",
  "--disable-background-networking",
  "--disable-component-update",
  "--disable-sync",
  "--no-proxy-server",
  "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
];

async function main() {
  const browser = await chromium.launch({ executablePath, args });
  try {
    const page = await browser.newPage();
    page.setDefaultTimeout(90_000);
    await page.goto(url);
    await page.getByLabel("Name").fill("carol");
    await page.getByLabel("Token").fill("example");
    await page.getByRole("button", { name: "Join" }).click();
    await page.getByLabel("Message").fill(message);
    await page.getByRole("button", { name: "Send" }).click();
    await page.getByText(message).waitFor();
    await page.getByText(reply).waitFor();
    console.log(JSON.stringify(await page.getByRole("listitem").allTextContents()));
  } finally {
    await browser.close();
  }
}

main();
