/** Converts between a quota entity and the list of its parts that records and requests carry. */
import type { QuotaEntity } from '../../../base/security/quotas.ts'
import type { RecordOf } from './records.ts'

export type Part = RecordOf<'ClientQuotaRecord'>['entity'][number]

export const entityOf = (parts: Iterable<Part>): QuotaEntity =>
  Object.fromEntries([...parts].map(({ entityType, entityName }) => [entityType, entityName]))

export const partsOf = (entity: QuotaEntity): Part[] =>
  Object.entries(entity).map(([entityType, entityName]) => ({ entityType, entityName }))
