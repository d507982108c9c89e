/** Controller logic for CreateAcls and DeleteAcls, and the DescribeAcls response. */
import type { Random } from '../../base/random.ts'
import type { DescribeAclsRequest, DescribeAclsResponse } from '../../kafka/api/29-describe-acls.ts'
import type { CreateAclsRequest, CreateAclsResponse } from '../../kafka/api/30-create-acls.ts'
import {
  type DeleteAclsRequest,
  type DeleteAclsResponse,
  filterOf,
} from '../../kafka/api/31-delete-acls.ts'
import {
  type Acl,
  type AclFilter,
  ANY,
  aclKey,
  CLUSTER_NAME,
  isAclMatching,
  MATCH,
  OPERATIONS,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
} from '../../security/acls.ts'
import { INVALID_REQUEST, NONE, POLICY_VIOLATION } from '../../wire/errors.ts'
import type { Decision, View } from '../controller/decision.ts'
import { newUuid } from '../identity/meta-properties.ts'
import type { MetadataImage } from '../image/image.ts'
import type { MetadataRecord } from '../image/records.ts'

/** Limit per request, as in Kafka, because all changes of a request go into one batch. */
const CHANGES_MAX = 10_000
const TOO_MANY = `No more than ${CHANGES_MAX} ACLs are changed at once.`

const valuesOf = (codes: Readonly<Record<string, number>>) => new Set(Object.values(codes))
const RESOURCE_TYPES = valuesOf(RESOURCES)
const OPERATION_CODES = valuesOf(OPERATIONS)
const PATTERN_TYPES = valuesOf(PATTERNS)
const PERMISSION_TYPES = valuesOf(PERMISSIONS)

export function decideCreateAcls(
  { image }: Pick<View, 'image'>,
  { creations }: CreateAclsRequest,
  random: Random,
): Decision<CreateAclsResponse> {
  const records: MetadataRecord[] = []
  const made = new Set<string>()
  const results = creations.map(({ resourcePatternType: patternType, ...rest }) => {
    const acl = { ...rest, patternType }
    const errorMessage = faultIn(acl)
    if (errorMessage !== undefined) return { errorCode: INVALID_REQUEST, errorMessage }
    const key = aclKey(acl)
    if (!image.aclIds.has(key) && !made.has(key)) {
      made.add(key)
      records.push({ type: 'AccessControlEntryRecord', id: newUuid(random), ...acl })
    }
    return { errorCode: NONE, errorMessage: '' }
  })
  if (records.length <= CHANGES_MAX) return { records, answer: { results } }
  const refused = { errorCode: POLICY_VIOLATION, errorMessage: TOO_MANY }
  return { records: [], answer: { results: results.map(() => refused) } }
}

export function decideDeleteAcls(
  { image }: Pick<View, 'image'>,
  { filters }: DeleteAclsRequest,
): Decision<DeleteAclsResponse> {
  const gone = new Set<string>()
  const filterResults = filters.map((asked) => {
    const filter = knownFilter(asked)
    const refused = (errorCode: number, errorMessage: string) => {
      return { errorCode, errorMessage, matchingAcls: [] }
    }
    if (filter === undefined) return refused(INVALID_REQUEST, 'The filter has an unknown code.')
    const found = [...matching(image, filter)]
    const fresh = found.filter(([id]) => !gone.has(id))
    if (gone.size + fresh.length > CHANGES_MAX) return refused(POLICY_VIOLATION, TOO_MANY)
    for (const [id] of fresh) gone.add(id)
    const done = { errorCode: NONE, errorMessage: null }
    return { ...done, matchingAcls: found.map(([, acl]) => ({ ...done, ...acl })) }
  })
  const records = [...gone].map((id) => ({ type: 'RemoveAccessControlEntryRecord', id }) as const)
  return { records, answer: { filterResults } }
}

export function describeAcls(
  image: MetadataImage,
  request: DescribeAclsRequest,
): DescribeAclsResponse {
  const filter = knownFilter(request)
  if (filter === undefined) {
    const errorMessage = 'The filter has an unknown code.'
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
function knownFilter(asked: DescribeAclsRequest): AclFilter | undefined {
  const filter = filterOf(asked)
  const { resourceType, patternType, operation, permissionType } = filter
  const isKnown =
    (resourceType === ANY || RESOURCE_TYPES.has(resourceType)) &&
    (patternType === ANY || patternType === MATCH || PATTERN_TYPES.has(patternType)) &&
    (operation === ANY || OPERATION_CODES.has(operation)) &&
    (permissionType === ANY || PERMISSION_TYPES.has(permissionType))
  return isKnown ? filter : undefined
}

/** Returns an error message if the ACL is invalid, otherwise undefined. */
function faultIn(acl: Acl): string | undefined {
  if (!RESOURCE_TYPES.has(acl.resourceType))
    return `There are no resources of type ${acl.resourceType}.`
  if (!PATTERN_TYPES.has(acl.patternType))
    return `A pattern of type ${acl.patternType} names nothing.`
  if (!OPERATION_CODES.has(acl.operation)) return `There is no operation ${acl.operation}.`
  if (!PERMISSION_TYPES.has(acl.permissionType)) return 'An ACL allows or denies.'
  if (acl.resourceName === '') return 'A resource needs a name.'
  if (acl.resourceType === RESOURCES.cluster && acl.resourceName !== CLUSTER_NAME) {
    return `The cluster is called ${CLUSTER_NAME}.`
  }
  if (!/^[^:]+:./s.test(acl.principal)) return 'A principal is TYPE:NAME, such as User:alice.'
  return acl.host === '' ? 'A host is an address, or * for all.' : undefined
}
