/** Controller logic for CreateAcls and DeleteAcls, and the DescribeAcls response. */
import type { Random } from '../../../base/random.ts'
import {
  type Acl,
  type AclFilter,
  ANY,
  aclKey,
  CLUSTER_NAME,
  isAclHost,
  isAclMatching,
  MATCH,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
} from '../../../base/security/acls.ts'
import { INVALID_REQUEST, NONE, POLICY_VIOLATION } from '../../../base/wire/errors.ts'
import type {
  DescribeAclsRequest,
  DescribeAclsResponse,
} from '../../../base/wire/messages/29-describe-acls.ts'
import type {
  CreateAclsRequest,
  CreateAclsResponse,
} from '../../../base/wire/messages/30-create-acls.ts'
import type {
  DeleteAclsRequest,
  DeleteAclsResponse,
} from '../../../base/wire/messages/31-delete-acls.ts'
import { aclOf } from '../../api/30-create-acls.ts'
import { filterOf } from '../../api/31-delete-acls.ts'
import type { Decision } from '../controller/decision.ts'
import { mapInPortions, type PortionDeps } from '../controller/portions.ts'
import { newUuid } from '../identity/meta-properties.ts'
import type { MetadataImage } from '../image/image.ts'
import { revocationRecords } from '../image/mirror.ts'
import type { MetadataRecord } from '../image/records.ts'

/** Limit per request, as in Kafka, because all changes of a request go into one batch. */
const CHANGES_MAX = 10_000
const TOO_MANY = `Cannot change more than ${CHANGES_MAX} ACLs in one request.`
/** Limits on the work of one DeleteAcls request: filter comparisons, and ACLs matched. */
const COMPARISONS_MAX = 2_000_000
const MATCHES_MAX = 100_000
const TOO_BROAD = 'The request has too many broad ACL filters; send them in several requests.'

const valuesOf = (codes: Readonly<Record<string, number>>) => new Set(Object.values(codes))
const RESOURCE_TYPES = valuesOf(RESOURCES)
const OPERATION_CODES = valuesOf(OPERATIONS)
const PATTERN_TYPES = valuesOf(PATTERNS)
const PERMISSION_TYPES = valuesOf(PERMISSIONS)

type Creation = { readonly key: string; readonly record: MetadataRecord } | string

/** Does the work that needs no image. Returns an error message if the ACL is invalid. */
export function prepare(
  requested: CreateAclsRequest['creations'][number],
  random: Random,
): Creation {
  const acl = aclOf(requested)
  const type = 'AccessControlEntryRecord'
  return validationError(acl) ?? { key: aclKey(acl), record: { type, id: newUuid(random), ...acl } }
}

/** Prepares the ACLs in portions, and commits them atomically. */
export async function createAclsInPortions(
  { creations }: CreateAclsRequest,
  random: Random,
  deps: PortionDeps,
): Promise<CreateAclsResponse> {
  const prepared = await mapInPortions(deps, creations, (one) => prepare(one, random))
  const response = await deps.decide(({ image }) => decidePrepared(image, prepared))
  // Applying the records has already taken one long turn of the event loop.
  await deps.pause()
  return response
}

export function decidePrepared(
  image: MetadataImage,
  creations: readonly Creation[],
): Decision<CreateAclsResponse> {
  const records: MetadataRecord[] = []
  const created = new Set<string>()
  const results = creations.map((creation) => {
    if (typeof creation === 'string') return { errorCode: INVALID_REQUEST, errorMessage: creation }
    const { key, record } = creation
    if (!image.aclIds.has(key) && !created.has(key)) {
      created.add(key)
      records.push(record)
    }
    return { errorCode: NONE, errorMessage: '' }
  })
  if (records.length <= CHANGES_MAX) return { records, result: { results } }
  const rejected = { errorCode: POLICY_VIOLATION, errorMessage: TOO_MANY }
  return { records: [], result: { results: results.map(() => rejected) } }
}

/**
 * Finds the ACLs in portions, and deletes them atomically. An ACL that is created meanwhile stays,
 * as if its request had come later.
 */
export async function deleteAclsInPortions(
  { filters }: DeleteAclsRequest,
  deps: PortionDeps,
): Promise<DeleteAclsResponse> {
  const searched = await deps.decide(({ image }) => ({ records: [], result: image }))
  await deps.pause()
  const deleted = new Set<string>()
  const candidatesOf = indexAcls(searched)
  let comparisons = 0
  let matches = 0
  const filterResults = await mapInPortions(deps, filters, (requested) => {
    const filter = knownFilter(requested)
    const rejected = (errorCode: number, errorMessage: string) => {
      return { errorCode, errorMessage, matchingAcls: [] }
    }
    if (filter === undefined)
      return rejected(
        INVALID_REQUEST,
        'The ACL filter has an unknown resource type, pattern type, operation or permission type.',
      )
    if (comparisons >= COMPARISONS_MAX || matches >= MATCHES_MAX) {
      return rejected(POLICY_VIOLATION, TOO_BROAD)
    }
    const candidates = candidatesOf(filter)
    const found = candidates.filter(([, acl]) => isAclMatching(filter, acl))
    comparisons += candidates.length
    matches += found.length
    const fresh = found.filter(([id]) => !deleted.has(id))
    if (deleted.size + fresh.length > CHANGES_MAX) return rejected(POLICY_VIOLATION, TOO_MANY)
    for (const [id] of fresh) deleted.add(id)
    return { errorCode: NONE, errorMessage: null, matchingAcls: found.map(deletionOf) }
  })
  await deps.pause()
  await deps.decide(({ image }) => {
    const ids = [...deleted].filter((id) => image.acls.has(id))
    const removals = ids.map((id) => ({ type: 'RemoveAccessControlEntryRecord', id }) as const)
    const revoked = ids.map((id) => ({ acl: image.acls.get(id)! }))
    return { records: [...removals, ...revocationRecords(image, revoked)], result: 0 }
  })
  await deps.pause()
  return { filterResults }
}

