/** Validates the certificate and private key with which a client authenticates over TLS. */
import { createPrivateKey, type KeyObject, X509Certificate } from 'node:crypto'
import { normalizePem } from '../pem.ts'
import { KeyStoreError } from './key-store.ts'

const CERTIFICATE = /-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g

/** Returns the certificate chain and the decrypted key in PEM format. Throws `KeyStoreError`. */
export function clientIdentity(
  pem: { readonly chain: string; readonly key: string },
  passphrase: string | undefined,
): { chain: string; key: string } {
  const chain = normalizePem(pem.chain).match(CERTIFICATE)?.join('\n') ?? ''
  let certificate: X509Certificate
  let key: KeyObject
  try {
    certificate = new X509Certificate(chain)
  } catch (error) {
    throw new KeyStoreError('it contains no valid certificate', { cause: error })
  }
  try {
    key = createPrivateKey({ key: normalizePem(pem.key), passphrase: passphrase ?? '' })
  } catch (error) {
    const message = 'it contains no private key, or the password of the key is wrong'
    throw new KeyStoreError(message, { cause: error })
  }
  if (!certificate.checkPrivateKey(key)) {
    throw new KeyStoreError('the private key does not belong to the first certificate')
  }
  return { chain, key: String(key.export({ type: 'pkcs8', format: 'pem' })) }
}
