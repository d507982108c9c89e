/** Builds a node's client of the mirror's source. */
import { messageOf, UserError } from '../../base/errors.ts'
import type { ClientSecurity } from '../../base/security/client-security.ts'
import { checkKeysUrl } from '../../base/security/issuer-keys.ts'
import { isMechanism } from '../../base/security/mechanisms.ts'
import { tokenSupplier } from '../../base/security/token-source.ts'
import type { Vault } from '../../base/security/vault.ts'
import type { World } from '../../base/world.ts'
import type { MetadataImage } from '../../kafka/metadata/image/image.ts'
import { MIRROR_SECRET, secretParts } from '../../kafka/metadata/image/mirror.ts'
import { openOverrides } from '../../kafka/metadata/security/secrets.ts'
import { Cluster } from '../../libraries/client/cluster.ts'
import type { SaslCredentials } from '../../libraries/client/connection.ts'

const TIMEOUT_MS = 15_000

/** Returns the stored `ClientSecurity` in base64. Throws UserError if it cannot be decrypted. */
export function storedSecret(image: MetadataImage, vault: Vault | undefined): string {
  const parts = secretParts(image).map((part) => openOverrides(part, vault).get(MIRROR_SECRET))
  if (!parts.includes(undefined)) return parts.join('')
  throw new UserError("secrets.key.file lacks the key that encrypted the source's credentials")
}

/** `secret` comes from a client. Throws UserError if it is not valid. */
export function sourceClient(world: World, bootstrap: readonly string[], secret: string): Cluster {
  try {
    const { trust, login } = parsed(secret)
    const network = world.clientNetwork?.(trust) ?? world.network
    const options = { bootstrap, clientId: 'odradek-mirror', timeoutMs: TIMEOUT_MS }
    const credentials = login && credentialsOf(world, login)
    return new Cluster({ network, clock: world.clock }, { ...options, login: credentials })
  } catch (cause) {
    const message = `The TLS or SASL settings for the source are not valid: ${messageOf(cause)}`
    throw new UserError(message, 1, { cause })
  }
}

function parsed(secret: string): ClientSecurity {
  try {
    return JSON.parse(Buffer.from(secret, 'base64').toString())
  } catch {
    throw new UserError('they are not JSON') // The parser's message would quote them.
  }
}

function credentialsOf(world: World, login: NonNullable<ClientSecurity['login']>): SaslCredentials {
  const { mechanism } = login
  if (!isMechanism(mechanism)) throw new UserError('the SASL mechanism is unknown')
  if (mechanism !== 'OAUTHBEARER') {
    const [user, password] = [String(login.user), String(login.password)]
    return { mechanism, user, password, random: world.random.split('mirror') }
  }
  const { source, extensions } = login
  // A client must not be able to make a node send one of its files to another server.
  const isValid = 'token' in source || ('tokenEndpoint' in source && !('tokenFile' in source))
  const fault = 'tokenEndpoint' in source ? checkKeysUrl(source.tokenEndpoint) : undefined
  if (!isValid || fault !== undefined || world.fetch === undefined) {
    throw new UserError(`the token endpoint ${fault ?? 'is missing'}`)
  }
  const deps = { clock: world.clock, fetch: world.fetch, readText: () => '' }
  return { mechanism, token: tokenSupplier(source, deps), extensions }
}
