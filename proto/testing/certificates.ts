/** Issues test certificates, in the same files as `odradek certs`. */
import { mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { realClock } from '../../base/real/clock.ts'
import { realRandom } from '../../base/real/random.ts'
import {
  type CertificateOptions,
  makeAuthority,
  makeCertificate,
} from '../../base/security/certificate-maker.ts'
import { identityUri, type NodeCertificates, readCertificates } from '../certificates.ts'

const optionsOf = (name: string, days: number): CertificateOptions => ({
  name,
  days,
  nowMs: realClock.nowMs(),
  serial: realRandom.bytes(16),
})

/** A CA in its own temporary directory. */
export class TestAuthority {
  readonly directory = mkdtempSync(join(tmpdir(), 'odradek-certificates-'))
  readonly #file = join(this.directory, 'ca.pem')
  readonly #issuer: { readonly name: string; readonly key: string }

  constructor() {
    const { certificate, key } = makeAuthority(optionsOf('tests', 7300))
    writeFileSync(this.#file, certificate)
    writeFileSync(join(this.directory, 'ca.key'), key)
    this.#issuer = { name: 'tests', key }
  }

  /**
   * Issues a node certificate for 127.0.0.1, and returns the paths of the node's and the CA's PEM
   * files.
   */
  make(clusterId: string, nodeId: number, days = 825): { own: string; authority: string } {
    const uris = [identityUri({ clusterId, nodeId })]
    const names = { hosts: [], addresses: [Buffer.of(127, 0, 0, 1)], uris }
    const made = makeCertificate({ ...optionsOf(`node ${nodeId}`, days), names }, this.#issuer)
    const own = join(this.directory, `node-${nodeId}.pem`)
    // A running node may reload the file at any time.
    writeFileSync(`${own}.new`, made.key + made.certificate)
    renameSync(`${own}.new`, own)
    return { own, authority: this.#file }
  }

  certificates(clusterId: string, nodeId: number): NodeCertificates {
    const { own, authority } = this.make(clusterId, nodeId)
    const pem = readFileSync(own, 'utf8')
    const authorities = readFileSync(authority, 'utf8')
    return readCertificates({ chain: pem, key: pem, authorities }, nodeId, realClock.nowMs())
  }

  /** Issues a certificate without a node identity. */
  client(name: string): { chain: string; key: string } {
    const { certificate, key } = makeCertificate(optionsOf(name, 30), this.#issuer)
    return { chain: certificate, key }
  }

  remove(): void {
    rmSync(this.directory, { recursive: true, force: true })
  }
}

/**
 * Returns a function that gives each node of a new cluster the settings for TLS between nodes, and
 * for a listener named after any protocol. The certificates are inline, so no file is left behind.
 * They name 127.0.0.1, and the address 10.0.0.ID that nodes have in network namespaces.
 */
export function certifiedLinks(
  clusterId = 'Y2VydGlmaWVkLWxpbmtzMQ',
): (nodeId: number) => Record<string, string> {
  const issuer = { name: 'tests', ...makeAuthority(optionsOf('tests', 7300)) }
  const inline = (pem: string) => pem.trim().replaceAll('\n', ' ')
  const protocols = ['PLAINTEXT', 'SSL', 'SASL_PLAINTEXT', 'SASL_SSL'].map((one) => `${one}:${one}`)
  return (nodeId) => {
    const uris = [identityUri({ clusterId, nodeId })]
    const names = {
      hosts: [],
      addresses: [Buffer.of(127, 0, 0, 1), Buffer.of(10, 0, 0, nodeId)],
      uris,
    }
    const made = makeCertificate({ ...optionsOf(`node ${nodeId}`, 825), names }, issuer)
    return {
      'cluster.id': clusterId,
      'listener.security.protocol.map': `${protocols.join()},CONTROLLER:SSL`,
      'ssl.keystore.key': inline(made.key),
      'ssl.keystore.certificate.chain': inline(made.certificate),
      'ssl.truststore.certificates': inline(issuer.certificate),
    }
  }
}
