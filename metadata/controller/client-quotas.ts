/**
 * Handles AlterClientQuotas and DescribeClientQuotas for users, client IDs and IP addresses, with
 * Kafka's records and error codes.
 */
import type {
  DescribeQuotasRequest,
  DescribeQuotasResponse,
} from '../../kafka/api/48-describe-client-quotas.ts'
import type {
  AlterQuotasRequest,
  AlterQuotasResponse,
} from '../../kafka/api/49-alter-client-quotas.ts'
import {
  isEntityType,
  type Limits,
  normalAddress,
  parseQuotaKey,
  type QuotaEntity,
  type QuotaName,
  quotaKey,
} from '../../security/quotas.ts'
import { INVALID_REQUEST, NONE, UNSUPPORTED_VERSION } from '../../wire/errors.ts'
import type { MetadataImage } from '../image/image.ts'
import type { MetadataRecord, RecordOf } from '../image/records.ts'
import type { Decision, View } from './decision.ts'

type Part = RecordOf<'ClientQuotaRecord'>['entity'][number]
type Alteration = AlterQuotasRequest['entries'][number]

export const entityOf = (parts: Iterable<Part>): QuotaEntity =>
  Object.fromEntries([...parts].map(({ entityType, entityName }) => [entityType, entityName]))

export const partsOf = (entity: QuotaEntity): Part[] =>
  Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName }))

const LONG_MAX = 2 ** 63
const INT_MAX = 2 ** 31 - 1

/** The maximum of each integer quota. Fractional quotas have no maximum. */
const OF_CLIENTS: Readonly<Partial<Record<QuotaName, number | undefined>>> = {
  producer_byte_rate: LONG_MAX,
  consumer_byte_rate: LONG_MAX,
  request_percentage: undefined,
  controller_mutation_rate: undefined,
}
const OF_ADDRESSES: typeof OF_CLIENTS = { connection_creation_rate: INT_MAX }

/** Validates each entity independently, so an invalid one does not affect the others. */
export function decideAlterQuotas(
  { image }: Pick<View, 'image'>,
  { entries, validateOnly }: AlterQuotasRequest,
): Decision<AlterQuotasResponse> {
  const asked = [...entries]
  const keys = asked.map(({ entity }) => quotaKey(entityOf(entity)))
  const answered = new Map<string, AlterQuotasResponse['entries'][number]>()
  const records: MetadataRecord[] = []
  for (const [at, alteration] of asked.entries()) {
    const key = keys[at]!
    if (answered.has(key)) continue
    const isTwice = keys.indexOf(key) !== keys.lastIndexOf(key)
    const fault = isTwice ? 'The request names an entity more than once.' : faultOf(alteration)
    answered.set(key, {
      errorCode: fault === undefined ? NONE : INVALID_REQUEST,
      errorMessage: fault ?? null,
      entity: [...alteration.entity],
    })
    if (fault === undefined) {
      for (const record of changes(alteration, image.quotas.get(key))) records.push(record)
    }
  }
  return { records: validateOnly ? [] : records, answer: { entries: [...answered.values()] } }
}

function changes({ entity: parts, ops }: Alteration, limits?: Limits): MetadataRecord[] {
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

function faultOf({ entity: parts, ops }: Alteration): string | undefined {
  const names = [...ops].map(({ key }) => key)
  const entity = entityOf(parts)
  const complaint = faultOfEntity([...parts], entity)
  if (complaint !== undefined) return complaint
  if (new Set(names).size < names.length) return 'A limit is named more than once.'
  const known = 'ip' in entity ? OF_ADDRESSES : OF_CLIENTS
  for (const { key, value, remove } of ops) {
    if (remove) continue
    if (!Object.hasOwn(known, key)) return `There is no limit ${key} for this kind of entity.`
    if (!(value > 0)) return `${key} has to be above 0.`
    const most = known[key as QuotaName]
    if (most === undefined) continue
    if (value > most) return `${key} is too large.`
    if (!Number.isInteger(value)) return `${key} has to be a whole number.`
  }
  return undefined
}

function faultOfEntity(parts: readonly Part[], entity: QuotaEntity): string | undefined {
  if (parts.length === 0) return 'A quota has to be of somebody: a user, a client id, an address.'
  if (Object.keys(entity).length < parts.length) return 'An entity has one name of each type.'
  for (const { entityType, entityName } of parts) {
    if (!isEntityType(entityType)) return `There are no quotas of type ${entityType}.`
    if (entityName === '') return `The name of a ${entityType} is empty.`
  }
  if (!('ip' in entity)) return undefined
  if (parts.length > 1) return 'A quota of an address is of no user or client id.'
  const { ip } = entity
  const isAddress = typeof ip !== 'string' || normalAddress(ip) !== undefined
  return isAddress ? undefined : `${ip} is no IP address.`
}

const MATCH = { exact: 0, default: 1, specified: 2 } as const

/** Maps an entity type to the name to match. Undefined matches any name and the default. */
type Wanted = ReadonlyMap<string, string | null | undefined>

export function describeQuotas(
  image: MetadataImage,
  request: DescribeQuotasRequest,
): DescribeQuotasResponse {
  const wanted = new Map<string, string | null | undefined>()
  const refused = (errorCode: number, errorMessage: string) => {
    return { errorCode, errorMessage, entries: null }
  }
  for (const { entityType: type, matchType, match } of request.components) {
    if (type === '') return refused(INVALID_REQUEST, 'A type of entities has a name.')
    if (wanted.has(type)) return refused(INVALID_REQUEST, `${type} is named more than once.`)
    if (!isEntityType(type)) {
      return refused(UNSUPPORTED_VERSION, `There are no quotas of type ${type}.`)
    }
    if (!Object.values(MATCH).some((known) => known === matchType)) {
      return refused(INVALID_REQUEST, `There is no way ${matchType} to match a name.`)
    }
    if ((matchType === MATCH.exact) !== (match !== null)) {
      return refused(INVALID_REQUEST, 'A name is given to be matched exactly, and only then.')
    }
    wanted.set(type, matchType === MATCH.specified ? undefined : match)
  }
  if (wanted.has('ip') && wanted.size > 1) {
    return refused(INVALID_REQUEST, 'A quota of an address is of no user or client id.')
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
