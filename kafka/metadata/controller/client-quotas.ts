/**
 * Handles AlterClientQuotas and DescribeClientQuotas for users, client IDs and IP addresses, with
 * Kafka's records and error codes.
 */

import {
  isEntityType,
  type Limits,
  normalAddress,
  parseQuotaKey,
  type QuotaEntity,
  type QuotaName,
  quotaKey,
} from '../../../base/security/quotas.ts'
import { INVALID_REQUEST, NONE, UNSUPPORTED_VERSION } from '../../../base/wire/errors.ts'
import type {
  DescribeQuotasRequest,
  DescribeQuotasResponse,
} from '../../../base/wire/messages/48-describe-client-quotas.ts'
import type {
  AlterQuotasRequest,
  AlterQuotasResponse,
} from '../../../base/wire/messages/49-alter-client-quotas.ts'
import type { MetadataImage } from '../image/image.ts'
import { revocationRecords } from '../image/mirror.ts'
import { entityOf, type Part, partsOf } from '../image/quota-entities.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import { repeated } from '../topics/topic-changes.ts'
import type { Decision, View } from './decision.ts'
import { decideInPortions, type PortionDeps } from './portions.ts'

type Alteration = AlterQuotasRequest['entries'][number]

const LONG_MAX = 2 ** 63
const INT_MAX = 2 ** 31 - 1

/** The maximum of each integer quota. Fractional quotas have no maximum. */
const CLIENT_QUOTAS: Readonly<Partial<Record<QuotaName, number | undefined>>> = {
  producer_byte_rate: LONG_MAX,
  consumer_byte_rate: LONG_MAX,
  request_percentage: undefined,
  controller_mutation_rate: undefined,
}
const IP_QUOTAS: typeof CLIENT_QUOTAS = { connection_creation_rate: INT_MAX }

/** Kafka returns the parts of an entity in this order, which is that of a Java HashMap. */
const rankOf = ({ entityType }: Part) => ['client-id', 'user', 'ip'].indexOf(entityType)

export async function alterQuotas(
  { entries, validateOnly }: AlterQuotasRequest,
  deps: PortionDeps,
): Promise<AlterQuotasResponse> {
  function* keyed(): Generator<[string, Alteration]> {
    for (const { entity, ops } of entries) {
      const alteration = { entity: [...entity], ops: [...ops] }
      yield [quotaKey(entityOf(alteration.entity)), alteration]
    }
  }
  const portions = await decideInPortions(deps, keyed(), (view, some) =>
    decideAlterQuotas(view, { entries: some, validateOnly }),
  )
  return { entries: portions.flatMap((one) => [...one.entries]) }
}

/** Validates each entity independently, so an invalid one does not affect the others. */
export function decideAlterQuotas(
  { image }: Pick<View, 'image'>,
  { entries, validateOnly }: AlterQuotasRequest,
): Decision<AlterQuotasResponse> {
  const alterations = [...entries]
  const keys = alterations.map(({ entity }) => quotaKey(entityOf(entity)))
  const duplicates = repeated(keys)
  const results = new Map<string, AlterQuotasResponse['entries'][number]>()
  const records: MetadataRecord[] = []
  for (const [at, alteration] of alterations.entries()) {
    const key = keys[at]!
    if (results.has(key)) continue
    const isDuplicate = duplicates.has(key)
    const error = isDuplicate
      ? 'Ignoring duplicate quota entity in the request'
      : validateAlteration(alteration)
    results.set(key, {
      errorCode: error === undefined ? NONE : INVALID_REQUEST,
      errorMessage: error ?? null,
      entity: [...alteration.entity].sort((a, b) => rankOf(a) - rankOf(b)),
    })
    if (error === undefined) {
      for (const record of changes(alteration, image.quotas.get(key))) {
        records.push(record)
        if (record.remove)
          records.push(...revocationRecords(image, [{ quota: `${record.key} ${key}` }]))
      }
    }
  }
  return { records: validateOnly ? [] : records, result: { entries: [...results.values()] } }
}

function changes(
  { entity: parts, ops }: Alteration,
  limits?: Limits,
): RecordOf<'ClientQuotaRecord'>[] {
  const entity = partsOf(entityOf(parts))
  return [...ops]
    .filter(({ key, value, remove }) => limits?.get(key) !== (remove ? undefined : value))
    .map(({ key, value, remove }) => ({
      type: 'ClientQuotaRecord',
      entity,
      key,
      value: remove ? 0 : value,
      remove,
    }))
}

