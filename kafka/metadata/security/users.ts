/**
 * Handles AlterUserScramCredentials and DescribeUserScramCredentials. The records are Kafka's, so
 * its tools can read them. Only the SCRAM verifier of a password is stored.
 */

import type { Random } from '../../../base/random.ts'
import {
  type Acl,
  aclKey,
  CLUSTER_NAME,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  WILDCARD,
} from '../../../base/security/acls.ts'
import type { ScramMechanism } from '../../../base/security/mechanisms.ts'
import {
  credentialOf,
  ITERATIONS_MAX,
  ITERATIONS_MIN,
  otherScramCode,
  SCRAM,
  type ScramCredential,
  scramOfCode,
} from '../../../base/security/scram.ts'
import {
  DUPLICATE_RESOURCE,
  NONE,
  RESOURCE_NOT_FOUND,
  UNACCEPTABLE_CREDENTIAL,
  UNSUPPORTED_SASL_MECHANISM,
} from '../../../base/wire/errors.ts'
import type {
  DescribeUsersRequest,
  DescribeUsersResponse,
} from '../../../base/wire/messages/50-describe-user-scram-credentials.ts'
import type {
  AlterUsersRequest,
  AlterUsersResponse,
} from '../../../base/wire/messages/51-alter-user-scram-credentials.ts'
import { usersOf } from '../../api/51-alter-user-scram-credentials.ts'
import type { Decision, View } from '../controller/decision.ts'
import { decideInPortions, type PortionDeps } from '../controller/portions.ts'
import { newUuid } from '../identity/meta-properties.ts'
import { type MetadataImage, parseUserKey, userKey } from '../image/image.ts'
import {
  credentialRecord,
  type MetadataRecord,
  noOpRecord,
  type RecordOf,
} from '../image/records.ts'
import { repeated } from '../topics/topic-changes.ts'

const SECRET_BYTES = 32
/** Limited because the user name is sent in the first SASL message. */
const NAME_LENGTH_MAX = 1000
const SALT_BYTES_MAX = 1024

export interface NewUser {
  readonly name: string
  readonly mechanism: ScramMechanism
  readonly credential: ScramCredential
  /** Whether a first user is created with the ACLs that reading all metrics needs. */
  readonly isScraper?: boolean
}

/** Creates the configured initial users if there are none, so that someone can authenticate. */
export function firstUserRecords(
  { image }: Pick<View, 'image'>,
  users: readonly NewUser[],
  random: Random,
): MetadataRecord[] {
  if (image.users.size > 0 || users.length === 0) return []
  const scrapers = new Set(users.filter(({ isScraper }) => isScraper).map(({ name }) => name))
  const stored = new Set([...image.acls.values()].map(aclKey))
  const acls = [...scrapers]
    .flatMap(scraperAcls)
    .filter((acl) => !stored.has(aclKey(acl)))
    .map((acl) => ({ type: 'AccessControlEntryRecord', id: newUuid(random), ...acl }) as const)
  return [...secretRecords(image, random), ...users.map(userRecord), ...acls]
}

function scraperAcls(user: string): Acl[] {
  return (['cluster', 'topic', 'group'] as const).map((resource) => ({
    resourceType: RESOURCES[resource],
    resourceName: resource === 'cluster' ? CLUSTER_NAME : WILDCARD,
    patternType: PATTERNS.literal,
    principal: `User:${user}`,
    host: WILDCARD,
    operation: OPERATIONS.describe,
    permissionType: PERMISSIONS.allow,
  }))
}

export async function alterUsers(
  { deletions, upsertions }: AlterUsersRequest,
  random: Random,
  deps: PortionDeps,
): Promise<AlterUsersResponse> {
  function* keyed(): Generator<[string, AlterUsersRequest]> {
    for (const one of deletions) yield [one.name, { deletions: [one], upsertions: [] }]
    for (const one of upsertions) yield [one.name, { deletions: [], upsertions: [one] }]
  }
  const portions = await decideInPortions(deps, keyed(), (view, parts) => {
    const request = {
      deletions: parts.flatMap((one) => one.deletions),
      upsertions: parts.flatMap((one) => one.upsertions),
    }
    return decideAlterUsers(view, request, random)
  })
  return { results: portions.flatMap((one) => [...one.results]) }
}

