// Lists and calls tools with an official TypeScript client, and sends its requests to the given servers in turn.
// Arguments: the client (`current` or `2025`), an API key, and the URLs.
const [generation, key, ...urls] = process.argv.slice(2)

async function main() {
  const { Client } = require(generation === 'current' ? '@modelcontextprotocol/client' : '@modelcontextprotocol/sdk/client/index.js')
  const { StreamableHTTPClientTransport } = require(
    generation === 'current' ? '@modelcontextprotocol/client' : '@modelcontextprotocol/sdk/client/streamableHttp.js',
  )
  let sent = 0
  const versions = new Set()
  const alternate = (_, init) => {
    versions.add(new Headers(init.headers).get('mcp-protocol-version'))
    return fetch(urls[sent++ % urls.length], init)
  }
  const client = new Client({ name: 'test', version: '1' }, { versionNegotiation: { mode: 'auto' } })
  await client.connect(new StreamableHTTPClientTransport(new URL(urls[0]), { fetch: alternate, requestInit: { headers: { 'x-api-key': key } } }))
  const { tools } = await client.listTools()
  const results = []
  for (const id of ['7', '..']) results.push(await client.callTool({ name: 'getPet', arguments: { id } }))
  console.log(JSON.stringify({ version: [...versions].at(-1), server: client.getServerVersion(), tools: tools.map((tool) => tool.name), results }))
  await client.close()
}

main()