function validateAlteration({ entity: parts, ops }: Alteration): string | undefined {
  const names = [...ops].map(({ key }) => key)
  const entity = entityOf(parts)
  const entityError = validateEntity([...parts], entity)
  if (entityError !== undefined) return entityError
  if (new Set(names).size < names.length) return 'Duplicate quota key in the request'
  const known = 'ip' in entity ? IP_QUOTAS : CLIENT_QUOTAS
  for (const { key, value, remove } of ops) {
    if (remove) continue
    if (!Object.hasOwn(known, key))
      return `Invalid configuration key ${key} for this type of entity`
    if (!(value > 0)) return `Quota ${key} must be greater than 0`
    const max = known[key as QuotaName]
    if (max === undefined) continue
    if (value > max) return `Proposed value for ${key} is too large; the maximum is ${max}`
    if (!Number.isInteger(value)) return `${key} cannot be a fractional value`
  }
  return undefined
}

function validateEntity(parts: readonly Part[], entity: QuotaEntity): string | undefined {
  if (parts.length === 0)
    return 'Invalid empty client quota entity: specify a user, a client ID or an IP address'
  if (Object.keys(entity).length < parts.length)
    return 'Invalid client quota entity: an entity type appears more than once'
  for (const { entityType, entityName } of parts) {
    if (!isEntityType(entityType)) return `Unhandled client quota entity type: ${entityType}`
    if (entityName === '') return `Empty ${entityType} not supported`
  }
  if (!('ip' in entity)) return undefined
  if (parts.length > 1)
    return (
      'Invalid quota entity combination, IP entity should ' +
      'not be combined with User or ClientId'
    )
  const { ip } = entity
  const isAddress = typeof ip !== 'string' || normalAddress(ip) !== undefined
  return isAddress ? undefined : `${ip} is not a valid IP address`
}

const MATCH = { exact: 0, default: 1, specified: 2 } as const

/** Maps an entity type to the name to match. Undefined matches any name and the default. */
type Wanted = ReadonlyMap<string, string | null | undefined>

export function describeQuotas(
  image: MetadataImage,
  request: DescribeQuotasRequest,
): DescribeQuotasResponse {
  const wanted = new Map<string, string | null | undefined>()
  const rejected = (errorCode: number, errorMessage: string) => {
    return { errorCode, errorMessage, entries: null }
  }
  for (const { entityType: type, matchType, match } of request.components) {
    if (type === '')
      return rejected(INVALID_REQUEST, 'Unexpected empty filter component entity type')
    if (wanted.has(type))
      return rejected(
        INVALID_REQUEST,
        `Entity type ${type} cannot appear more than once in the filter`,
      )
    if (!isEntityType(type)) {
      return rejected(UNSUPPORTED_VERSION, `Unsupported entity type ${type}`)
    }
    if (!Object.values(MATCH).some((known) => known === matchType)) {
      return rejected(INVALID_REQUEST, `Unexpected match type: ${matchType}`)
    }
    if ((matchType === MATCH.exact) !== (match !== null)) {
      return rejected(
        INVALID_REQUEST,
        'A match string must be specified for an exact match, and only for an exact match',
      )
    }
    wanted.set(type, matchType === MATCH.specified ? undefined : match)
  }
  if (wanted.has('ip') && wanted.size > 1) {
    return rejected(
      INVALID_REQUEST,
      'Invalid quota entity combination, IP entity should not be combined with User or ClientId',
    )
  }
  const entries = [...image.quotas.entries()]
    .map(([key, limits]) => ({ entity: parseQuotaKey(key), limits }))
    .filter(({ entity }) => matches(entity, wanted, request.strict))
    .map(({ entity, limits }) => ({
      entity: partsOf(entity),
      values: [...limits].map(([key, value]) => ({ key, value })),
    }))
  return { errorCode: NONE, errorMessage: '', entries }
}

function matches(entity: QuotaEntity, wanted: Wanted, isStrict: boolean): boolean {
  const names = new Map(Object.entries(entity))
  if (isStrict && names.size !== wanted.size) return false
  return [...wanted].every(([type, name]) => {
    return names.has(type) && (name === undefined || names.get(type) === name)
  })
}
