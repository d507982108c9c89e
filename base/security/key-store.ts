/**
 * Converts the key store and trust store formats that Kafka supports (JKS, PKCS12 and PEM) to PEM.
 * The format is detected from the file's contents.
 */

import { createHash, createPrivateKey, timingSafeEqual, X509Certificate } from 'node:crypto'
import { normalizePem, pemOf } from '../pem.ts'
import { ownRequire } from '../real/modules.ts'
import { decodeLoosely } from '../text.ts'
import { DerError, itemsOf } from './der.ts'

export interface KeyStore {
  /** The key's certificate and its issuers, in PEM format. Empty if the store has no key. */
  readonly chain: string
  /** The private key in PEM format, or empty. It can be encrypted only if the store is PEM. */
  readonly key: string
  /** The certificates that have no private key, in PEM format. */
  readonly authorities: string
}

export interface StorePasswords {
  readonly store: string | undefined
  /** The password of the private key. Defaults to the store's password. */
  readonly key: string | undefined
}

/** A problem with a key store that the operator can fix. */
export class KeyStoreError extends Error {
  override readonly name = 'KeyStoreError'
}

interface Entries {
  readonly keys: readonly {
    readonly name: string
    readonly key: string
    readonly chain: Buffer[]
  }[]
  readonly others: readonly Buffer[]
}

const JKS_MAGIC = 0xfeedfeed
const DER_SEQUENCE = 0x30
const WRONG = 'the password is wrong, or the file is corrupt'

/** Reads a store in any supported format. Throws `KeyStoreError`. */
export function readKeyStore(bytes: Buffer, passwords: StorePasswords): KeyStore {
  const isJks = bytes.length >= 4 && bytes.readUInt32BE(0) === JKS_MAGIC
  if (!isJks && bytes[0] !== DER_SEQUENCE) {
    const text = normalizePem(decodeLoosely(bytes))
    return { chain: text, key: text, authorities: text }
  }
  try {
    return asPem(isJks ? readJks(bytes, passwords) : readPkcs12(bytes, passwords))
  } catch (error) {
    if (error instanceof KeyStoreError) throw error
    // Library errors and out-of-range reads mean a wrong password or a corrupt file.
    throw new KeyStoreError(WRONG, { cause: error })
  }
}

function asPem({ keys, others }: Entries): KeyStore {
  if (keys.length > 1) {
    const names = keys.map(({ name }) => name).join(', ')
    throw new KeyStoreError(
      `it contains several private keys (${names}); keep only the key of this node`,
    )
  }
  const authorities = others.map(certificateText).join('')
  const [own] = keys
  if (own === undefined) return { chain: '', key: '', authorities }
  return {
    chain: chainOf(own.chain, others).map(certificateText).join(''),
    key: own.key,
    authorities,
  }
}

/** Builds the certificate chain from issuer names, because PKCS12 does not record it. */
function chainOf(own: readonly Buffer[], others: readonly Buffer[]): Buffer[] {
  const chain = [...own]
  if (chain.length !== 1) return chain
  let last = new X509Certificate(chain[0]!)
  for (let step = 0; step < others.length && !last.checkIssued(last); step++) {
    const above = others.find((other) => last.checkIssued(new X509Certificate(other)))
    if (above === undefined) break
    chain.push(above)
    last = new X509Certificate(above)
  }
  return chain
}

/** Returns the certificate that matches a private key. */
function ownerOf(key: Buffer, certificates: readonly Buffer[]): Buffer | undefined {
  const own = createPrivateKey({ key, format: 'der', type: 'pkcs8' })
  return certificates.find((one) => new X509Certificate(one).checkPrivateKey(own))
}

const certificateText = (der: Buffer) => pemOf('CERTIFICATE', der)

// JKS was Java's default format through Java 8, and no longer changes.

const JKS_KEY = 1
const JKS_CERTIFICATE = 2
const JKS_SALT = 'Mighty Aphrodite'
const SHA1_BYTES = 20

function readJks(bytes: Buffer, { store, key: keyPassword = store }: StorePasswords): Entries {
  const end = bytes.length - SHA1_BYTES
  // Like Java, read the certificates without an integrity check if no password is given.
  if (store !== undefined) {
    const digest = sha1(asUtf16(store), Buffer.from(JKS_SALT), bytes.subarray(0, end))
    if (!timingSafeEqual(digest, bytes.subarray(end))) throw new KeyStoreError(WRONG)
  }
  const version = bytes.readUInt32BE(4)
  const keys: Entries['keys'][number][] = []
  const others: Buffer[] = []
  let at = 12
  const take = (count: number) => {
    if (count > end - at) throw new KeyStoreError(WRONG)
    at += count
    return bytes.subarray(at - count, at)
  }
  const text = () => take(take(2).readUInt16BE()).toString('utf8')
  const certificate = () => {
    if (version > 1) text() // the certificate type, always X.509
    return take(take(4).readUInt32BE())
  }
  for (let left = bytes.readUInt32BE(8); left > 0; left--) {
    const kind = take(4).readUInt32BE()
    const name = text()
    take(8) // the creation time
    if (kind === JKS_KEY) {
      const key = recoverKey(take(take(4).readUInt32BE()), keyPassword ?? '')
      const chain: Buffer[] = []
      for (let count = take(4).readUInt32BE(); count > 0; count--) chain.push(certificate())
      keys.push({ name, key, chain })
    } else if (kind === JKS_CERTIFICATE) others.push(certificate())
    else throw new KeyStoreError(`its entry ${name} has an unsupported type`)
  }
  return { keys, others }
}

