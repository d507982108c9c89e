/**
 * Supports enabling inter-node TLS by a rolling restart. A node with certificates accepts both TLS
 * and plaintext on one port, and uses TLS with every peer that supports it.
 */

import { connect as openSocket, type Socket } from 'node:net'
import type { ChannelCredentials } from '@grpc/grpc-js'
import type { Address } from '../base/address.ts'

/** The first byte of a TLS connection, which is the content type of a handshake record. */
export const TLS_HANDSHAKE = 0x16
/** The errors that a TLS client gets from a plaintext server. */
const OF_PLAIN = /wrong version number|ECONNRESET|before secure TLS connection/

/** Modifies the credentials to fall back to plaintext if the peer does not support TLS. */
export function orPlain(credentials: ChannelCredentials): ChannelCredentials {
  const make = credentials._createSecureConnector.bind(credentials)
  credentials._createSecureConnector = (...options) => {
    const connector = make(...options)
    const connect = connector.connect.bind(connector)
    connector.connect = async (socket) => {
      const { remoteAddress: host = '', remotePort: port = 0 } = socket
      try {
        return await connect(socket)
      } catch (error) {
        if (!OF_PLAIN.test(String(error))) throw error
        return { socket: await connectAgain({ host, port }), secure: false }
      }
    }
    return connector
  }
  return credentials
}

function connectAgain(address: Address): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const socket = openSocket(address, () => {
      socket.removeListener('error', reject)
      resolve(socket)
    })
    socket.once('error', reject)
  })
}
