/**
 * Delegation tokens (KIP-48): short-lived credentials that an authenticated client obtains for the
 * programs it starts. The records are Kafka's. They contain no secret, because a token's HMAC is
 * derived from its ID and the cluster's `delegation.token.secret.key`.
 */
import type { Random } from '../../base/random.ts'
import type { Settings } from '../../config/settings.ts'
import {
  type CreateTokenRequest,
  type CreateTokenResponse,
  noToken,
  ownerOf,
} from '../../kafka/api/38-create-delegation-token.ts'
import type { TokenEndResponse } from '../../kafka/api/39-renew-delegation-token.ts'
import type { DescribedToken } from '../../kafka/api/41-describe-delegation-token.ts'
import { hmacOfToken } from '../../security/scram.ts'
import {
  DELEGATION_TOKEN_AUTH_DISABLED,
  DELEGATION_TOKEN_EXPIRED,
  DELEGATION_TOKEN_NOT_FOUND,
  DELEGATION_TOKEN_OWNER_MISMATCH,
  INVALID_PRINCIPAL_TYPE,
  NONE,
} from '../../wire/errors.ts'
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

export function decideCreateToken(
  { settings }: Pick<View, 'settings'>,
  request: CreateTokenRequest,
  { principal, nowMs }: TokenCaller,
  random: Random,
): Decision<CreateTokenResponse> {
  const secret = settings.optionalText(SECRET)
  const rejected = (errorCode: number) => ({ records: [], result: noToken(errorCode) })
  if (secret === null) return rejected(DELEGATION_TOKEN_AUTH_DISABLED)
  const owner = ownerOf(request) ?? principal
  const renewers = [...request.renewers]
  const hasInvalidRenewer = renewers.some(({ principalType }) => principalType !== USER)
  if (hasInvalidRenewer || !owner.startsWith(`${USER}:`)) return rejected(INVALID_PRINCIPAL_TYPE)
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
  const { renewers: _, issueTimestamp, expiryTimestamp, ...shown } = describe(record, secret)
  const times = { issueTimestampMs: issueTimestamp, expiryTimestampMs: expiryTimestamp }
  const result = { ...shown, ...times, maxTimestampMs: maxTimestamp, errorCode: NONE }
  return { records: [record], result }
}

const EXPIRY_TIME_SETTING = 'delegation.token.expiry.time.ms'

/** Renews a token for `periodMs` from now. A negative period selects the configured default. */
export function decideRenewToken(
  view: Pick<View, 'image' | 'settings'>,
  { hmac, periodMs }: { readonly hmac: Buffer; readonly periodMs: number },
  caller: TokenCaller,
): Decision<TokenEndResponse> {
  const found = findFor(view, hmac, caller)
  if (typeof found === 'number') return errorDecision(found)
  const renewalMs = periodMs < 0 ? view.settings.number(EXPIRY_TIME_SETTING) : periodMs
  return endAt(found, caller.nowMs + renewalMs)
}

/** Expires a token `periodMs` from now. A negative period removes it immediately. */
export function decideExpireToken(
  view: Pick<View, 'image' | 'settings'>,
  { hmac, periodMs }: { readonly hmac: Buffer; readonly periodMs: number },
  caller: TokenCaller,
): Decision<TokenEndResponse> {
  const found = findFor(view, hmac, caller)
  if (typeof found === 'number') return errorDecision(found)
  if (periodMs >= 0) return endAt(found, caller.nowMs + periodMs)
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

/** Returns the token, or an error code if it is unknown, expired or not this client's to change. */
function findFor(
  { image, settings }: Pick<View, 'image' | 'settings'>,
  hmac: Buffer,
  { principal, nowMs }: TokenCaller,
): FoundToken | number {
  const secret = settings.optionalText(SECRET)
  if (secret === null) return DELEGATION_TOKEN_AUTH_DISABLED
  for (const [tokenId, token] of image.tokens.entries()) {
    if (!hmacOfToken(secret, tokenId).equals(hmac)) continue
    if (token.owner !== principal && !token.renewers.includes(principal)) {
      return DELEGATION_TOKEN_OWNER_MISMATCH
    }
    return isExpired(token, nowMs) ? DELEGATION_TOKEN_EXPIRED : { tokenId, ...token }
  }
  return DELEGATION_TOKEN_NOT_FOUND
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
    .map(([tokenId, token]) => describe({ tokenId, ...token }, secret))
}

function describe(token: FoundToken, secret: string): DescribedToken {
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
    hmac: hmacOfToken(secret, token.tokenId),
    renewers: token.renewers.map(partsOf),
  }
}

function partsOf(principal: string): { principalType: string; principalName: string } {
  const colon = principal.indexOf(':')
  return { principalType: principal.slice(0, colon), principalName: principal.slice(colon + 1) }
}
