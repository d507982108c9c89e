/** The TLS of a test cluster's real ports, with a CA that lasts as long as the cluster. */
import type { Network } from '../base/network.ts'
import { realClock } from '../base/real/clock.ts'
import { RealNetwork } from '../base/real/network.ts'
import { realRandom } from '../base/real/random.ts'
import { TlsListeners } from '../base/real/tls.ts'
import {
  type MadeCertificate,
  makeAuthority,
  makeCertificate,
} from '../base/security/certificate-maker.ts'

const AUTHORITY = 'odradek/testing'
const NAMES = { hosts: ['localhost'], addresses: [Buffer.of(127, 0, 0, 1)], uris: [] }

const subject = (name: string) => ({
  name,
  nowMs: realClock.nowMs(),
  days: 365,
  serial: realRandom.bytes(16),
})

export const newAuthority = (): MadeCertificate => makeAuthority(subject(AUTHORITY))

/** Returns a network whose listeners all present a certificate for the loopback address. */
export function encryptedNetwork(
  authority: MadeCertificate,
  onRefused: (remote: string, reason: string) => void,
): Pick<Network, 'listen'> {
  const issuer = { name: AUTHORITY, key: authority.key }
  const { certificate: chain, key } = makeCertificate({ ...subject('node'), names: NAMES }, issuer)
  const tls = new TlsListeners({
    certificate: { chain, key },
    oldest: 'TLSv1.2',
    newest: 'TLSv1.3',
    onRefused,
  })
  const network = new RealNetwork({ tls })
  return { listen: (options, accept) => network.listen({ ...options, isEncrypted: true }, accept) }
}
