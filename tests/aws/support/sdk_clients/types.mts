// Checks the declarations of the JavaScript SDK. It is not run.
import { Client, type Pet } from "pets-sdk";

const client = new Client({ token: async () => "token" });
const pet: Pet = { id: 1, name: "Rex", kind: "dog", toys: [{ label: "ball" }], either: "text" };
export const parentName: string | undefined = (await client.addPet({ body: pet })).data.parent?.name;
export const path: string = (await client.getPet({ id: 1, tag: ["a", "b"] })).data.path;
await client.ping();

// @ts-expect-error: the path parameter is required.
await client.getPet();
// @ts-expect-error: the name is required.
await client.addPet({ body: {} });
// @ts-expect-error: the enum lacks this value.
await client.addPet({ body: { name: "Rex", kind: "fish" } });
