/** The handler and required ACLs of FindCoordinator. */
import type { Resource } from '../../base/security/acls.ts'
import {
  COORDINATOR_NOT_AVAILABLE,
  GROUP_AUTHORIZATION_FAILED,
  INVALID_REQUEST,
  TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
} from '../../base/wire/errors.ts'
import {
  type FindCoordinatorRequest,
  type FindCoordinatorResponse,
  findCoordinator as schema,
} from '../../base/wire/messages/10-find-coordinator.ts'
import { defineApi, type HandlerContext } from './define.ts'
import { noteIfOutdated } from './leaders.ts'

/** Indexed by key type. */
const KINDS: readonly {
  readonly port: 'groups' | 'transactions'
  readonly resource: Resource
  readonly denial: number
}[] = [
  { port: 'groups', resource: 'group', denial: GROUP_AUTHORIZATION_FAILED },
  {
    port: 'transactions',
    resource: 'transactionalId',
    denial: TRANSACTIONAL_ID_AUTHORIZATION_FAILED,
  },
]

export const findCoordinator = defineApi(schema, {
  requiredAcls: {
    within: [
      { to: 'describe', on: 'group' },
      { to: 'describe', on: 'transactionalId' },
    ],
  },
  async handle(context, request) {
    const isSingle = context.apiVersion < 4
    const coordinatorKeys = isSingle ? [request.key] : request.coordinatorKeys
    const response = await find(context, { ...request, coordinatorKeys })
    // KafkaJS asks the same broker again after any response, so a misleading one is withheld.
    if (mayMislead(context, response)) context.connection?.abandon?.()
    else noteIfOutdated(context)
    if (!isSingle) return response
    const { key: _, ...single } = response.coordinators![0]!
    // As in Kafka, the error message on success is 'NONE' before v4.
    const errorMessage = single.errorCode === 0 ? 'NONE' : single.errorMessage
    return { throttleTimeMs: response.throttleTimeMs, ...single, errorMessage }
  },
  // Returned if the coordinator's internal topic could not be created.
  unavailableCode: COORDINATOR_NOT_AVAILABLE,
  portions: {
    list: 'coordinatorKeys',
    results: 'coordinators',
    duplicates: 'allowed',
    isStateless: true,
  },
  errorResponse({ apiVersion }, { coordinatorKeys }, { errorCode, message }) {
    if (apiVersion < 4) return nowhere(errorCode, message)
    return {
      coordinators: coordinatorKeys.map((each) => ({
        key: each,
        ...nowhere(errorCode, message),
      })),
    }
  },
})

/** A node that is cut off can vouch only for itself, and for the nodes beyond the cut. */
function mayMislead(
  { broker: { cluster }, clientId }: HandlerContext,
  { coordinators = [] }: FindCoordinatorResponse,
): boolean {
  // Commands look for the majority themselves, and report the response if there is none.
  if (cluster.contact?.() !== 'cut-off' || clientId === 'odradek-cli') return false
  return coordinators.some(
    ({ nodeId }) => nodeId !== cluster.nodeId && !cluster.isUnreachable?.(nodeId),
  )
}

/** Finding a coordinator requires Describe on the group or transactional ID. */
async function find(
  context: HandlerContext,
  request: FindCoordinatorRequest,
): Promise<FindCoordinatorResponse> {
  const { coordinatorKeys: keys, keyType } = request
  const { permissions, broker } = context
  const kind = KINDS[keyType]
  if (kind === undefined) return { coordinators: keys.map((key) => errorResult(key, keyType)) }
  const allowed: string[] = []
  const denied: string[] = []
  for (const key of keys) {
    const list = permissions.check('describe', kind.resource, key) ? allowed : denied
    list.push(key)
  }
  const coordinators = denied.map((key) => ({
    key,
    ...nowhere(kind.denial, 'Authorization failed; check the ACLs.'),
  }))
  if (allowed.length === 0) return { coordinators }
  const answer = await broker[kind.port].findCoordinator(context, {
    ...request,
    coordinatorKeys: allowed,
  })
  return { ...answer, coordinators: [...(answer.coordinators ?? []), ...coordinators] }
}

function errorResult(key: string, keyType: number) {
  return { key, ...nowhere(INVALID_REQUEST, `Unknown coordinator type ${keyType}.`) }
}

function nowhere(errorCode: number, errorMessage: string) {
  return { nodeId: -1, host: '', port: -1, errorCode, errorMessage }
}
