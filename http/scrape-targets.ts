/**
 * Lists the nodes for the HTTP service discovery of Prometheus. A node that is down stays in the
 * list for as long as it is registered, because its failing scrapes are what raises the alert.
 */

import { type Address, hostPort, isLoopbackHost, WILDCARDS } from '../base/address.ts'
import type { Settings } from '../kafka/config/settings.ts'
import type { NodeQuery } from './cluster/user-cluster.ts'
import type { Handlers } from './server/handlers.ts'

const MONITORING = 'http.monitoring.address'

/** The address at which a node serves its metrics, or null if it serves none. */
export const SCRAPE_ADDRESS: NodeQuery<null, Address | null> = {
  name: 'scrape-address',
  answer: (_, node) => scrapeAddressOf(node.settings) ?? null,
}

function scrapeAddressOf(settings: Settings): Address | undefined {
  const main = settings.httpAddress
  if (main === undefined) return undefined
  if (settings.text(MONITORING) !== 'auto') return settings.address(MONITORING) ?? main
  return settings.isSet('http.address') ? main : { host: '', port: main.port }
}

export function scrapeTargetHandlers(): Handlers {
  const known = new Map<number, Address | null>()
  return {
    async scrapeTargets(_, { cluster }) {
      const { node, image } = cluster
      const { results } = await cluster.askAll(SCRAPE_ADDRESS, null)
      for (const [id, address] of results) known.set(id, address)
      const portOf = (id: number) => image.brokers.get(id)?.endpoints[0]?.port ?? 0
      // A node that has never responded probably has its ports as far apart as this one.
      const distance = (scrapeAddressOf(node.settings)?.port ?? 0) - portOf(node.settings.nodeId)
      return [...image.brokers.values()].flatMap(({ id, endpoints: [first] }) => {
        const address = known.has(id) ? known.get(id) : { host: '', port: portOf(id) + distance }
        if (!address || first === undefined) return []
        // Another machine's loopback address would lead the scraper to the wrong node.
        const isLocal = isLoopbackHost(address.host) && !isLoopbackHost(first.host)
        const host = isLocal || WILDCARDS.includes(address.host) ? first.host : address.host
        const labels = { cluster: node.identity.clusterId }
        return [{ targets: [hostPort({ host, port: address.port })], labels }]
      })
    },
  }
}
