/** Lists and changes client quotas. */
import { describeClientQuotas } from '../../../base/wire/messages/48-describe-client-quotas.ts'
import { alterClientQuotas } from '../../../base/wire/messages/49-alter-client-quotas.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'
import type { Quota, QuotaChanges, QuotaEntity } from './types.ts'

/** Kafka's name for each part of an entity. */
export const ENTITY_TYPES = { user: 'user', clientId: 'client-id', ip: 'ip' } as const
const FIELDS = Object.keys(ENTITY_TYPES) as (keyof QuotaEntity)[]
const MATCH = { name: 0, default: 1 }

/** Returns all quotas, or those of exactly one entity. */
export function listQuotas(requests: AdminRequests, only?: QuotaEntity): Promise<Quota[]> {
  const components = onWire(only ?? {}).map(({ entityType, entityName: match }) => {
    return { entityType, matchType: match === null ? MATCH.default : MATCH.name, match }
  })
  const body = { components, strict: only !== undefined }
  return ask(requests, { to: 'any', api: describeClientQuotas, body }, (response) =>
    (succeeded(response, 'quotas').entries ?? []).map(({ entity, values }) => ({
      entity: Object.fromEntries(
        entity.map(({ entityType, entityName }) => {
          return [FIELDS.find((field) => ENTITY_TYPES[field] === entityType), entityName]
        }),
      ),
      limits: Object.fromEntries(values.map(({ key, value }) => [key, value])),
    })),
  )
}

export async function alterQuotas(
  requests: AdminRequests,
  entity: QuotaEntity,
  changes: QuotaChanges,
  validateOnly = false,
): Promise<void> {
  const ops = Object.entries(changes).map(([key, value]) => {
    return { key, value: value ?? 0, remove: value === null }
  })
  const body = { entries: [{ entity: onWire(entity), ops }], validateOnly }
  await ask(requests, { to: 'any', api: alterClientQuotas, body, isChange: true }, ({ entries }) =>
    succeeded(entries[0], 'quota'),
  )
}

export function onWire(entity: QuotaEntity) {
  return FIELDS.flatMap((field) => {
    const entityName = entity[field]
    return entityName === undefined ? [] : [{ entityType: ENTITY_TYPES[field], entityName }]
  })
}
