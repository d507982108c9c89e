/**
 * Generates a CA and X.509 certificates (RFC 5280) with P-256 keys. It is intended for local
 * clusters that have no CA of their own.
 */
import { createHash, createPublicKey, generateKeyPairSync, sign } from 'node:crypto'
import { pemOf } from '../pem.ts'

/** A certificate and its private key, in PEM format. */
export interface MadeCertificate {
  readonly certificate: string
  readonly key: string
}

export interface CertificateOptions {
  /** The subject's common name. */
  readonly name: string
  readonly nowMs: number
  readonly days: number
  /** A serial number that is unique for the CA. */
  readonly serial: Buffer
}

/** The subject alternative names. */
export interface SubjectNames {
  readonly hosts: readonly string[]
  /** IP addresses as bytes: 4 for IPv4 and 16 for IPv6. */
  readonly addresses: readonly Buffer[]
  readonly uris: readonly string[]
}

const DAY_MS = 86_400_000
/** Client clocks may be behind, so a certificate is backdated by this, or a tenth of its life. */
const BACKDATE_MS = DAY_MS

const OID = {
  ecdsaWithSha256: [1, 2, 840, 10045, 4, 3, 2],
  organization: [2, 5, 4, 10],
  commonName: [2, 5, 4, 3],
  subjectKey: [2, 5, 29, 14],
  keyUsage: [2, 5, 29, 15],
  subjectNames: [2, 5, 29, 17],
  basicConstraints: [2, 5, 29, 19],
  authorityKey: [2, 5, 29, 35],
  extendedKeyUsage: [2, 5, 29, 37],
  serverAuth: [1, 3, 6, 1, 5, 5, 7, 3, 1],
  clientAuth: [1, 3, 6, 1, 5, 5, 7, 3, 2],
} as const

/** Creates a root CA, or an intermediate CA that is signed by `parent`. */
export function makeAuthority(
  options: CertificateOptions,
  parent?: { readonly name: string; readonly key: string },
): MadeCertificate {
  const { publicDer, key } = newKey()
  const extensions = [
    extension(OID.basicConstraints, sequence(boolean(true)), 'critical'),
    extension(OID.keyUsage, tlv(0x03, Buffer.of(1, 0x06)), 'critical'), // keyCertSign, cRLSign
    extension(OID.subjectKey, tlv(0x04, keyId(publicDer))),
  ]
  const issuer = parent ?? { name: options.name, key }
  return { certificate: signed(options, publicDer, issuer, extensions), key }
}

/**
 * Issues a certificate that is signed by `authority`. With `names`, it is valid for both server and
 * client authentication; without them, only for client authentication.
 */
export function makeCertificate(
  options: CertificateOptions & { readonly names?: SubjectNames },
  authority: { readonly name: string; readonly key: string },
): MadeCertificate {
  const { publicDer, key } = newKey()
  const { hosts, addresses, uris } = options.names ?? { hosts: [], addresses: [], uris: [] }
  const names = sequence(
    ...hosts.map((host) => tlv(0x82, Buffer.from(host, 'latin1'))),
    ...uris.map((uri) => tlv(0x86, Buffer.from(uri, 'latin1'))),
    ...addresses.map((address) => tlv(0x87, address)),
  )
  const authorityDer = createPublicKey(authority.key).export({ type: 'spki', format: 'der' })
  const extensions = [
    extension(OID.basicConstraints, sequence(), 'critical'),
    extension(OID.keyUsage, tlv(0x03, Buffer.of(7, 0x80)), 'critical'), // digitalSignature
    ...(options.names === undefined
      ? [extension(OID.extendedKeyUsage, sequence(oid(OID.clientAuth)))]
      : [
          extension(OID.extendedKeyUsage, sequence(oid(OID.serverAuth), oid(OID.clientAuth))),
          extension(OID.subjectNames, names),
        ]),
    extension(OID.subjectKey, tlv(0x04, keyId(publicDer))),
    extension(OID.authorityKey, sequence(tlv(0x80, keyId(authorityDer)))),
  ]
  return { certificate: signed(options, publicDer, authority, extensions), key }
}

