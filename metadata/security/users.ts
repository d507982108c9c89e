/**
 * Handles AlterUserScramCredentials and DescribeUserScramCredentials. The records are Kafka's, so
 * its tools can read them. Only the SCRAM verifier of a password is stored.
 */

import type { Random } from '../../base/random.ts'
import type {
  DescribeUsersRequest,
  DescribeUsersResponse,
} from '../../kafka/api/50-describe-user-scram-credentials.ts'
import {
  type AlterUsersRequest,
  type AlterUsersResponse,
  usersOf,
} from '../../kafka/api/51-alter-user-scram-credentials.ts'
import type { ScramMechanism } from '../../security/mechanisms.ts'
import {
  credentialOf,
  ITERATIONS_MAX,
  ITERATIONS_MIN,
  SCRAM,
  type ScramCredential,
  scramOfCode,
} from '../../security/scram.ts'
import {
  DUPLICATE_RESOURCE,
  NONE,
  RESOURCE_NOT_FOUND,
  UNACCEPTABLE_CREDENTIAL,
  UNSUPPORTED_SASL_MECHANISM,
} from '../../wire/errors.ts'
import type { Decision, View } from '../controller/decision.ts'
import { type MetadataImage, parseUserKey, userKey } from '../image/image.ts'
import { type MetadataRecord, noOpRecord, type RecordOf } from '../image/records.ts'
import { repeated } from '../topics/topic-changes.ts'

const SECRET_BYTES = 32
/** Limited because the user name is sent in the first SASL message. */
const NAME_LENGTH_MAX = 1000
const SALT_BYTES_MAX = 1024

export interface NewUser {
  readonly name: string
  readonly mechanism: ScramMechanism
  readonly credential: ScramCredential
}

/** Creates the configured initial users if there are none, so that someone can authenticate. */
export function firstUserRecords(
  { image }: Pick<View, 'image'>,
  users: readonly NewUser[],
  random: Random,
): MetadataRecord[] {
  if (image.users.size > 0 || users.length === 0) return []
  return [...secretRecords(image, random), ...users.map(userRecord)]
}

export function decideAlterUsers(
  { image }: Pick<View, 'image'>,
  request: AlterUsersRequest,
  random: Random,
): Decision<AlterUsersResponse> {
  const deletions = [...request.deletions]
  const upsertions = [...request.upsertions]
  const refused = new Map<string, readonly [errorCode: number, errorMessage: string]>()
  const seen = new Set<string>()
  for (const { name, mechanism } of [...deletions, ...upsertions]) {
    const key = userKey(mechanism, name)
    const fault = seen.has(key) ? TWICE : faultOf(name, mechanism)
    seen.add(key)
    if (fault !== undefined) refused.set(name, fault)
  }
  for (const { name, mechanism } of deletions) {
    if (refused.has(name) || image.users.has(userKey(mechanism, name))) continue
    refused.set(name, [RESOURCE_NOT_FOUND, 'There is no such credential to delete.'])
  }
  for (const upsertion of upsertions) {
    const fault = faultIn(upsertion)
    if (fault !== undefined && !refused.has(upsertion.name)) refused.set(upsertion.name, fault)
  }
  const records: MetadataRecord[] = []
  for (const { name, mechanism } of deletions) {
    if (refused.has(name)) continue
    records.push({ type: 'RemoveUserScramCredentialRecord', name, mechanism })
  }
  const news = upsertions.filter(({ name }) => !refused.has(name)).map(newUser)
  if (news.length > 0) records.push(...secretRecords(image, random), ...news.map(userRecord))
  const results = usersOf(request).map((user) => {
    const [errorCode, errorMessage] = refused.get(user) ?? [NONE, null]
    return { user, errorCode, errorMessage }
  })
  return { records, answer: { results } }
}

export function describeUsers(
  image: MetadataImage,
  { users }: DescribeUsersRequest,
): DescribeUsersResponse {
  const known = new Map<string, { mechanism: number; iterations: number }[]>()
  for (const [key, { iterations }] of image.users.entries()) {
    const { mechanism, name } = parseUserKey(key)
    known.set(name, [...(known.get(name) ?? []), { mechanism, iterations }])
  }
  const asked = users === null ? [] : [...users].map(({ name }) => name)
  const names = asked.length === 0 ? [...known.keys()].sort() : [...new Set(asked)]
  const twice = repeated(asked)
  const results = names.map((user) => {
    const credentialInfos = known.get(user) ?? []
    const refused = (errorCode: number, errorMessage: string) => {
      return { user, errorCode, errorMessage, credentialInfos: [] }
    }
    if (twice.has(user)) {
      return refused(DUPLICATE_RESOURCE, `The request names user '${user}' more than once.`)
    }
    if (credentialInfos.length === 0) {
      return refused(RESOURCE_NOT_FOUND, `User '${user}' has no SCRAM credentials.`)
    }
    credentialInfos.sort((one, other) => one.mechanism - other.mechanism)
    return { user, errorCode: NONE, errorMessage: null, credentialInfos }
  })
  return { errorCode: NONE, errorMessage: null, results }
}

type Fault = readonly [errorCode: number, errorMessage: string]
type Upsertion = AlterUsersRequest['upsertions'][number]

const TWICE: Fault = [DUPLICATE_RESOURCE, 'The request changes a credential more than once.']

function faultOf(name: string, mechanism: number): Fault | undefined {
  if (name === '') return [UNACCEPTABLE_CREDENTIAL, 'A user needs a name.']
  if (name.length > NAME_LENGTH_MAX) return [UNACCEPTABLE_CREDENTIAL, 'The name is too long.']
  if (scramOfCode(mechanism) !== undefined) return undefined
  return [UNSUPPORTED_SASL_MECHANISM, `There is no SCRAM mechanism ${mechanism}.`]
}

function faultIn({ iterations, mechanism, salt, saltedPassword }: Upsertion): Fault | undefined {
  if (iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX) {
    const message = `There have to be ${ITERATIONS_MIN} to ${ITERATIONS_MAX} iterations.`
    return [UNACCEPTABLE_CREDENTIAL, message]
  }
  if (salt.length === 0 || salt.length > SALT_BYTES_MAX) {
    return [UNACCEPTABLE_CREDENTIAL, 'The salt has a wrong length.']
  }
  const variant = scramOfCode(mechanism)
  if (variant === undefined || saltedPassword.length === SCRAM[variant].keyBytes) return undefined
  return [UNACCEPTABLE_CREDENTIAL, 'The salted password has a wrong length.']
}

/** Copies the salt, which is a view into the request's frame. */
function newUser({ name, mechanism: code, iterations, salt, saltedPassword }: Upsertion): NewUser {
  const mechanism = scramOfCode(code)!
  const salted = { salt: Buffer.from(salt), iterations }
  return { name, mechanism, credential: credentialOf(mechanism, saltedPassword, salted) }
}

function userRecord({
  name,
  mechanism,
  credential,
}: NewUser): RecordOf<'UserScramCredentialRecord'> {
  return {
    type: 'UserScramCredentialRecord',
    name,
    mechanism: SCRAM[mechanism].code,
    ...credential,
  }
}

/** The secret is generated with the first user and never changes. */
function secretRecords(image: MetadataImage, random: Random): MetadataRecord[] {
  if (image.loginSecret !== undefined) return []
  return [noOpRecord({ loginSecret: random.bytes(SECRET_BYTES).toString('base64url') })]
}
