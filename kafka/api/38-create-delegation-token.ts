// CreateDelegationToken, v1-3
// v2 flexible; v3 tokens for another owner (KIP-373)
import {
  DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  INVALID_REQUEST,
} from '../../wire/errors.ts'
import {
  array,
  bytes,
  type Infer,
  int16,
  int32,
  int64,
  nullableString,
  string,
  struct,
  type Written,
} from '../../wire/schema.ts'
import { ANONYMOUS } from '../client-permissions.ts'
import { type Api, defineApi } from './define.ts'

const request = struct({
  ownerPrincipalType: nullableString({ since: 3 }),
  ownerPrincipalName: nullableString({ since: 3 }),
  renewers: array({ principalType: string(), principalName: string() }),
  maxLifetimeMs: int64(),
})

const response = struct({
  errorCode: int16(),
  principalType: string(),
  principalName: string(),
  tokenRequesterPrincipalType: string({ since: 3 }),
  tokenRequesterPrincipalName: string({ since: 3 }),
  issueTimestampMs: int64(),
  expiryTimestampMs: int64(),
  maxTimestampMs: int64(),
  tokenId: string(),
  hmac: bytes(),
  throttleTimeMs: int32({ default: 0 }),
})

export type CreateTokenRequest = Infer<typeof request>
export type CreateTokenResponse = Written<typeof response>

export const createDelegationToken: Api<typeof request, typeof response> = defineApi({
  key: 38,
  name: 'CreateDelegationToken',
  versions: [1, 3],
  flexibleSince: 2,
  request,
  response,
  requiredAcls: { within: [{ to: 'createTokens', on: 'user' }] },
  names: (request) => [`a token of ${ownerOf(request) ?? 'the sender'}`],
  async handle(context, request) {
    const { principal, reauthentication, permissions, broker } = context
    // A token must not create another token, or its expiry would be meaningless.
    if (reauthentication?.isByToken === true || principal === ANONYMOUS) {
      return noToken(DELEGATION_TOKEN_REQUEST_NOT_ALLOWED)
    }
    // Clients that name no owner send null or an empty string in both fields.
    if (request.ownerPrincipalType && request.ownerPrincipalName === '') {
      return noToken(INVALID_REQUEST)
    }
    const owner = ownerOf(request) ?? principal
    if (owner !== principal && !permissions.check('createTokens', 'user', owner)) {
      return noToken(DELEGATION_TOKEN_AUTHORIZATION_FAILED)
    }
    const token = await broker.controller.ask(createDelegationToken, request, context)
    return tokenForVersion(token, context.apiVersion)
  },
  errorResponse: (_context, _request, { errorCode }) => noToken(errorCode),
})

/** Clears the token's requester for versions before v3, which cannot encode it. */
export function tokenForVersion<T extends object>(token: T, version: number): T {
  if (version >= 3) return token
  return { ...token, tokenRequesterPrincipalType: '', tokenRequesterPrincipalName: '' }
}

/** Returns a principal such as `User:alice`, or undefined if the requester is the owner. */
export function ownerOf({
  ownerPrincipalType: type,
  ownerPrincipalName: name,
}: Pick<CreateTokenRequest, 'ownerPrincipalType' | 'ownerPrincipalName'>): string | undefined {
  return type && name ? `${type}:${name}` : undefined
}

export const noToken = (errorCode: number): CreateTokenResponse => ({
  errorCode,
  principalType: '',
  principalName: '',
  tokenRequesterPrincipalType: '',
  tokenRequesterPrincipalName: '',
  issueTimestampMs: -1,
  expiryTimestampMs: -1,
  maxTimestampMs: -1,
  tokenId: '',
  hmac: Buffer.alloc(0),
})
