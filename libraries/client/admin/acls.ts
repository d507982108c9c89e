/** Finds, creates and deletes ACLs. All functions throw KafkaError or ClientError. */

import type { Acl, AclFilter } from '../../../base/security/acls.ts'
import { describeAcls } from '../../../base/wire/messages/29-describe-acls.ts'
import { createAcls } from '../../../base/wire/messages/30-create-acls.ts'
import { deleteAcls } from '../../../base/wire/messages/31-delete-acls.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'

export async function findAcls(
  requests: AdminRequests,
  filters: readonly AclFilter[],
): Promise<Acl[]> {
  const found: Acl[] = []
  for (const filter of filters) {
    const request = { to: 'any', api: describeAcls, body: onWire(filter) } as const
    const { resources } = await ask(requests, request, (response) => succeeded(response, 'ACLs'))
    for (const { acls, ...pattern } of resources) {
      for (const acl of acls) found.push({ ...pattern, ...acl })
    }
  }
  return found
}

export async function addAcls(requests: AdminRequests, acls: readonly Acl[]): Promise<void> {
  const creations = acls.map(({ patternType: resourcePatternType, ...rest }) => {
    return { ...rest, resourcePatternType }
  })
  await ask(
    requests,
    { to: 'controller', api: createAcls, body: { creations }, isChange: true },
    ({ results }) => {
      for (const result of results) succeeded(result, 'ACL')
    },
  )
}

export async function removeAcls(
  requests: AdminRequests,
  filters: readonly AclFilter[],
): Promise<void> {
  const body = { filters: filters.map(onWire) }
  await ask(
    requests,
    { to: 'controller', api: deleteAcls, body, isChange: true },
    ({ filterResults }) => {
      for (const result of filterResults) {
        for (const deleted of succeeded(result, 'ACLs').matchingAcls) succeeded(deleted, 'ACL')
      }
    },
  )
}

function onWire({ resourceType, resourceName, patternType, principal, host, ...rest }: AclFilter) {
  return {
    resourceTypeFilter: resourceType,
    resourceNameFilter: resourceName,
    patternTypeFilter: patternType,
    principalFilter: principal,
    hostFilter: host,
    ...rest,
  }
}
