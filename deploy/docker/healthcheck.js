// Exits with code 1 if clients cannot use this node. An orchestrator may kill an unhealthy
// container, so a node that is catching up or is out of the ISR counts as healthy. Use /readyz for
// rolling updates. This runs every few seconds, so it avoids `fetch`, which would triple its cost.
const address = process.env.ODRADEK_HTTP_ADDRESS ?? ':9644'
const port = address.slice(address.lastIndexOf(':') + 1)
import('node:http').then(({ get }) => {
  get(`http://127.0.0.1:${port}/readyz`, (response) => {
    let text = ''
    response.on('data', (chunk) => {
      text += chunk
    })
    response.on('end', () => process.exit(JSON.parse(text).state === 'running' ? 0 : 1))
  })
    // The node is not listening.
    .on('error', () => process.exit(1))
})
