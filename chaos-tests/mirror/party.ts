/** One of the two clusters of a move, as applications use it and as a test compares it. */
import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import type { Random } from '../../base/random.ts'
import {
  type Acl,
  ANY,
  aclKey,
  CLUSTER_NAME,
  MATCH,
  OPERATIONS,
  type Operation,
  PATTERNS,
  PERMISSIONS,
  RESOURCES,
  type Resource,
} from '../../base/security/acls.ts'
import { until } from '../../base/testing/until.ts'
import { deleteRecords } from '../../base/wire/messages/21-delete-records.ts'
import { readPositions } from '../../cli/mirror/groups.ts'
import { findAcls } from '../../libraries/client/admin/acls.ts'
import { readConfigs } from '../../libraries/client/admin/configs.ts'
import { lookUpRanges } from '../../libraries/client/admin/offset-lookup.ts'
import { applyWholeReset } from '../../libraries/client/admin/offsets.ts'
import {
  type AdminRequests,
  remoteRequests,
  succeeded,
} from '../../libraries/client/admin/requests.ts'
import { createTopics } from '../../libraries/client/admin/topics.ts'
import type { Configs } from '../../libraries/client/admin/types.ts'
import type { Cluster } from '../../libraries/client/cluster.ts'
import { Fetcher } from '../../libraries/client/fetcher.ts'
import { Producer, type ProducerRecord } from '../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../libraries/client/transactional-producer.ts'
import { runCommand } from '../../tools/rig/command.ts'
import { clientOf } from '../../tools/rig/java-program.ts'

export const WAIT = { timeoutMs: 120_000, intervalMs: 200 }
/** The options that keep a command from waiting for as long as it does by default. */
export const HURRY = ['--yes', '--quiet-for', '300ms']
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

export interface StatusRow {
  readonly topic: string
  readonly partition: number
  readonly state: string
  readonly lag: number | null
  readonly copiedOffset: number | null
  readonly problem: string | null
}

export class Party {
  readonly bootstrap: string
  readonly cluster: Cluster
  readonly requests: AdminRequests

  constructor(bootstrap: string, cluster = clientOf(bootstrap)) {
    this.bootstrap = bootstrap
    this.cluster = cluster
    this.requests = remoteRequests(this.cluster)
  }

  run(...words: string[]) {
    return runCommand(words, { ODRADEK_BOOTSTRAP: this.bootstrap })
  }

  /** Returns the output of a command that must succeed. */
  async must(...words: string[]): Promise<string> {
    const { code, output } = await this.run(...words)
    assert.equal(code, 0, output)
    return output
  }

  async status(): Promise<StatusRow[]> {
    const { output } = await this.run('mirror', 'status', '-o', 'ndjson')
    return output.split('\n').flatMap((line) => (line.startsWith('{') ? JSON.parse(line) : []))
  }

  /** Waits until the rows of a topic, or of all topics, satisfy `isDone`. */
  async untilStatus(isDone: (row: StatusRow) => boolean, topic?: string): Promise<void> {
    let rows: StatusRow[] = []
    const check = async () => {
      rows = (await this.status()).filter((row) => (topic ?? row.topic) === row.topic)
      return rows.length > 0 && rows.every(isDone)
    }
    await until('the status is reached', check, WAIT).catch(() => assert.fail(JSON.stringify(rows)))
  }

  async create(name: string, partitions = 1, configs: Configs = {}): Promise<void> {
    await createTopics(this.requests, [{ name, partitions, configs }])
  }

  async send(topic: string, records: readonly ProducerRecord[]): Promise<void> {
    await new Producer(this.cluster).send(topic, records)
  }

  async transactional(transactionalId: string): Promise<TransactionalProducer> {
    const producer = new TransactionalProducer(this.cluster, { transactionalId })
    await producer.open()
    return producer
  }

  /** Writes plain batches between overlapping transactions, and moves some groups. */
  async generate(random: Random, topic: string, steps: number): Promise<void> {
    const { length } = await this.cluster.leaders(topic)
    const plain = CODECS.map((compression) => new Producer(this.cluster, { compression }))
    const writers = [await this.transactional('a'), await this.transactional('b')]
    const bytes = (lengthMax: number) => Buffer.alloc(random.below(lengthMax), random.below(256))
    const record = (): ProducerRecord => ({
      partition: random.below(length),
      key: Buffer.from(`key-${random.below(20)}`),
      value: random.below(10) === 0 ? null : bytes(300),
      headers: random.below(3) > 0 ? [] : [{ key: 'h', value: random.below(2) ? bytes(9) : null }],
      timestampMs: Math.floor(this.cluster.clock.nowMs()) - random.below(1_000_000),
    })
    const end = (writer: TransactionalProducer) =>
      random.below(3) === 0 ? writer.abort() : writer.commit()
    for (let step = 0; step < steps; step++) {
      const records = Array.from({ length: 1 + random.below(12) }, record)
      const writer = writers[random.below(4)]
      if (writer === undefined) await plain[random.below(plain.length)]!.send(topic, records)
      else {
        if (writer.state !== 'open') writer.begin()
        await writer.send(topic, records)
        if (random.below(2) === 0) await end(writer)
      }
    }
    for (const writer of writers) if (writer.state === 'open') await end(writer)
    for (const group of ['billing', 'audit']) {
      const offsets = (await this.ranges(topic)).map(({ latest }) => random.below(latest + 1))
      await this.commit(group, topic, offsets, `by ${group}`)
    }
  }

