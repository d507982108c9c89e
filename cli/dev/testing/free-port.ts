/** Finds ports for tests that start `odradek dev`. */
import { randomInt } from 'node:crypto'
import { tryReservePort } from '../../../base/testing/free-ports.ts'
import { planNodes } from '../dev-node.ts'

const DEV_PORTS = { from: 20_000, to: 31_000 }
const DEV_PORT_ATTEMPTS = 100
/** The ports for clients, other nodes, the schema registry and containers. */
const OFFSETS = [0, 1, 2, 3]

const portOf = (address: string) => Number(address.split(':')[1])

/**
 * Returns a base port for `count` nodes of `odradek dev`, all of whose ports are reserved. The
 * range avoids the default ports and the ephemeral ones, which the system can assign at any time.
 */
export async function freeDevPort(count: number): Promise<number> {
  for (let attempt = 0; attempt < DEV_PORT_ATTEMPTS; attempt++) {
    const first = randomInt(DEV_PORTS.from, DEV_PORTS.to)
    const plans = planNodes('', count, first)
    const ports = plans.flatMap(({ kafka, httpPort }) => {
      return [...OFFSETS.map((offset) => portOf(kafka) + offset), httpPort]
    })
    const areFree = await Promise.all(ports.map(tryReservePort))
    if (!areFree.includes(false)) return first
  }
  throw new Error('no free ports for nodes were found')
}