type Entry = readonly [id: string, acl: Acl]

const deletionOf = ([, acl]: Entry) => ({ errorCode: NONE, errorMessage: null, ...acl })

/** Returns a function that narrows the ACLs down by a filter's principal or resource name. */
function indexAcls(image: MetadataImage): (filter: AclFilter) => readonly Entry[] {
  const all: Entry[] = [...image.acls.entries()]
  const indexBy = (field: 'principal' | 'resourceName') => {
    const index = Map.groupBy(all, ([, acl]) => acl[field])
    return index
  }
  const byPrincipal = indexBy('principal')
  const byName = indexBy('resourceName')
  return ({ principal, resourceName, patternType }) => {
    const ofPrincipal = principal === null ? all : (byPrincipal.get(principal) ?? [])
    if (resourceName === null || patternType === MATCH) return ofPrincipal
    const ofName = byName.get(resourceName) ?? []
    return ofName.length < ofPrincipal.length ? ofName : ofPrincipal
  }
}

export function describeAcls(
  image: MetadataImage,
  request: DescribeAclsRequest,
): DescribeAclsResponse {
  const filter = knownFilter(request)
  if (filter === undefined) {
    const errorMessage =
      'The ACL filter has an unknown resource type, pattern type, operation or permission type.'
    return { errorCode: INVALID_REQUEST, errorMessage, resources: [] }
  }
  const resources = new Map<string, { acls: Acl[] } & Acl>()
  for (const [, acl] of matching(image, filter)) {
    const key = `${acl.resourceType},${acl.patternType},${acl.resourceName}`
    const resource = resources.get(key)
    if (resource === undefined) resources.set(key, { ...acl, acls: [acl] })
    else resource.acls.push(acl)
  }
  return { errorCode: NONE, errorMessage: '', resources: [...resources.values()] }
}

function* matching(image: MetadataImage, filter: AclFilter): Generator<[string, Acl]> {
  for (const entry of image.acls.entries()) if (isAclMatching(filter, entry[1])) yield entry
}

/** Returns undefined if the filter contains an unknown code. */
function knownFilter(requested: DescribeAclsRequest): AclFilter | undefined {
  const filter = filterOf(requested)
  const { resourceType, patternType, operation, permissionType } = filter
  const isKnown =
    (resourceType === ANY || RESOURCE_TYPES.has(resourceType)) &&
    (patternType === ANY || patternType === MATCH || PATTERN_TYPES.has(patternType)) &&
    (operation === ANY || OPERATION_CODES.has(operation)) &&
    (permissionType === ANY || PERMISSION_TYPES.has(permissionType))
  return isKnown ? filter : undefined
}

/** Returns an error message if the ACL is invalid, otherwise undefined. */
export function validationError(acl: Acl): string | undefined {
  if (!RESOURCE_TYPES.has(acl.resourceType)) return `Invalid resourceType ${acl.resourceType}`
  if (!PATTERN_TYPES.has(acl.patternType)) return `Invalid patternType ${acl.patternType}`
  if (!OPERATION_CODES.has(acl.operation)) return `Invalid operation ${acl.operation}`
  if (!PERMISSION_TYPES.has(acl.permissionType))
    return `Invalid permissionType ${acl.permissionType}`
  if (acl.resourceName === '') return 'Resource name should not be empty'
  if (acl.resourceType === RESOURCES.cluster && acl.resourceName !== CLUSTER_NAME) {
    return `The only valid name for the CLUSTER resource is ${CLUSTER_NAME}`
  }
  if (!/^[^:]+:./s.test(acl.principal))
    return `Could not parse principal from '${acl.principal}'. Use TYPE:NAME, such as User:alice.`
  if (acl.host === '') return 'Host should not be empty. Use an IP address, or * for all hosts.'
  // Kafka accepts any string as the host. An invalid host is harmless in an allow ACL, but a deny
  // ACL with one would silently deny nothing.
  if (acl.permissionType !== PERMISSIONS.deny || isAclHost(acl.host)) return undefined
  return (
    `Host '${acl.host}' would match no client. Use one IP address, or * for all hosts; host ` +
    'names and address ranges are not supported.'
  )
}
