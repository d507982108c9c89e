/** The handler and required ACLs of DescribeDelegationToken. */
import { DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, NONE } from '../../base/wire/errors.ts'
import { describeDelegationToken as schema } from '../../base/wire/messages/41-describe-delegation-token.ts'
import { tokenForVersion } from './38-create-delegation-token.ts'
import { defineApi } from './define.ts'

export const describeDelegationToken = defineApi(schema, {
  requiredAcls: {
    within: [
      { to: 'describe', on: 'delegationToken' },
      { to: 'describeTokens', on: 'user' },
    ],
  },
  handle({ broker, principal, reauthentication, permissions, nowMs, apiVersion }, { owners }) {
    if (reauthentication?.isByToken === true) {
      return { errorCode: DELEGATION_TOKEN_REQUEST_NOT_ALLOWED, tokens: [] }
    }
    const all = broker.users.tokens(nowMs())
    if (typeof all === 'number') return { errorCode: all, tokens: [] }
    const nameOf = (one: { principalType: string; principalName: string }) =>
      `${one.principalType}:${one.principalName}`
    const asked = owners && new Set(owners.map(nameOf))
    const tokens = all.filter((token) => {
      const owner = nameOf(token)
      const requester = `${token.tokenRequesterPrincipalType}:${token.tokenRequesterPrincipalName}`
      const holders = [owner, requester, ...Array.from(token.renewers, nameOf)]
      // As in Kafka, the filter by owner also matches the requester and the renewers.
      if (asked !== null && !holders.some((one) => asked.has(one))) return false
      return (
        holders.includes(principal) ||
        permissions.allows('describe', 'delegationToken', token.tokenId) ||
        permissions.allows('describeTokens', 'user', owner)
      )
    })
    return { errorCode: NONE, tokens: tokens.map((token) => tokenForVersion(token, apiVersion)) }
  },
})