  commit(name: string, topic: string, offsets: number[], metadata = '', isShare = false) {
    const steps = offsets.map((next, partition) => {
      return { topic, partition, next, metadata, current: null, start: 0, end: next }
    })
    return applyWholeReset(this.requests, { name, isShare }, steps)
  }

  ranges(topic: string) {
    return lookUpRanges(this.requests, topic)
  }

  async deleteBefore(name: string, partitionIndex: number, offset: number): Promise<void> {
    const nodeId = (await this.cluster.leaders(name))[partitionIndex]!
    const body = { topics: [{ name, partitions: [{ partitionIndex, offset }] }], timeoutMs: 15_000 }
    const { topics } = await this.requests.send({ to: { nodeId }, api: deleteRecords, body })
    succeeded(topics[0]?.partitions[0], name)
  }

  /** Returns all ACLs, or those that apply to a topic. */
  async acls(topic: string | null = null): Promise<Acl[]> {
    const filter = {
      resourceType: topic === null ? ANY : RESOURCES.topic,
      resourceName: topic,
      patternType: topic === null ? ANY : MATCH,
      principal: null,
      host: null,
      operation: ANY,
      permissionType: ANY,
    }
    return (await findAcls(this.requests, [filter])).sort((a, b) =>
      aclKey(a) < aclKey(b) ? -1 : 1,
    )
  }

  async setting(topic: string, name: string) {
    return (await readConfigs(this.requests, { topic })).get(name)?.value
  }

  /** Returns a line for each record. */
  async records(topic: string, isolation: 'committed' | 'uncommitted' = 'committed') {
    const lines: string[] = []
    for (const { partition, earliest: offset, latest } of await this.ranges(topic)) {
      const fetcher = new Fetcher(this.cluster, { startAt: 'earliest', isolation })
      await fetcher.assign([{ topic, partition, offset }])
      while (fetcher.positions()[0]!.offset < latest) {
        for (const { offset, timestampMs, key, value, headers } of await fetcher.poll()) {
          const hash = value && createHash('md5').update(value).digest('hex')
          lines.push(
            `${partition}@${offset} ${timestampMs} ${key} ${hash} ${JSON.stringify(headers)}`,
          )
        }
      }
    }
    return lines
  }

  async positions(topic: string): Promise<string[]> {
    const groups = await readPositions(this.requests, new Set([topic]))
    const lines = groups.flatMap(({ groupId, isShare, topics }) =>
      topics[0]!.partitions.map((one) => `${groupId} ${isShare} ${JSON.stringify(one)}`),
    )
    return lines.sort()
  }
}

/** Compares every offset, record and position. Aborted records are not moved back. */
export async function assertSame(a: Party, b: Party, topics: readonly string[], isBack = false) {
  for (const topic of topics) {
    const views = (party: Party) =>
      Promise.all([
        party.ranges(topic),
        party.records(topic),
        isBack ? [] : party.records(topic, 'uncommitted'),
        party.positions(topic),
      ])
    assert.deepEqual(await views(a), await views(b), topic)
  }
}

/** Returns an allow ACL. A name such as `a-*` is a prefix. */
export function aclOf(user: string, operation: Operation, resource: Resource, name = '*'): Acl {
  const prefix = /^(.+)\*$/.exec(name)?.[1]
  return {
    resourceType: RESOURCES[resource],
    resourceName: resource === 'cluster' ? CLUSTER_NAME : (prefix ?? name),
    patternType: prefix === undefined ? PATTERNS.literal : PATTERNS.prefixed,
    principal: `User:${user}`,
    host: '*',
    operation: OPERATIONS[operation],
    permissionType: PERMISSIONS.allow,
  }
}

export const textRecords = (count: number, fields: Partial<ProducerRecord> = {}) =>
  Array.from({ length: count }, (_, at) => ({
    value: Buffer.from(`${at}`),
    partition: 0,
    ...fields,
  }))
