/** Asks a cluster which operations this user may perform (KIP-430). Each result is a bit field. */
import { OPERATIONS, type Operation } from '../../../base/security/acls.ts'
import {
  GROUP_AUTHORIZATION_FAILED,
  TOPIC_AUTHORIZATION_FAILED,
} from '../../../base/wire/errors.ts'
import { metadata } from '../../../base/wire/messages/03-metadata.ts'
import { describeGroups } from '../../../base/wire/messages/15-describe-groups.ts'
import { describeCluster } from '../../../base/wire/messages/60-describe-cluster.ts'
import { ClientError, hasCode } from '../errors.ts'
import { type AdminRequests, ask, succeeded } from './requests.ts'

/** A broker that does not report the operations rejects the request itself, later. */
const NOT_REPORTED = -(2 ** 31)
/** Later versions report no operations for a group that does not exist. */
const DESCRIBE_GROUPS_VERSION = 5

export const allows = (field: number | undefined, operation: Operation) =>
  field === NOT_REPORTED || ((field ?? 0) & (1 << OPERATIONS[operation])) !== 0

export async function clusterOperations(requests: AdminRequests): Promise<number> {
  const body = { includeClusterAuthorizedOperations: true }
  try {
    const request = { to: 'any', api: describeCluster, body } as const
    return (await ask(requests, request, (one) => succeeded(one, 'cluster')))
      .clusterAuthorizedOperations
  } catch (error) {
    if (error instanceof ClientError && error.code === 'unsupported') return NOT_REPORTED
    throw error
  }
}

/** Leaves out the topics that the user may not describe. */
export function topicOperations(requests: AdminRequests, names: readonly string[]) {
  const topics = [...new Set(names)].map((name) => ({ name }))
  const body = { topics, allowAutoTopicCreation: false, includeTopicAuthorizedOperations: true }
  return ask(requests, { to: 'any', api: metadata, body }, ({ topics }) => {
    const visible = topics.filter(({ errorCode }) => errorCode !== TOPIC_AUTHORIZATION_FAILED)
    return new Map(visible.map((one) => [one.name, one.topicAuthorizedOperations]))
  })
}

export async function groupOperations(requests: AdminRequests, group: string): Promise<number> {
  const body = { groups: [group], includeAuthorizedOperations: true }
  const request = {
    to: { group },
    api: describeGroups,
    body,
    newestVersion: DESCRIBE_GROUPS_VERSION,
  }
  try {
    return (await ask(requests, request, ({ groups }) => succeeded(groups[0], `group ${group}`)))
      .authorizedOperations
  } catch (error) {
    if (hasCode(error, [GROUP_AUTHORIZATION_FAILED])) return 0
    throw error
  }
}
