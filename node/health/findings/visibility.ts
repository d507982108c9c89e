/** Findings and events are recorded once for all users, with the permissions that they require. */

import type { Operation, Resource } from '../../../base/security/acls.ts'
import type { ClientPermissions } from '../../../kafka/client-permissions.ts'

export type Permission = readonly [operation: Operation, resource: Resource, name?: string]

export interface Detail {
  readonly label: string
  readonly value: string
  readonly needs?: readonly Permission[]
}

export type Guarded<T> = Omit<T, 'details'> & {
  readonly needs: readonly Permission[]
  readonly evidenceNeeds?: readonly Permission[]
  readonly details: readonly Detail[]
}

export const DESCRIBE_CLUSTER: Permission = ['describe', 'cluster']
export const describeTopic = (topic: string): Permission => ['describe', 'topic', topic]
export const describeGroup = (group: string): Permission => ['describe', 'group', group]

const HIDDEN_EVIDENCE = 'The evidence names resources that you may not describe.'

/** Leaves out the items, the details and the evidence that the user may not see. */
export function visible<T extends { readonly details: readonly Detail[] }>(
  items: Iterable<Guarded<T>>,
  permissions: Pick<ClientPermissions, 'allows'>,
): T[] {
  const isAllowed = (needs: readonly Permission[] = []) =>
    needs.every(([operation, resource, name]) => permissions.allows(operation, resource, name))
  return [...items].flatMap(({ needs, evidenceNeeds, details: all, ...rest }) => {
    if (!isAllowed(needs)) return []
    const shown = all.filter((detail) => isAllowed(detail.needs))
    const details = shown.map(({ label, value }) => ({ label, value }))
    const hidden = !isAllowed(evidenceNeeds) && { evidence: HIDDEN_EVIDENCE }
    return [{ ...rest, ...hidden, details } as unknown as T]
  })
}

/** Converts labelled values into details, and omits those that are unknown. */
export const detailsOf = (
  values: Readonly<Record<string, string | number | null | undefined>>,
): Detail[] =>
  Object.entries(values).flatMap(([label, value]) =>
    value === null || value === undefined || value === '' ? [] : [{ label, value: String(value) }],
  )
