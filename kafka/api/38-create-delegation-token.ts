/** The handler and required ACLs of CreateDelegationToken. */
import {
  DELEGATION_TOKEN_AUTHORIZATION_FAILED,
  DELEGATION_TOKEN_REQUEST_NOT_ALLOWED,
  INVALID_REQUEST,
} from '../../base/wire/errors.ts'
import {
  type CreateTokenRequest,
  type CreateTokenResponse,
  createDelegationToken as schema,
} from '../../base/wire/messages/38-create-delegation-token.ts'
import { ANONYMOUS } from '../client-permissions.ts'
import { type ApiOf, defineApi } from './define.ts'

export const createDelegationToken: ApiOf<typeof schema> = defineApi(schema, {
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
