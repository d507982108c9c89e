/** Finds ports for tests that start `odradek dev`. */
import { randomInt } from 'node:crypto'
import { createServer } from 'node:net'
import { planNodes } from '../dev-node.ts'

const DEV_PORTS = { from: 20_000, to: 31_000 }
const DEV_PORT_ATTEMPTS = 100

/**
 * Returns a base port for `count` nodes of `odradek dev`, all of whose ports are free. The range
 * avoids the default ports and the ephemeral ones, which the system could assign in the meantime.
 */
export async function freeDevPort(count: number): Promise<number> {
  for (let attempt = 0; attempt < DEV_PORT_ATTEMPTS; attempt++) {
    const first = randomInt(DEV_PORTS.from, DEV_PORTS.to)
    const plans = planNodes('', count, first)
    const addresses = plans.flatMap(({ kafka, cluster }) => [kafka, cluster])
    const ports = addresses.map((address) => Number(address.split(':')[1]))
    const areFree = await Promise.all([...ports, ...plans.map((one) => one.httpPort)].map(isFree))
    if (!areFree.includes(false)) return first
  }
  throw new Error('no free ports for nodes were found')
}

function isFree(port: number): Promise<boolean> {
  const server = createServer()
  return new Promise((resolve) => {
    server.once('error', () => resolve(false))
    server.listen(port, '127.0.0.1', () => server.close(() => resolve(true)))
  })
}