/**
 * Decrypts a JKS key. Each 20 bytes of keystream are the SHA-1 of the password and the previous 20.
 */
function recoverKey(encrypted: Buffer, password: string): string {
  const [whole] = itemsOf(encrypted)
  const hidden = whole === undefined ? undefined : itemsOf(whole.content)[1]?.content
  if (hidden === undefined || hidden.length < 2 * SHA1_BYTES)
    throw new DerError('the JKS entry contains no key')
  const secret = asUtf16(password)
  const key = Buffer.from(hidden.subarray(SHA1_BYTES, -SHA1_BYTES))
  let digest = hidden.subarray(0, SHA1_BYTES)
  for (let at = 0; at < key.length; at++) {
    if (at % SHA1_BYTES === 0) digest = sha1(secret, digest)
    key[at] = key[at]! ^ digest[at % SHA1_BYTES]!
  }
  if (!timingSafeEqual(sha1(secret, key), hidden.subarray(-SHA1_BYTES))) {
    throw new KeyStoreError('the private key password is wrong; set ssl.key.password')
  }
  return pemOf('PRIVATE KEY', key)
}

const asUtf16 = (text: string) => Buffer.from(text, 'utf16le').swap16()

function sha1(...parts: readonly Buffer[]): Buffer {
  const hash = createHash('sha1')
  for (const part of parts) hash.update(part)
  return hash.digest()
}

// PKCS12 is parsed by node-forge, because the format allows many ciphers.

interface Asn1 {
  readonly forge: unique symbol
}

interface Bag {
  readonly type: string
  readonly attributes: { readonly friendlyName?: readonly string[]; readonly localKeyId?: unknown }
  /** The raw ASN.1 of a key or certificate that node-forge cannot parse, such as an EC one. */
  readonly asn1?: Asn1
  readonly cert?: object | null
  readonly key?: object | null
}

/** The subset of node-forge that is used here. It represents bytes as latin1 strings. */
interface Forge {
  readonly asn1: { fromDer(bytes: string): Asn1; toDer(value: Asn1): { getBytes(): string } }
  readonly pkcs12: {
    pkcs12FromAsn1(
      value: Asn1,
      password: string,
    ): { readonly safeContents: readonly { readonly safeBags: readonly Bag[] }[] }
  }
  readonly pki: {
    readonly oids: Readonly<Record<string, string>>
    certificateToAsn1(certificate: object): Asn1
    privateKeyToAsn1(key: object): Asn1
    wrapRsaPrivateKey(key: Asn1): Asn1
  }
}

/** Loaded on first use, because few deployments have PKCS12 stores. */
let forge: Forge | undefined

function readPkcs12(bytes: Buffer, { store = '' }: StorePasswords): Entries {
  forge ??= ownRequire()('node-forge') as Forge
  const { asn1, pki, pkcs12 } = forge
  const derOf = (value: Asn1) => Buffer.from(asn1.toDer(value).getBytes(), 'latin1')
  const { safeContents } = pkcs12.pkcs12FromAsn1(asn1.fromDer(bytes.toString('latin1')), store)
  const bags = safeContents.flatMap(({ safeBags }) => safeBags)
  const certificates = bags
    .filter(({ type }) => type === pki.oids['certBag'])
    .map(({ cert, asn1: other }) => derOf(cert ? pki.certificateToAsn1(cert) : other!))
  const keys = bags
    .filter(({ type }) => type === pki.oids['keyBag'] || type === pki.oids['pkcs8ShroudedKeyBag'])
    .map(({ key, asn1: other, attributes }) => {
      const der = derOf(key ? pki.wrapRsaPrivateKey(pki.privateKeyToAsn1(key)) : other!)
      const own = ownerOf(der, certificates)
      const name = attributes.friendlyName?.[0] ?? 'no alias'
      return { name, key: pemOf('PRIVATE KEY', der), chain: own === undefined ? [] : [own] }
    })
  const owned = new Set(keys.flatMap(({ chain }) => chain))
  return { keys, others: certificates.filter((one) => !owned.has(one)) }
}
