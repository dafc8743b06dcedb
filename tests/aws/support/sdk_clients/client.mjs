// Calls the API of sdk_support.py with the JavaScript SDK.
import assert from "node:assert/strict";
import * as sdk from "pets-sdk";

const { key, id, secret, session, region, awkward } = JSON.parse(process.env.SETTINGS);
const aws = { accessKeyId: id, secretAccessKey: secret, sessionToken: session, region };
const client = new sdk.Client({ apiKey: key, token: () => "letmein", aws, credentials: { "X-Tenant": "acme", sig: "a&b" } });

const pet = { id: 7, name: awkward, parent: { name: "Max" }, awkward: { [awkward]: awkward } };
assert.deepEqual((await client.addPet({ body: pet })).data, pet);
assert.equal((await client.getPet({ id: "a b", tag: ["é&", true] })).data.path, "/pets/a%20b?tag=%C3%A9%26&tag=true");
const updated = (await client.updatePet({ id: 1, body: { name: "Rex" } })).data;
assert.deepEqual([updated.method, updated.headers.authorization, updated.body], ["PATCH", "Bearer letmein", '{"name":"Rex"}']);
assert.equal((await client.feedPet({ id: 1 })).data.body, "");
assert.equal((await client.getTenant()).status, 200);
const { headers } = (await client.ping()).data;
assert.deepEqual([headers["x-api-key"], headers.authorization], [undefined, undefined]);

const photo = Uint8Array.from({ length: 256 }, (_, index) => index);
assert.deepEqual((await client.putPhoto({ body: photo })).body, photo);
const file = (await client.filePost({ key: "a b/é", body: "text" }, { query: { "a-b": "* +", a: ["2", "1"] } })).data;
assert.deepEqual([file.path.split("?")[0], file.body], ["/files/a%20b/%C3%A9", "text"]);

await assert.rejects(client.getPet({ id: 1, xStatus: 404 }), (error) => error instanceof sdk.NotFoundError && error.data.method === "GET");
await assert.rejects(client.getPet({ id: 1, xStatus: 302 }), { name: "ApiError", status: 302 });
await assert.rejects(client.addPet({ body: photo }), sdk.InvalidResponseError);
await assert.rejects(client.fileGet({ key: "../pets/1" }), TypeError);
const wrong = new sdk.Client({ token: "wrong", aws: { ...aws, secretAccessKey: "wrong" } });
await assert.rejects(wrong.getPet({ id: 1 }), { name: "ForbiddenError", message: "HTTP 403: Forbidden" });
await assert.rejects(wrong.feedPet({ id: 1 }), sdk.UnauthorizedError);
await assert.rejects(wrong.putPhoto({ body: photo }), sdk.ForbiddenError);