function newKey(): { publicDer: Buffer; key: string } {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  return {
    publicDer: publicKey.export({ type: 'spki', format: 'der' }),
    key: privateKey.export({ type: 'pkcs8', format: 'pem' }).toString(),
  }
}

function signed(
  { name, nowMs, days, serial }: CertificateOptions,
  publicDer: Buffer,
  issuer: { readonly name: string; readonly key: string },
  extensions: readonly Buffer[],
): string {
  const algorithm = sequence(oid(OID.ecdsaWithSha256))
  const notBeforeMs = nowMs - Math.min(BACKDATE_MS, (days * DAY_MS) / 10)
  // The validity includes its last second (RFC 5280, 4.1.2.5).
  const notAfterMs = notBeforeMs + days * DAY_MS - 1000
  const body = sequence(
    tlv(0xa0, integer(Buffer.of(2))), // version 3
    integer(serial),
    algorithm,
    distinguishedName(issuer.name),
    sequence(time(notBeforeMs), time(notAfterMs)),
    distinguishedName(name),
    publicDer,
    tlv(0xa3, sequence(...extensions)),
  )
  const signature = tlv(0x03, Buffer.of(0), sign('sha256', body, issuer.key))
  return pemOf('CERTIFICATE', sequence(body, algorithm, signature))
}

// DER encoding (tag, length, value)

function tlv(tag: number, ...contents: readonly Buffer[]): Buffer {
  const content = Buffer.concat(contents)
  const { length } = content
  if (length < 0x80) return Buffer.concat([Buffer.of(tag, length), content])
  const bytes = length < 0x100 ? [0x81, length] : [0x82, length >> 8, length & 0xff]
  return Buffer.concat([Buffer.of(tag, ...bytes), content])
}

const sequence = (...items: readonly Buffer[]) => tlv(0x30, ...items)
const boolean = (value: boolean) => tlv(0x01, Buffer.of(value ? 0xff : 0))

/** Encodes a positive integer in the minimum number of bytes. */
function integer(bytes: Buffer): Buffer {
  let at = 0
  while (at < bytes.length - 1 && bytes[at] === 0) at++
  const least = bytes.subarray(at)
  return least[0]! >= 0x80 ? tlv(0x02, Buffer.of(0), least) : tlv(0x02, least)
}

function oid([first, second, ...rest]: readonly number[]): Buffer {
  const bytes = [first! * 40 + second!]
  for (const part of rest) {
    const digits = [part & 0x7f]
    for (let left = part >> 7; left > 0; left >>= 7) digits.unshift((left & 0x7f) | 0x80)
    bytes.push(...digits)
  }
  return tlv(0x06, Buffer.from(bytes))
}

function extension(id: readonly number[], value: Buffer, how?: 'critical'): Buffer {
  const flags = how === 'critical' ? [boolean(true)] : []
  return sequence(oid(id), ...flags, tlv(0x04, value))
}

function distinguishedName(name: string): Buffer {
  const part = (id: readonly number[], text: string) =>
    tlv(0x31, sequence(oid(id), tlv(0x0c, Buffer.from(text, 'utf8'))))
  return sequence(part(OID.organization, 'Odradek'), part(OID.commonName, name))
}

/** Encodes a UTCTime through 2049, and a GeneralizedTime from 2050 on. */
function time(ms: number): Buffer {
  const digits = `${new Date(ms).toISOString().replace(/\.\d+/, '').replace(/[-:T]/g, '')}`
  const isShort = digits < '2050'
  return tlv(isShort ? 0x17 : 0x18, Buffer.from(isShort ? digits.slice(2) : digits, 'latin1'))
}

/** The SHA-1 key identifier of RFC 5280, 4.2.1.2. It does not need to be collision resistant. */
function keyId(publicDer: Buffer): Buffer {
  // The last 65 bytes of a P-256 public key are the curve point.
  return createHash('sha1').update(publicDer.subarray(-65)).digest()
}