export function decideAlterUsers(
  { image }: Pick<View, 'image'>,
  request: AlterUsersRequest,
  random: Random,
): Decision<AlterUsersResponse> {
  const deletions = [...request.deletions]
  const upsertions = [...request.upsertions]
  const rejected = new Map<string, readonly [errorCode: number, errorMessage: string]>()
  const seen = new Set<string>()
  for (const { name, mechanism } of [...deletions, ...upsertions]) {
    const key = userKey(mechanism, name)
    const failure = seen.has(key) ? DUPLICATE : validateUser(name, mechanism)
    seen.add(key)
    if (failure !== undefined) rejected.set(name, failure)
  }
  for (const { name, mechanism } of deletions) {
    if (rejected.has(name) || image.users.has(userKey(mechanism, name))) continue
    rejected.set(name, [
      RESOURCE_NOT_FOUND,
      'Attempt to delete a user credential that does not exist',
    ])
  }
  for (const upsertion of upsertions) {
    const failure = validateUpsertion(upsertion)
    if (failure !== undefined && !rejected.has(upsertion.name))
      rejected.set(upsertion.name, failure)
  }
  const isAccepted = ({ name }: { readonly name: string }) => !rejected.has(name)
  const valid = upsertions.filter(isAccepted).map(newUser)
  const successors = successorRecords(image, deletions.filter(isAccepted), valid, seen)
  const records: MetadataRecord[] = []
  for (const { name, mechanism } of deletions.filter(isAccepted)) {
    records.push({ type: 'RemoveUserScramCredentialRecord', name, mechanism })
  }
  if (valid.length > 0) records.push(...secretRecords(image, random), ...valid.map(userRecord))
  records.push(...successors, ...orphanedTokenRecords(image, deletions.filter(isAccepted), valid))
  const results = usersOf(request).map((user) => {
    const [errorCode, errorMessage] = rejected.get(user) ?? [NONE, null]
    return { user, errorCode, errorMessage }
  })
  return { records, result: { results } }
}

/** The delegation tokens of a user end with its last credential. */
function orphanedTokenRecords(
  { users, tokens }: MetadataImage,
  deleted: readonly { readonly name: string; readonly mechanism: number }[],
  upserted: readonly NewUser[],
): MetadataRecord[] {
  const keys = new Set(deleted.map(({ name, mechanism }) => userKey(mechanism, name)))
  const gone = new Set<string>()
  for (const { name, mechanism } of deleted) {
    const other = userKey(otherScramCode(mechanism), name)
    if (keys.has(other) || !users.has(other)) gone.add(`User:${name}`)
  }
  for (const { name } of upserted) gone.delete(`User:${name}`)
  if (gone.size === 0) return []
  return [...tokens.entries()]
    .filter(([, { owner }]) => gone.has(owner))
    .map(([tokenId]) => ({ type: 'RemoveDelegationTokenRecord', tokenId }))
}

/**
 * Returns the records that tell SASL/PLAIN which password is the newest. When a request changes
 * only one of a user's two SCRAM credentials, the newest password's verifier is stored in the other
 * credential (see `Successor`). `altered` has the keys of all credentials in the request.
 */
function successorRecords(
  image: MetadataImage,
  deleted: readonly { readonly name: string; readonly mechanism: number }[],
  upserted: readonly NewUser[],
  altered: ReadonlySet<string>,
): RecordOf<'UserScramCredentialRecord'>[] {
  const { users } = image
  const records: RecordOf<'UserScramCredentialRecord'>[] = []
  const untouched = (name: string, mechanism: number) => {
    const key = userKey(otherScramCode(mechanism), name)
    return altered.has(key) ? undefined : users.get(key)
  }
  const succeed = (name: string, mechanism: number, successor: ScramCredential) => {
    const other = untouched(name, mechanism)
    if (other === undefined) return
    const user = { name, mechanism: otherScramCode(mechanism) }
    records.push(credentialRecord(user, { ...other, successor }))
  }
  for (const { name, mechanism, credential } of upserted) {
    succeed(name, SCRAM[mechanism].code, credential)
  }
  for (const { name, mechanism } of deleted) {
    // If neither credential has a successor, PLAIN has been checking the SCRAM-SHA-512 one.
    const credential = users.get(userKey(mechanism, name))!
    const wasInUse =
      mechanism === SCRAM['SCRAM-SHA-512'].code ||
      untouched(name, mechanism)?.successor !== undefined
    if (wasInUse && credential.successor === undefined) succeed(name, mechanism, credential)
  }
  return records
}

