export async function handler(event) {
  console.log("request for", event.path);
  return { statusCode: 200, body: JSON.stringify({ message: "Hello" }) };
}
