// Serves `dist` and forwards the console's other requests to a control node on this machine, so that a change to the front
// end needs `npm run build` but no Rust build.
//   node dev.mjs [CONTROL_NODE_URL] [PORT]
import { existsSync, readFileSync } from "node:fs";
import http from "node:http";
import path from "node:path";

const [upstream = "http://127.0.0.1:7180", port = "7179"] = process.argv.slice(2);
const types = { ".html": "text/html", ".js": "text/javascript", ".css": "text/css", ".svg": "image/svg+xml" };
const policy = (await fetch(`${upstream}/console/`)).headers.get("content-security-policy");

const server = http.createServer((request, response) => {
  const { pathname, search } = new URL(request.url, upstream);
  const file = path.join("dist", pathname.replace(/\/$/, "/index.html").replace(/^\/console\//, ""));
  if (path.extname(file) in types && existsSync(file)) {
    response.writeHead(200, { "content-type": types[path.extname(file)], "content-security-policy": policy }).end(readFileSync(file));
    return;
  }
  const forwarded = http.request(upstream, { path: pathname + search, method: request.method, headers: request.headers }, (reply) => {
    reply.pipe(response.writeHead(reply.statusCode, reply.headers));
  });
  request.pipe(forwarded.on("error", (error) => response.destroy(error)));
});
server.listen(Number(port), "127.0.0.1", () => console.log(`http://127.0.0.1:${server.address().port}/console/`));
