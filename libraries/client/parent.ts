/** Lets `odradek/queue` use the settings, the connections and the life cycle of a client. */
import type { Cluster } from './cluster.ts'
import type { Access } from './options/access.ts'
import type { Host } from './options/host.ts'
import type { Producer } from './producer.ts'

/** A client closes in two steps, because the handlers of one child may send through another. */
export interface Child {
  /** How long `drain` waits for handlers. The client waits as long for transactions. */
  readonly closeTimeoutMs?: number
  /** Stops consuming, and waits for the running handlers. */
  drain(): Promise<void>
  /** Waits for pending sends, and disconnects. */
  close(): Promise<void>
}

export interface Parent {
  readonly access: Access
  readonly host: Host
  readonly cluster: Cluster
  readonly producer: Producer
  /** Closes the child together with the client. Returns a function that cancels this. */
  adopt(child: Child): () => void
}

const parents = new WeakMap<object, Parent>()

export function registerParent(client: object, parent: Parent): void {
  parents.set(client, parent)
}

/** Returns undefined if the value is not a client. */
export function parentOf(client: unknown): Parent | undefined {
  return parents.get(client as object)
}
