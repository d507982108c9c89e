/**
 * Delegation tokens (KIP-48): short-lived credentials that an authenticated client obtains for the
 * programs it starts. The records are Kafka's. They contain no secret, because a token's HMAC is
 * derived from its ID and the cluster's `delegation.token.secret.key`.
 */
import type { Random } from '../../../base/random.ts'
import { hmacOfToken } from '../../../base/security/scram.ts'
import {
  DELEGATION_TOKEN_AUTH_DISABLED,
  DELEGATION_TOKEN_EXPIRED,
  DELEGATION_TOKEN_NOT_FOUND,
  DELEGATION_TOKEN_OWNER_MISMATCH,
  INVALID_PRINCIPAL_TYPE,
  INVALID_REQUEST,
  NONE,
  POLICY_VIOLATION,
} from '../../../base/wire/errors.ts'
import type {
  CreateTokenRequest,
  CreateTokenResponse,
} from '../../../base/wire/messages/38-create-delegation-token.ts'
import type { TokenEndResponse } from '../../../base/wire/messages/39-renew-delegation-token.ts'
import type { DescribedToken } from '../../../base/wire/messages/41-describe-delegation-token.ts'
import { noToken, ownerOf } from '../../api/38-create-delegation-token.ts'
import type { Settings } from '../../config/settings.ts'
import type { Decision, View } from '../controller/decision.ts'
import { newUuid } from '../identity/meta-properties.ts'
import type { MetadataImage, TokenImage } from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'

/** The principal and time of a request. */
export interface TokenCaller {
  readonly principal: string
  readonly nowMs: number
}

const USER = 'User'
const SECRET = 'delegation.token.secret.key'
const RENEWERS_MAX = 100
/** The limit on the total size of a token's owner, requester and renewers. */
const PRINCIPALS_BYTES_MAX = 8192
/** The number of expired tokens that are removed along with the creation of a new one. */
const REMOVALS_MAX = 100

export function decideCreateToken(
  { image, settings }: Pick<View, 'image' | 'settings'>,
  request: CreateTokenRequest,
  { principal, nowMs }: TokenCaller,
  random: Random,
): Decision<CreateTokenResponse> {
  const secret = settings.optionalText(SECRET)
  const rejected = (errorCode: number) => ({ records: [], result: noToken(errorCode) })
  if (secret === null) return rejected(DELEGATION_TOKEN_AUTH_DISABLED)
  const owner = ownerOf(request) ?? principal
  if (request.renewers.length > RENEWERS_MAX) return rejected(INVALID_REQUEST)
  const renewers = [...request.renewers]
  const hasInvalidRenewer = renewers.some(({ principalType }) => principalType !== USER)
  if (hasInvalidRenewer || !owner.startsWith(`${USER}:`)) return rejected(INVALID_PRINCIPAL_TYPE)
  if (!hasCapacity({ image, settings }, owner, nowMs)) return rejected(POLICY_VIOLATION)
  const longestMs = settings.number('delegation.token.max.lifetime.ms')
  const { maxLifetimeMs } = request
  const lifetimeMs = maxLifetimeMs > 0 ? Math.min(maxLifetimeMs, longestMs) : longestMs
  const maxTimestamp = nowMs + lifetimeMs
  const record: RecordOf<'DelegationTokenRecord'> = {
    type: 'DelegationTokenRecord',
    owner,
    requester: principal,
    renewers: renewers.map(({ principalName }) => `${USER}:${principalName}`),
    issueTimestamp: nowMs,
    maxTimestamp,
    expirationTimestamp: Math.min(maxTimestamp, nowMs + settings.number(EXPIRY_TIME_SETTING)),
    tokenId: newUuid(random),
  }
  const principals = [owner, principal, ...record.renewers].join('')
  if (Buffer.byteLength(principals) > PRINCIPALS_BYTES_MAX) return rejected(INVALID_REQUEST)
  const {
    renewers: _,
    issueTimestamp,
    expiryTimestamp,
    ...shown
  } = describe(record, hmacOfToken(secret, record.tokenId))
  const times = { issueTimestampMs: issueTimestamp, expiryTimestampMs: expiryTimestamp }
  const result = { ...shown, ...times, maxTimestampMs: maxTimestamp, errorCode: NONE }
  // Also remove expired tokens. They do not count towards the limits, so they could otherwise
  // accumulate without bound until the next periodic removal.
  return { records: [...expiredTokenRecords(image, nowMs).slice(0, REMOVALS_MAX), record], result }
}

/** Whether the cluster and the owner are both below their limits on unexpired tokens. */
function hasCapacity(
  { image, settings }: Pick<View, 'image' | 'settings'>,
  owner: string,
  nowMs: number,
): boolean {
  const live = [...image.tokens.values()].filter((token) => !isExpired(token, nowMs))
  const owned = live.filter((token) => token.owner === owner)
  return (
    live.length < settings.number('delegation.token.max.count') &&
    owned.length < settings.number('delegation.token.max.count.per.owner')
  )
}

const EXPIRY_TIME_SETTING = 'delegation.token.expiry.time.ms'

/**
 * Renews a token for `periodMs` from now, but for no longer than the configured expiry time, which
 * is also the default for a period that is not positive.
 */
