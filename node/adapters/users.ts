/** Looks up SASL credentials in this node's metadata. */

import type { ScramMechanism } from '../../base/security/mechanisms.ts'
import { distinctShapes, type SaltShape } from '../../base/security/salt-shapes.ts'
import { hmacOfToken, SCRAM, type ScramCredential } from '../../base/security/scram.ts'
import type { Vault } from '../../base/security/vault.ts'
import { DELEGATION_TOKEN_AUTH_DISABLED } from '../../base/wire/errors.ts'
import type { DescribedToken } from '../../base/wire/messages/41-describe-delegation-token.ts'
import type {
  DescribeUsersRequest,
  DescribeUsersResponse,
} from '../../base/wire/messages/50-describe-user-scram-credentials.ts'
import type { Settings } from '../../kafka/config/settings.ts'
import type { TokenOwner, UsersPort } from '../../kafka/control.ts'
import { parseUserKey, userKey } from '../../kafka/metadata/image/image.ts'
import type { MetadataQuorum } from '../../kafka/metadata/quorum/quorum.ts'
import { describeTokens, isExpired } from '../../kafka/metadata/security/delegation-tokens.ts'
import { openCredential, openLoginSecret } from '../../kafka/metadata/security/secrets.ts'
import { describeUsers } from '../../kafka/metadata/security/users.ts'

export class NodeUsers implements UsersPort {
  readonly #quorum: Pick<MetadataQuorum, 'image'>
  readonly #settings: Pick<Settings, 'optionalText'> | undefined
  readonly #vault: (() => Vault) | undefined
  /**
   * Caches decrypted credentials. Password checks rely on getting the same object back for as long
   * as a credential is unchanged.
   */
  #opened = new WeakMap<ScramCredential, ScramCredential>()
  #openedBy: Vault | undefined
  /** By the users of an image, and then by mechanism. */
  readonly #shapes = new WeakMap<object, Partial<Record<ScramMechanism, readonly SaltShape[]>>>()

  /** `vault` decrypts credentials. Without it, users with encrypted ones cannot authenticate. */
  constructor(
    quorum: Pick<MetadataQuorum, 'image'>,
    vault?: () => Vault,
    settings?: Pick<Settings, 'optionalText'>,
  ) {
    this.#quorum = quorum
    this.#settings = settings
    this.#vault = vault
  }

  get secret(): Buffer | undefined {
    const { loginSecret } = this.#quorum.image
    if (loginSecret === undefined) return undefined
    const opened = openLoginSecret(loginSecret, this.#vault?.())
    return opened === undefined ? undefined : Buffer.from(opened, 'base64url')
  }

  saltShapes(mechanism: ScramMechanism): readonly SaltShape[] {
    const { users } = this.#quorum.image
    const known = this.#shapes.getOrInsertComputed(users, () => ({}))
    known[mechanism] ??= distinctShapes(
      [...users.entries()]
        .filter(([key]) => parseUserKey(key).mechanism === SCRAM[mechanism].code)
        .map(([, credential]) => credential),
    )
    return known[mechanism]
  }

  get lacksKey(): boolean {
    return this.#quorum.image.loginSecret !== undefined && this.secret === undefined
  }

  credential(mechanism: ScramMechanism, user: string): ScramCredential | undefined {
    const { code } = SCRAM[mechanism]
    const credential = this.#quorum.image.users.get(userKey(code, user))
    if (credential === undefined) return undefined
    const vault = this.#vault?.()
    if (vault !== this.#openedBy) this.#opened = new WeakMap()
    this.#openedBy = vault
    const known = this.#opened.get(credential)
    if (known !== undefined) return known
    const opened = openCredential({ name: user, mechanism: code }, credential, vault)
    if (opened !== undefined) this.#opened.set(credential, opened)
    return opened
  }

  token(id: string, nowMs: number): TokenOwner | undefined {
    const token = this.#quorum.image.tokens.get(id)
    const secret = this.#settings?.optionalText('delegation.token.secret.key') ?? null
    if (token === undefined || secret === null || isExpired(token, nowMs)) return undefined
    const owner = token.owner.slice(token.owner.indexOf(':') + 1)
    return { owner, endsAtMs: token.expirationTimestamp, hmac: hmacOfToken(secret, id) }
  }

  tokens(nowMs: number): readonly DescribedToken[] | number {
    if (this.#settings === undefined) return DELEGATION_TOKEN_AUTH_DISABLED
    return describeTokens(this.#quorum.image, this.#settings, nowMs)
  }

  describe(request: DescribeUsersRequest): DescribeUsersResponse {
    return describeUsers(this.#quorum.image, request)
  }
}
