/** Addresses of the other nodes: voters from the settings, the rest from their registrations. */
import type { VoterAddress } from '../../kafka/config/listeners.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import type { PeerAddress } from './link.ts'

/**
 * Returns the addresses of all known nodes, including this one. Every node registers its internal
 * address under one of `controllerListeners` (`controller.listener.names`).
 */
export function peerAddresses(
  voters: readonly VoterAddress[],
  image: Pick<MetadataImage, 'brokers'>,
  controllerListeners: readonly string[],
): Map<number, PeerAddress> {
  const addresses = new Map<number, PeerAddress>()
  for (const broker of image.brokers.values()) {
    for (const name of controllerListeners) {
      const endpoint = broker.endpoints.find((one) => one.name === name)
      if (endpoint === undefined) continue
      addresses.set(broker.id, { host: endpoint.host, port: endpoint.port })
      break
    }
  }
  for (const { id, host, port } of voters) addresses.set(id, { host, port })
  return addresses
}
