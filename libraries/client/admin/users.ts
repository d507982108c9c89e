/** Lists, sets and deletes the SCRAM credentials of users. */
import type { Random } from '../../../base/random.ts'
import type { ScramMechanism } from '../../../base/security/mechanisms.ts'
import {
  ITERATIONS_MIN,
  SALT_BYTES,
  SCRAM,
  saltPassword,
  scramOfCode,
} from '../../../base/security/scram.ts'
import { DUPLICATE_RESOURCE, RESOURCE_NOT_FOUND } from '../../../base/wire/errors.ts'
import { describeUserScramCredentials } from '../../../base/wire/messages/50-describe-user-scram-credentials.ts'
import {
  type AlterUsersRequest,
  alterUserScramCredentials,
} from '../../../base/wire/messages/51-alter-user-scram-credentials.ts'
import { type AdminRequests, ask, askOnce, ifMissing, succeeded } from './requests.ts'
import type { UserDescription } from './types.ts'

export function listUsers(requests: AdminRequests): Promise<UserDescription[]> {
  // An empty list means all users too, and Kafka 4.3 can leave a request with null unanswered.
  const request = { to: 'any', api: describeUserScramCredentials, body: { users: [] } } as const
  return ask(requests, request, (response) =>
    succeeded(response, 'users').results.map(({ user: name, credentialInfos }) => ({
      name,
      mechanisms: credentialInfos.map(({ mechanism, iterations }) => {
        return { mechanism: scramOfCode(mechanism) ?? String(mechanism), iterations }
      }),
    })),
  )
}

type Salted = { readonly mechanism: number; readonly salt: Buffer; readonly iterations: number }

/**
 * Creates the user or replaces its password, for every SCRAM mechanism. The user keeps its salts,
 * so the same password gives the same credentials, and their connections stay open.
 */
export async function setPassword(
  requests: AdminRequests,
  random: Random,
  name: string,
  password: string,
): Promise<void> {
  const body = { users: [{ name }], includeSalts: true }
  const request = { to: 'any', api: describeUserScramCredentials, body } as const
  const known = await ask(requests, request, ({ results }) => [
    ...(results[0]?.credentialInfos ?? []),
  ])
  const upsertions = await upsertionsOf(random, name, password, known)
  await alter(requests, { deletions: [], upsertions })
}

export function upsertionsOf(
  random: Random,
  name: string,
  password: string,
  known: readonly Salted[] = [],
): Promise<AlterUsersRequest['upsertions']> {
  return Promise.all(
    (Object.keys(SCRAM) as ScramMechanism[]).map(async (mechanism) => {
      const kept = known.find(
        (one) => one.mechanism === SCRAM[mechanism].code && one.salt.length > 0,
      )
      const { salt = random.bytes(SALT_BYTES), iterations = ITERATIONS_MIN } = kept ?? {}
      const salted = { salt, iterations }
      const saltedPassword = await saltPassword(mechanism, password, salted)
      return { name, mechanism: SCRAM[mechanism].code, ...salted, saltedPassword }
    }),
  )
}

export async function deleteUser(requests: AdminRequests, name: string): Promise<void> {
  const body = { users: [{ name }] }
  const { credentialInfos } = await ask(
    requests,
    { to: 'any', api: describeUserScramCredentials, body },
    (response) => succeeded(succeeded(response, 'users').results[0], `user ${name}`),
  )
  const deletions = credentialInfos.map(({ mechanism }) => ({ name, mechanism }))
  await alter(requests, { deletions, upsertions: [] })
}

async function alter(requests: AdminRequests, body: AlterUsersRequest): Promise<void> {
  const { deletions, upsertions } = body
  const isDone = await askOnce(
    requests,
    { to: 'any', api: alterUserScramCredentials, body },
    ({ results }) => {
      const isDuplicate = results.some(({ errorCode }) => errorCode === DUPLICATE_RESOURCE)
      if (isDuplicate && deletions.length + upsertions.length > 1) return false
      for (const result of results) succeeded(result, `user ${result.user}`)
      return true
    },
    (rejection) => ifMissing(RESOURCE_NOT_FOUND)(rejection).then(() => true),
  )
  if (isDone) return
  // Apache Kafka changes only one mechanism of a user per request.
  for (const one of deletions) await alter(requests, { deletions: [one], upsertions: [] })
  for (const one of upsertions) await alter(requests, { deletions: [], upsertions: [one] })
}
