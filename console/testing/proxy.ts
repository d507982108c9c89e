/** A reverse proxy that serves a node under a sub-path, as nginx or an ingress would. */
import { once } from 'node:events'
import { createServer, request } from 'node:http'
import type { AddressInfo } from 'node:net'

const PREFIX = '/tools/kafka/'

export async function startProxy(
  target: string,
  addedHeaders: Readonly<Record<string, string>> = {},
): Promise<{ url: string; stop(): Promise<void> }> {
  const server = createServer((incoming, outgoing) => {
    const { method, headers, url = '' } = incoming
    if (!url.startsWith(PREFIX)) return void outgoing.writeHead(404).end()
    const options = { method, headers: { ...headers, ...addedHeaders }, agent: false }
    const upstream = request(`${target}${url.slice(PREFIX.length)}`, options, (response) => {
      outgoing.writeHead(response.statusCode!, response.headers).flushHeaders()
      response.pipe(outgoing)
    })
    upstream.on('error', () => outgoing.destroy())
    outgoing.on('close', () => upstream.destroy())
    incoming.pipe(upstream)
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}${PREFIX}`,
    async stop() {
      server.close()
      server.closeAllConnections()
      await once(server, 'close')
    },
  }
}
