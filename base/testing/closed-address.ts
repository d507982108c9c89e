import { once } from 'node:events'
import { type AddressInfo, createServer } from 'node:net'

/** Returns a loopback address that refuses connections, because its listener has just closed. */
export async function closedAddress(): Promise<string> {
  const server = createServer().listen(0, '127.0.0.1')
  await once(server, 'listening')
  const { port } = server.address() as AddressInfo
  await once(server.close(), 'close')
  return `127.0.0.1:${port}`
}