export function describeUsers(
  image: MetadataImage,
  { users, includeSalts }: DescribeUsersRequest,
): DescribeUsersResponse {
  const known = new Map<string, { mechanism: number; iterations: number; salt?: Buffer }[]>()
  for (const [key, { iterations, salt }] of image.users.entries()) {
    const { mechanism, name } = parseUserKey(key)
    const info = { mechanism, iterations, ...(includeSalts && { salt }) }
    known.set(name, [...(known.get(name) ?? []), info])
  }
  const requested = users === null ? [] : [...users].map(({ name }) => name)
  const names = requested.length === 0 ? [...known.keys()].sort() : [...new Set(requested)]
  const duplicates = repeated(requested)
  const results = names.map((user) => {
    const credentialInfos = known.get(user) ?? []
    const rejected = (errorCode: number, errorMessage: string) => {
      return { user, errorCode, errorMessage, credentialInfos: [] }
    }
    if (duplicates.has(user)) {
      return rejected(DUPLICATE_RESOURCE, `The request names user '${user}' more than once.`)
    }
    if (credentialInfos.length === 0) {
      return rejected(RESOURCE_NOT_FOUND, `User '${user}' has no SCRAM credentials.`)
    }
    credentialInfos.sort((one, other) => one.mechanism - other.mechanism)
    return { user, errorCode: NONE, errorMessage: null, credentialInfos }
  })
  return { errorCode: NONE, errorMessage: null, results }
}

type UserFailure = readonly [errorCode: number, errorMessage: string]
type Upsertion = AlterUsersRequest['upsertions'][number]

const DUPLICATE: UserFailure = [
  DUPLICATE_RESOURCE,
  'A user credential cannot be altered twice in the same request',
]

function validateUser(name: string, mechanism: number): UserFailure | undefined {
  if (name === '') return [UNACCEPTABLE_CREDENTIAL, 'Username must not be empty']
  if (name.length > NAME_LENGTH_MAX)
    return [
      UNACCEPTABLE_CREDENTIAL,
      `Username must not be longer than ${NAME_LENGTH_MAX} characters`,
    ]
  if (scramOfCode(mechanism) !== undefined) return undefined
  return [UNSUPPORTED_SASL_MECHANISM, `Unknown SCRAM mechanism ${mechanism}`]
}

function validateUpsertion({
  iterations,
  mechanism,
  salt,
  saltedPassword,
}: Upsertion): UserFailure | undefined {
  if (iterations < ITERATIONS_MIN || iterations > ITERATIONS_MAX) {
    const message =
      `Iterations must be between ${ITERATIONS_MIN} and ${ITERATIONS_MAX}, not ` + `${iterations}`
    return [UNACCEPTABLE_CREDENTIAL, message]
  }
  if (salt.length === 0 || salt.length > SALT_BYTES_MAX) {
    return [UNACCEPTABLE_CREDENTIAL, `Salt must be between 1 and ${SALT_BYTES_MAX} bytes long`]
  }
  const variant = scramOfCode(mechanism)
  if (variant === undefined || saltedPassword.length === SCRAM[variant].keyBytes) return undefined
  return [
    UNACCEPTABLE_CREDENTIAL,
    `Salted password must be ${SCRAM[variant].keyBytes} bytes long for ${variant}`,
  ]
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
  return credentialRecord({ name, mechanism: SCRAM[mechanism].code }, credential)
}

/** Generates the secret for SCRAM responses to unknown users, once, with the first user. */
export function secretRecords(image: MetadataImage, random: Random): MetadataRecord[] {
  if (image.loginSecret !== undefined) return []
  return [noOpRecord({ loginSecret: random.bytes(SECRET_BYTES).toString('base64url') })]
}
