/** Finds ports for tests that start `odradek dev`. */
import { randomInt } from 'node:crypto'
import { PORT_MAX, PORT_MIN, tryReservePort } from '../../../base/testing/free-ports.ts'
import { planNodes } from '../dev-node.ts'

const DEV_PORT_ATTEMPTS = 100
/** The ports for clients, other nodes, the schema registry and containers. */
const OFFSETS = [0, 1, 2, 3]

const portOf = (address: string) => Number(address.split(':')[1])

/** Returns a base port for `count` nodes of `odradek dev`, all of whose ports are reserved. */
export async function freeDevPort(count: number): Promise<number> {
  for (let attempt = 0; attempt < DEV_PORT_ATTEMPTS; attempt++) {
    const first = randomInt(PORT_MIN, PORT_MAX)
    const plans = planNodes('', count, first)
    const ports = plans.flatMap(({ kafka, httpPort }) => {
      return [...OFFSETS.map((offset) => portOf(kafka) + offset), httpPort]
    })
    if (Math.max(...ports) > PORT_MAX) continue
    const areFree = await Promise.all(ports.map(tryReservePort))
    if (!areFree.includes(false)) return first
  }
  throw new Error(`no free ports for nodes were found in ${PORT_MIN}-${PORT_MAX}; widen TEST_PORTS`)
}