export function decideRenewToken(
  view: Pick<View, 'image' | 'settings'>,
  { hmac, periodMs }: { readonly hmac: Buffer; readonly periodMs: number },
  caller: TokenCaller,
): Decision<TokenEndResponse> {
  const found = findFor(view, hmac, caller)
  if (typeof found === 'number') return errorDecision(found)
  const longestMs = view.settings.number(EXPIRY_TIME_SETTING)
  return endAt(found, caller.nowMs + (periodMs > 0 ? Math.min(periodMs, longestMs) : longestMs))
}

/**
 * Expires a token `periodMs` from now. A negative period removes it immediately. A long period has
 * the effect of a renewal, so it has the same limit.
 */
export function decideExpireToken(
  view: Pick<View, 'image' | 'settings'>,
  { hmac, periodMs }: { readonly hmac: Buffer; readonly periodMs: number },
  caller: TokenCaller,
): Decision<TokenEndResponse> {
  const found = findFor(view, hmac, caller)
  if (typeof found === 'number') return errorDecision(found)
  const longestMs = view.settings.number(EXPIRY_TIME_SETTING)
  if (periodMs >= 0) return endAt(found, caller.nowMs + Math.min(periodMs, longestMs))
  const record: MetadataRecord = { type: 'RemoveDelegationTokenRecord', tokenId: found.tokenId }
  return { records: [record], result: { errorCode: NONE, expiryTimestampMs: caller.nowMs } }
}

const errorDecision = (errorCode: number): Decision<TokenEndResponse> => {
  return { records: [], result: { errorCode, expiryTimestampMs: -1 } }
}

function endAt(token: FoundToken, wantedMs: number): Decision<TokenEndResponse> {
  const expirationTimestamp = Math.min(token.maxTimestamp, wantedMs)
  const record: MetadataRecord = { type: 'DelegationTokenRecord', ...token, expirationTimestamp }
  return { records: [record], result: { errorCode: NONE, expiryTimestampMs: expirationTimestamp } }
}

interface FoundToken extends TokenImage {
  readonly tokenId: string
}

/**
 * Returns the token, or an error code if it is unknown or expired, or if the caller is not its
 * owner, its requester or a renewer.
 */
function findFor(
  { image, settings }: Pick<View, 'image' | 'settings'>,
  hmac: Buffer,
  { principal, nowMs }: TokenCaller,
): FoundToken | number {
  const secret = settings.optionalText(SECRET)
  if (secret === null) return DELEGATION_TOKEN_AUTH_DISABLED
  for (const [tokenId, token] of image.tokens.entries()) {
    if (!cachedHmac(secret, tokenId, token).equals(hmac)) continue
    if (![token.owner, token.requester, ...token.renewers].includes(principal)) {
      return DELEGATION_TOKEN_OWNER_MISMATCH
    }
    return isExpired(token, nowMs) ? DELEGATION_TOKEN_EXPIRED : { tokenId, ...token }
  }
  return DELEGATION_TOKEN_NOT_FOUND
}

const hmacs = new WeakMap<TokenImage, { readonly secret: string; readonly hmac: Buffer }>()

/** Caches a token's HMAC. A request may need the HMACs of all tokens, which is slow to compute. */
function cachedHmac(secret: string, tokenId: string, token: TokenImage): Buffer {
  const known = hmacs.get(token)
  if (known?.secret === secret) return known.hmac
  const hmac = hmacOfToken(secret, tokenId)
  hmacs.set(token, { secret, hmac })
  return hmac
}

export const isExpired = (token: TokenImage, nowMs: number): boolean =>
  nowMs >= Math.min(token.expirationTimestamp, token.maxTimestamp)

/** Returns the records that remove expired tokens. Called periodically. */
export function expiredTokenRecords({ tokens }: MetadataImage, nowMs: number): MetadataRecord[] {
  const expired = [...tokens.entries()].filter(([, token]) => isExpired(token, nowMs))
  return expired.map(([tokenId]) => ({ type: 'RemoveDelegationTokenRecord', tokenId }))
}

/** Returns the unexpired tokens, or an error code if delegation tokens are disabled. */
export function describeTokens(
  { tokens }: MetadataImage,
  settings: Pick<Settings, 'optionalText'>,
  nowMs: number,
): readonly DescribedToken[] | number {
  const secret = settings.optionalText(SECRET)
  if (secret === null) return DELEGATION_TOKEN_AUTH_DISABLED
  return [...tokens.entries()]
    .filter(([, token]) => !isExpired(token, nowMs))
    .map(([tokenId, token]) => describe({ tokenId, ...token }, cachedHmac(secret, tokenId, token)))
}

function describe(token: FoundToken, hmac: Buffer): DescribedToken {
  const owner = partsOf(token.owner)
  const requester = partsOf(token.requester)
  return {
    ...owner,
    tokenRequesterPrincipalType: requester.principalType,
    tokenRequesterPrincipalName: requester.principalName,
    issueTimestamp: token.issueTimestamp,
    expiryTimestamp: token.expirationTimestamp,
    maxTimestamp: token.maxTimestamp,
    tokenId: token.tokenId,
    hmac,
    renewers: token.renewers.map(partsOf),
  }
}

function partsOf(principal: string): { principalType: string; principalName: string } {
  const colon = principal.indexOf(':')
  return { principalType: principal.slice(0, colon), principalName: principal.slice(colon + 1) }
}
