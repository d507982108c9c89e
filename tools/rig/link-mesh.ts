/**
 * The proxies of a cluster: one for each ordered pair of nodes, and two per node for clients
 * (producers, and all others). Each has its own port, so each can be partitioned separately.
 */
import type { Network } from '../../base/network.ts'
import { Link } from './link.ts'
import type { Ports } from './processes.ts'

export type ClientKind = 'writers' | 'readers'

export class LinkMesh {
  readonly #between: ReadonlyMap<string, Link>
  readonly #count: number

  private constructor(between: ReadonlyMap<string, Link>, count: number) {
    this.#between = between
    this.#count = count
  }

  static async open(ports: readonly Ports[]): Promise<LinkMesh> {
    const links = new Map<string, Link>()
    for (const [at, { controller, kafka }] of ports.entries()) {
      for (let from = 1; from <= ports.length; from++) {
        if (from !== at + 1) links.set(`${from} ${at + 1}`, await Link.open(controller))
      }
      for (const kind of ['writers', 'readers']) {
        links.set(`${kind} ${at + 1}`, await Link.open(kafka))
      }
    }
    return new LinkMesh(links, ports.length)
  }

  /** Returns the link for the connections that node `from` opens to node `to`. Ids start at 1. */
  between(from: number, to: number): Link {
    return this.#between.get(`${from} ${to}`)!
  }

  ofClients(kind: ClientKind, node: number): Link {
    return this.#between.get(`${kind} ${node}`)!
  }

  /** Returns a node's outgoing and incoming links, excluding those of clients. */
  around(node: number): { readonly from: readonly Link[]; readonly to: readonly Link[] } {
    const others = Array.from({ length: this.#count }, (_, at) => at + 1).filter(
      (other) => other !== node,
    )
    return {
      from: others.map((other) => this.between(node, other)),
      to: others.map((other) => this.between(other, node)),
    }
  }

  /** Returns all links between nodes. */
  inner(): Link[] {
    return [...this.#between].filter(([name]) => /^\d/.test(name)).map(([, link]) => link)
  }

  /** Maps a node's Kafka port to the proxy port for this kind of client. */
  portOf(kind: ClientKind, kafkaPort: number): number {
    for (let node = 1; node <= this.#count; node++) {
      const link = this.ofClients(kind, node)
      if (link.target === kafkaPort) return link.port
    }
    return kafkaPort
  }

  /** Wraps `network` so that connections go through the proxies for this kind of client. */
  networkOf(kind: ClientKind, network: Network): Network {
    return {
      listen: (options, accept) => network.listen(options, accept),
      connect: (options, handler) =>
        network.connect({ ...options, port: this.portOf(kind, options.port) }, handler),
    }
  }

  heal(): void {
    for (const link of this.#between.values()) link.heal()
  }

  async close(): Promise<void> {
    await Promise.all([...this.#between.values()].map((link) => link.close()))
  }
}
