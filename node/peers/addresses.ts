/** Addresses of the other nodes: voters from the settings, the rest from their registrations. */
import type { VoterAddress } from '../../kafka/config/listeners.ts'
import type { BrokerImage, MetadataImage } from '../../kafka/metadata/image/image.ts'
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
    const address = registeredAddress(broker, controllerListeners)
    if (address !== undefined) addresses.set(broker.id, address)
  }
  for (const { id, host, port } of voters) addresses.set(id, { host, port })
  return addresses
}

export function registeredAddress(
  { endpoints }: BrokerImage,
  controllerListeners: readonly string[],
): PeerAddress | undefined {
  const [endpoint] = controllerListeners.flatMap((name) =>
    endpoints.filter((one) => one.name === name),
  )
  return endpoint && { host: endpoint.host, port: endpoint.port }
}
