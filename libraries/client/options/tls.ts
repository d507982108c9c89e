/** Validates the option `tls`. Throws UserError. */

import { messageOf, UserError } from '../../../base/errors.ts'
import { checkOptionNames, type OptionNames } from '../../../base/option-names.ts'
import { secureContextOf } from '../../../base/real/tls.ts'
import type { TlsTrust } from '../../../base/real/tls-trust.ts'
import { clientIdentity } from '../../../base/security/client-identity.ts'
import { KeyStoreError } from '../../../base/security/key-store.ts'
import { decodeLoosely } from '../../../base/text.ts'
import type { ConnectionOptions, TlsOptions } from './connection-options.ts'
import { callback, checkFlags, text } from './values.ts'

export const TLS_OPTIONS: OptionNames<TlsOptions> = {
  ca: true,
  cert: true,
  key: true,
  passphrase: true,
  pfx: true,
  crl: true,
  servername: true,
  checkServerIdentity: true,
  rejectUnauthorized: true,
  ciphers: true,
  ecdhCurve: true,
  sigalgs: true,
  minVersion: true,
  maxVersion: true,
  minDHSize: true,
  secureOptions: true,
  secureProtocol: true,
  ALPNProtocols: true,
  secureContext: true,
  allowPartialTrustChain: true,
  honorCipherOrder: true,
  requestCert: true,
  enableTrace: true,
}

export function trustOf(tls: ConnectionOptions['tls'] = false): TlsTrust | undefined {
  if (typeof tls === 'boolean')
    return tls ? { authorities: undefined, checksHost: true } : undefined
  if (typeof tls !== 'object' || tls === null)
    throw new UserError(`tls must be true, false or an object, not ${JSON.stringify(tls)}`)
  checkOptionNames('tls', tls, TLS_OPTIONS)
  const { ca, cert, key, ...rest } = tls
  const authorities = ca === undefined ? undefined : pemOf(ca)
  if (authorities?.includes('-----BEGIN ') === false)
    throw new UserError(
      "tls.ca must contain PEM certificates, as in { ca: readFileSync('ca.pem') }",
    )
  // Several identities, or a key with its own passphrase, are left to Node.
  const isList = Array.isArray(key)
  const identity = isList ? undefined : identityOf(tls)
  const options = nodeOptionsOf(isList ? { ...rest, cert, key } : rest)
  const accepted = options.checkServerIdentity && { accepted: new Set<string>() }
  return { authorities, checksHost: true, ...(identity && { identity }), options, ...accepted }
}

function nodeOptionsOf(given: object): NonNullable<TlsTrust['options']> {
  const options: NonNullable<TlsTrust['options']> = Object.fromEntries(
    Object.entries(given).filter(([, value]) => value !== undefined),
  )
  checkFlags(options, 'rejectUnauthorized')
  callback('tls.checkServerIdentity', options.checkServerIdentity)
  if (options.servername) text('tls.servername', options.servername)
  try {
    if (Object.keys(options).length > 0) secureContextOf(options)
  } catch (cause) {
    throw new UserError(`cannot use the option tls: ${messageOf(cause)}`, 1, { cause })
  }
  return options
}

function identityOf({ cert, key, passphrase }: TlsOptions): TlsTrust['identity'] {
  if (cert === undefined && key === undefined) return undefined
  try {
    return clientIdentity({ chain: pemOf(cert), key: pemOf(key) }, passphrase)
  } catch (error) {
    if (!(error instanceof KeyStoreError)) throw error
    throw new UserError(`cannot use the pair of tls.cert and tls.key: ${error.message}`)
  }
}

function pemOf(value: unknown): string {
  return [value]
    .flat()
    .map((one) => (one instanceof Uint8Array ? decodeLoosely(one) : one))
    .join('\n')
}
