/**
 * A fake broker for handler tests. Each test supplies the parts that it needs, and any other access
 * throws, so a handler cannot use more than the test expects.
 */
import type { Infer, Struct, Written } from '../../../base/wire/schema.ts'
import type { Broker, DataPort, PartitionPort, TopicPort } from '../../broker.ts'
import { ALLOW_ALL } from '../../client-permissions.ts'
import type {
  BrokerDescription,
  ClusterPort,
  ConfigsPort,
  ControllerPort,
  GroupsPort,
  PartitionDescription,
  ProducersPort,
  QuotasPort,
  TopicDescription,
  TopicsPort,
  TransactionsPort,
  UsersPort,
} from '../../control.ts'
import { pass } from '../../gate.ts'
import type { Api, HandlerContext } from '../define.ts'
import { registry } from '../registry.ts'
import { FakeController } from './fake-controller.ts'

/** Returns an object with the properties of `given` that throws on access to any other. */
function only<T extends object>(kind: string, given: Partial<T> = {}): T {
  return new Proxy(given, {
    get(target, name) {
      if (name in target) return Reflect.get(target, name)
      throw new Error(`${kind}.${String(name)} was not expected`)
    },
  }) as T
}

export interface FakeDeps {
  data?: Partial<DataPort>
  cluster?: Partial<ClusterPort>
  topics?: Partial<TopicsPort>
  configs?: Partial<ConfigsPort>
  groups?: Partial<GroupsPort>
  shareGroups?: Partial<Broker['shareGroups']>
  transactions?: Partial<TransactionsPort>
  producers?: Partial<ProducersPort>
  controller?: ControllerPort
  quotas?: Partial<QuotasPort>
  users?: Partial<UsersPort>
}

export function fakeBroker(parts: FakeDeps): Broker {
  return {
    data: only('data', parts.data),
    cluster: only('cluster', {
      waitForLiveBroker: async () => {},
      contact: () => 'current' as const,
      ...parts.cluster,
    }),
    topics: only('topics', parts.topics),
    configs: only('configs', parts.configs),
    groups: only('groups', parts.groups),
    shareGroups: only('shareGroups', parts.shareGroups ?? { isEnabled: false }),
    shareFetches: only('shareFetches'),
    transactions: only('transactions', parts.transactions),
    producers: only('producers', parts.producers),
    controller: parts.controller ?? new FakeController(),
    quotas: only('quotas', parts.quotas),
    users: only('users', parts.users),
  }
}

export const fakePartition = (reads: Partial<PartitionPort['reads']>): PartitionPort =>
  only<PartitionPort>('partition', { reads: only('partition', reads) })

/** A fake DataPort. Each topic has `count` partitions, of which `hosted` are on this node. */
export function fakeData(
  topics: readonly { name: string; id: string; count: number; hosted?: PartitionPort[] }[],
): Partial<DataPort> {
  const ports: TopicPort[] = topics.map(({ name, id, count, hosted = [] }) => ({
    name,
    id,
    isInternal: false,
    partitionCount: count,
    partitions: hosted,
  }))
  return {
    topic: (name) => ports.find((topic) => topic.name === name),
    topicById: (id) => ports.find((topic) => topic.id === id),
  }
}

export function partition(index: number, given: Partial<PartitionDescription> = {}) {
  return {
    index,
    leaderId: 1,
    leaderEpoch: 0,
    replicas: [1],
    isr: [1],
    offlineReplicas: [],
    eligibleLeaderReplicas: [],
    lastKnownEligibleLeaderReplicas: [],
    ...given,
  }
}

/** Implements the lookups of a TopicsPort for these topics. */
export function fakeTopics(topics: readonly TopicDescription[]): Partial<TopicsPort> {
  return {
    isAutoCreating: () => true,
    names: () => topics.map(({ name }) => name).sort(),
    describe: (name) => topics.find((topic) => topic.name === name),
    describeById: (id) => topics.find((topic) => topic.id === id),
  }
}

export const BROKER_1: BrokerDescription = {
  nodeId: 1,
  host: '127.0.0.1',
  port: 39092,
  rack: null,
  isFenced: false,
}

export const CLUSTER: Partial<ClusterPort> = {
  clusterId: 'MkU3OEVBNTcwNTJENDM2Qg',
  nodeId: 1,
  controllerId: 1,
  brokers: () => [BROKER_1],
}

/**
 * Calls a handler with the request and the response both passed through the codecs of `version`, so
 * that a response which this version cannot encode fails the test.
 */
export async function ask<Q extends Struct, S extends Struct>(
  api: Api<Q, S>,
  version: number,
  broker: Broker,
  request: Written<Q>,
  given: Partial<HandlerContext> = {},
): Promise<Infer<S>> {
  const context: HandlerContext = {
    clientId: 'test',
    clientHost: '127.0.0.1',
    listener: 'PLAINTEXT',
    principal: 'User:ANONYMOUS',
    apiKey: api.key,
    apiVersion: version,
    connectionId: 1,
    nowMs: () => 1_000,
    broker,
    apis: registry,
    permissions: ALLOW_ALL,
    ...given,
  }
  const codec = api.requestCodec(version)
  const whole = codec.decode(codec.encode(request))
  const response = await pass(api as unknown as Api, context, whole, (allowed) =>
    api.handle!(context, allowed as Infer<Q>),
  )
  const responses = api.responseCodec(version)
  return responses.decode(responses.encode(response as Written<S>))
}
