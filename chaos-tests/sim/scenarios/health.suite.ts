/**
 * Tests `odradek cluster health` on four simulated nodes with a replication factor of three. For
 * each kind of finding, the tests check that a fault causes the finding, and that a similar but
 * harmless situation does not.
 */

import assert from 'node:assert/strict'
import type { Labels } from '../../../base/metrics.ts'
import { finish } from '../../../base/slices.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { partitionOf } from '../../../base/wire/coordinator-partition.ts'
import { describeCluster } from '../../../base/wire/messages/60-describe-cluster.ts'
import { type ClusterHealth, healthOf, summaryOf } from '../../../cli/commands/cluster/cluster.ts'
import { noOpRecord } from '../../../kafka/metadata/image/records.ts'
import { Producer } from '../../../libraries/client/producer.ts'
import { TransactionalProducer } from '../../../libraries/client/transactional-producer.ts'
import type { Affected } from '../../../node/health/findings/finding.ts'
import {
  type FindingKind,
  LISTED_PER_KIND_MAX,
  Symptoms,
} from '../../../node/health/findings/finding.ts'
import { replicaSymptoms } from '../../../node/health/rules/replicas.ts'
import { HEALTH_FAMILIES } from '../../../node/metrics/health.ts'
import { Source } from '../../../node/metrics/source.ts'
import { CLUSTER_OWNERS } from '../../../proto/methods.ts'
import { AppendOutcome } from '../../../storage/log/write/append-outcome.ts'
import { Operated } from './operated-cluster.ts'

/** Node 1, which the client asks first, holds no replica of `orders`. */
const REPLICAS = [4, 2, 3]
const SECOND_US = 1_000_000
const RECORD = { value: Buffer.from('v'), partition: 0 }

type Scenario = (all: Operated) => Promise<void>

const NO_DEMOTION = { 'broker.slow.threshold.ms': '0' }

function scenario(name: string, play: Scenario, settings: Record<string, string> = {}): void {
  it(name, async () => {
    const begin: Scenario = async (all) => {
      await all.make('orders', REPLICAS, 2)
      await all.write('orders', 5)
      await play(all)
    }
    await Operated.play(name, begin, { nodes: 4, settingsOf: () => settings })
  })
}

const health = (all: Operated) => all.withClient(healthOf)
const wait = (all: Operated, durationMs: number) => all.cluster.sim.runFor(durationMs)

async function until(all: Operated, accept: (found: ClusterHealth) => boolean) {
  const deadlineMs = all.cluster.nowMs + 30_000
  for (;;) {
    const found = await health(all)
    if (accept(found)) return found
    assert.ok(all.cluster.nowMs < deadlineMs, JSON.stringify(found, null, 2))
    await wait(all, 1000)
  }
}

/**
 * Waits for the finding, and checks that the cluster is then reported as unhealthy and that the
 * finding appears in the metrics.
 */
async function expectFinding(all: Operated, kind: FindingKind, resource: string, node: number) {
  const pick = ({ findings }: ClusterHealth) =>
    findings.find((one) => one.kind === kind && one.resource === resource && one.node === node)
  const found = await until(all, (one) => pick(one) !== undefined)
  assert.equal(found.isHealthy, false)
  const finding = pick(found)!
  const { running, host } = all.node(node)
  const series: Labels[] = []
  for (const family of HEALTH_FAMILIES) {
    family.collect(new Source(running!, host.world), (labels, value) => {
      if (labels['resource'] === resource || (labels['resource'] === undefined && value !== 0)) {
        if (labels['kind'] === kind) series.push(labels)
      }
    })
  }
  const { offsets } = finding
  const topic = /^(?!node-)(.+)-\d+$/.exec(resource)?.[1]
  const labels = { kind, resource, ...(topic && { topic }), ...(offsets && { offsets }) }
  assert.deepEqual(series, [{ kind }, labels])
  return finding
}

const expectRecovery = (all: Operated) => until(all, ({ isHealthy }) => isHealthy)

async function expectQuiet(all: Operated, seconds: number, each?: () => Promise<unknown>) {
  const endMs = all.cluster.nowMs + seconds * 1000
  while (all.cluster.nowMs < endMs) {
    await each?.()
    const found = await health(all)
    assert.equal(summaryOf(found), 'healthy', JSON.stringify(found.findings))
    await wait(all, 1000)
  }
}

function slowSyncs(all: Operated, id: number, delayUs: number): void {
  all.node(id).host.disk.latencyUs = (operation) => (operation === 'sync' ? delayUs : 100)
}

/** The partition of `__consumer_offsets` for a group, and its replicas. */
function offsetsOf(all: Operated, group: string) {
  const { partitions } = all.image!.topics.get('__consumer_offsets')!
  return partitions[partitionOf(group, partitions.length)]!
}

/** Stops a node and destroys the durable records of one of its logs. */
async function corrupt(all: Operated, id: number, name: string): Promise<void> {
  await wait(all, 6000)
  await all.ask(all.node(id).running!.stop())
  all.kill(id)
  all.node(id).host.disk.shorten(`/data/${name}/${'0'.repeat(20)}.log`, 0)
}

async function openTransaction(all: Operated, transactionTimeoutMs: number) {
  const options = { transactionalId: 'billing', transactionTimeoutMs }
  const producer = new TransactionalProducer(all.connect(), options)
  await all.ask(producer.open())
  producer.begin()
  await all.ask(producer.send('orders', [RECORD]))
  return producer
}

describe('chaos-tests/sim: health findings', () => {
  describe('metadata-log-stalled', () => {
    scenario('reports entries that the quorum does not commit', async (all) => {
      const { id, running } = all.cluster.controller()!
      // Heartbeats still arrive, so the controller keeps its quorum.
      for (const other of all.cluster.running) {
        const { quorum } = other.running!
        const receive = quorum.receive.bind(quorum)
        quorum.receive = (from, message, clusterId) => {
          const hasEntries = 'entries' in message && message.entries.length > 0
          if (!hasEntries) receive(from, message, clusterId)
        }
      }
      running!.quorum.propose([noOpRecord({})]).catch(() => {})
      await expectFinding(all, 'metadata-log-stalled', `node-${id}`, id)
    })

    scenario('reports a broker whose metadata falls behind', async (all) => {
      const { quorum } = all.node(4).running!
      const receive = quorum.receive.bind(quorum)
      quorum.receive = (from, message, clusterId) => {
        if (!('entries' in message && message.entries.length > 0)) receive(from, message, clusterId)
      }
      await all.make('other', [1, 2, 3])
      await expectFinding(all, 'metadata-log-stalled', 'node-4', all.cluster.controller()!.id)
      quorum.receive = receive
      await expectRecovery(all)
    })

    scenario('stays quiet for a busy log and for an idle one', async (all) => {
      let count = 0
      await expectQuiet(all, 7, () => all.make(`topic-${count++}`, REPLICAS))
      await expectQuiet(all, 17)
    })
  })

  describe('partition-not-writable', () => {
    scenario(
      'reports a partition that rejects acks=all, but not one that lacks a replica',
      async (all) => {
        all.kill(2)
        await all.until('the ISR shrinks', () => all.partition('orders')?.isr.length === 2)
        await wait(all, 7000)
        assert.deepEqual((await health(all)).findings, [])
        await all.start(2)
        await all.make('strict', REPLICAS, 3)
        all.kill(2)
        await expectFinding(all, 'partition-not-writable', 'strict-0', 4)
        await all.start(2)
        await expectRecovery(all)
      },
    )

    scenario(
      'reports a high watermark that stalls while the ISR is full',
      async (all) => {
        slowSyncs(all, 4, 15 * SECOND_US)
        new Producer(all.connect()).send('orders', [RECORD]).catch(() => {})
        await expectFinding(all, 'partition-not-writable', 'orders-0', 4)
        assert.equal(all.partition('orders')?.isr.length, 3)
        slowSyncs(all, 4, 100)
        await expectRecovery(all)
      },
      NO_DEMOTION,
    )

    scenario(
      'stays quiet while a slow disk always has writes in flight',
      async (all) => {
        slowSyncs(all, 4, SECOND_US)
        const producer = new Producer(all.connect(), { acks: 1 })
        const replica = all.node(4).running!.partitions.find('orders', 0)!
        await expectQuiet(all, 12, async () => {
          await all.ask(producer.send('orders', [RECORD]))
          assert.ok(replica.highWatermark < replica.logEndOffset)
        })
      },
      NO_DEMOTION,
    )
  })

  scenario('reports a cut between idle replicas after replica.lag.time.max.ms', async (all) => {
    const controller = all.cluster.controller()!.id
    const [leader, follower] = REPLICAS.filter((id) => id !== controller)
    await all.make('idle', [leader!, follower!], 1)
    await all.write('idle', 1)
    all.cluster.sim.links.cut(`n${leader}`, `n${follower}`)
    await wait(all, 10_000)
    await until(all, ({ isHealthy }) => !isHealthy)
  })

  describe('coordinator-unavailable', () => {
    scenario('reports a coordinator that does not finish loading', async (all) => {
      await all.commit('billing', 'orders', 3)
      const { index, leader, replicas } = offsetsOf(all, 'billing')
      const name = `__consumer_offsets-${index}`
      await all.until('the commit is replicated', () => offsetsOf(all, 'billing').isr.length === 3)
      const others = replicas.filter((id) => id !== leader)
      for (const id of others) {
        const { log } = all.node(id).running!.partitions.find('__consumer_offsets', index)!
        log.reader.copyAsync = () => new Promise(() => {})
      }
      all.kill(leader)
      await all.until('it fails over', () =>
        others.includes(all.image ? offsetsOf(all, 'billing').leader : -1),
      )
      await expectFinding(all, 'coordinator-unavailable', name, offsetsOf(all, 'billing').leader)
    })

    scenario(
      'stays quiet for a segment size that is below the minimum of topics',
      async (all) => {
        await all.commit('billing', 'orders', 3)
        await expectQuiet(all, 2)
      },
      { 'offsets.topic.segment.bytes': '30000' },
    )

    scenario(
      'reports an internal topic that the controller will not create',
      async (all) => {
        void all.node(1).running!.coordinators.offsetsTopic.create()
        await expectFinding(all, 'coordinator-unavailable', '__consumer_offsets', 1)
        assert.match(JSON.stringify(all.node(1).host.logLines), /coordinator.topic_rejected/)
      },
      { 'offsets.topic.num.partitions': '2000000' },
    )

    scenario('stays quiet during an ordinary failover', async (all) => {
      await all.commit('billing', 'orders', 3)
      all.kill(offsetsOf(all, 'billing').leader)
      for (let second = 0; second < 10; second++) {
        assert.deepEqual((await health(all)).findings, [])
        await wait(all, 1000)
      }
    })
  })

  describe('corrupt-records', () => {
    scenario('names the offsets that are lost', async (all) => {
      await all.make('single', [4])
      await all.write('single', 5)
      await corrupt(all, 4, 'single-0')
      await all.start(4)
      const finding = await expectFinding(all, 'corrupt-records', 'single-0', 4)
      assert.equal(finding.offsets, '0-4')
      assert.ok(finding.action.includes('odradek partition skip-corrupt single:0 --offsets 0-4'))
    })

    scenario('is reported while a skipped range awaits verification', async (all) => {
      await all.make('single', [4])
      await all.write('single', 5)
      const { partitions, store } = all.node(4).running!
      partitions.find('single', 0)!.remedies.allowSkipping([{ fromOffset: 2, toOffset: 3 }])
      const coordinators = { phase: () => undefined }
      const symptoms = () => finish(replicaSymptoms({ nodeId: 4, partitions, coordinators, store }))
      assert.deepEqual(
        symptoms().map(({ kind, resource }) => [kind, resource]),
        [['corrupt-records', partitions.find('single', 0)]],
      )
      await wait(all, 1000)
      assert.deepEqual(symptoms(), [])
    })

    scenario('is quiet once another replica has repaired the range', async (all) => {
      await corrupt(all, 4, 'orders-0')
      await all.start(4)
      await expectRecovery(all)
      await expectQuiet(all, 6)
    })
  })

  describe('last-stable-offset-stuck', () => {
    /**
     * Creates a hanging transaction by appending a transactional batch that no coordinator knows
     * about, as happens when a coordinator loses its state.
     */
    function leaveHanging(all: Operated): void {
      const records = [{ timestampMs: 0, key: null, value: RECORD.value }]
      const producer = { producerId: 999_999, producerEpoch: 0, baseSequence: 0 }
      const batch = encodeBatch(records, { ...producer, isTransactional: true })
      const outcome = new AppendOutcome()
      all.node(4).running!.partitions.find('orders', 0)!.writes.appendAsCoordinator(batch, outcome)
      assert.equal(outcome.error, 0)
    }

    scenario('reports a hanging transaction within seconds', async (all) => {
      await all.ask((await openTransaction(all, 60_000)).commit())
      leaveHanging(all)
      const found = await expectFinding(all, 'last-stable-offset-stuck', 'orders-0', 4)
      assert.match(found.evidence, /producer 999999/)
      assert.match(found.action, /transaction abort/)
    })

    scenario('reports a transaction whose markers are not written', async (all) => {
      const producer = await openTransaction(all, 60_000)
      for (const { running } of all.cluster.running) {
        running!.coordinators.transactionCalls.write = () => {}
      }
      await all.ask(producer.commit())
      const { evidence } = await expectFinding(all, 'last-stable-offset-stuck', 'orders-0', 4)
      assert.match(evidence, /billing/)
    })

    scenario(
      'falls back to transaction.max.timeout.ms while the coordinators do not respond',
      async (all) => {
        await all.ask((await openTransaction(all, 10_000)).commit())
        for (const { running } of all.cluster.running) {
          const { server } = running!.member.mesh
          const onCall = server.onCall.bind(server)
          server.onCall = (method, ...rest) =>
            method === CLUSTER_OWNERS ? new Promise(() => {}) : onCall(method, ...rest)
        }
        leaveHanging(all)
        await expectQuiet(all, 19)
        const { action } = await expectFinding(all, 'last-stable-offset-stuck', 'orders-0', 4)
        assert.doesNotMatch(action, /abort/i, 'a silent coordinator may still commit it')
      },
      { 'transaction.max.timeout.ms': '20000' },
    )

    scenario('stays quiet for a long transaction, also when it times out', async (all) => {
      await openTransaction(all, 20_000)
      const replica = all.node(4).running!.partitions.find('orders', 0)!
      await expectQuiet(all, 15)
      assert.ok(replica.lastStableOffset < replica.highWatermark)
      await expectQuiet(all, 15)
      assert.equal(replica.lastStableOffset, replica.highWatermark)
    })
  })

  describe('shortages and offline replicas', () => {
    scenario(
      'reports a full disk before any write fails, but not a nearly full one',
      async (all) => {
        const { disk } = all.node(4).host
        await wait(all, 2000)
        disk.quotaBytes = disk.usedBytes() + 4_000_000
        await expectQuiet(all, 3, () => all.write('orders', 1))
        disk.quotaBytes = disk.usedBytes()
        await expectFinding(all, 'disk-full', '/data', 4)
        all.cluster.restoreDisk(all.node(4))
        await expectRecovery(all)
      },
    )

    scenario('reports rejected writes on a disk that claims to have space', async (all) => {
      const { disk } = all.node(4).host
      disk.fault = (operation, path) =>
        operation === 'write' && path.includes('orders') ? 'ENOSPC' : undefined
      await all.write('orders', 1)
      await expectFinding(all, 'disk-full', '/data', 4)
    })

    scenario('reports a lack of descriptors, but no other error of its probe', async (all) => {
      const { disk } = all.node(4).host
      disk.fault = (_, path) => (path.endsWith('meta.properties') ? 'EACCES' : undefined)
      await expectQuiet(all, 2)
      disk.fault = (operation) => (operation === 'open' ? 'EMFILE' : undefined)
      await expectFinding(all, 'file-descriptors-exhausted', 'node-4', 4)
      assert.ok((await health(all)).findings.every(({ kind }) => kind !== 'disk-full'))
      all.cluster.restoreDisk(all.node(4))
      await expectRecovery(all)
    })

    scenario('reports a node that rejects connections to keep its descriptors', async (all) => {
      const { counts } = all.node(4).running!.server
      counts.descriptorsMax = 100
      await expectQuiet(all, 2)
      counts.descriptorsMax = 0
      await wait(all, 1500)
      assert.equal((await health(all)).isHealthy, false)
      counts.descriptorsMax = 100
      await expectFinding(all, 'file-descriptors-exhausted', 'node-4', 4)
      await expectRecovery(all)
    })

    scenario('reports a replica whose storage failed', async (all) => {
      all.node(3).host.disk.fault = (operation, path) =>
        operation === 'write' && path.includes('orders') ? 'EIO' : undefined
      await all.write('orders', 1)
      const { evidence } = await expectFinding(all, 'replica-offline', 'orders-0', 3)
      assert.match(evidence, /EIO/)
    })

    scenario(
      'reports a log that cannot be opened, but not one that was reassigned',
      async (all) => {
        await all.moved('orders', [1, 2, 3])
        await expectQuiet(all, 7)
        all.kill(3)
        all.node(3).host.disk.fault = (_, path) =>
          /orders-0.*\.log$/.test(path) ? 'EACCES' : undefined
        await all.start(3)
        await expectFinding(all, 'replica-offline', 'orders-0', 3)
      },
    )
  })

  describe('nodes that cannot be checked', () => {
    scenario(
      'is unhealthy when clients cannot reach a node that the controller can',
      async (all) => {
        await all.ask(all.node(3).running!.server.close())
        const found = await health(all)
        assert.equal(all.image?.brokers.get(3)?.isFenced, false)
        assert.equal(found.isHealthy, false)
        assert.equal(found.nodes.find(({ node }) => node === 3)?.status, 'unreachable')
      },
    )

    scenario('tells a single replica by its code, whatever the wording', async (all) => {
      await all.make('single', [1])
      await until(all, ({ warnings }) => warnings.some(({ kind }) => kind === 'too-few-replicas'))
      const summaryWith = async (change: object) => {
        const found = await all.withClient((client) => {
          const request = client.request.bind(client)
          client.request = async (id, api, body, timeoutMs) => {
            const response = await request(id, api, body, timeoutMs)
            const { warnings = [] } = response as { warnings?: object[] }
            for (const warning of warnings) Object.assign(warning, change)
            return response
          }
          return healthOf(client)
        })
        return summaryOf(found)
      }
      assert.match(await summaryWith({ evidence: 'Reworded.' }), /can lose records/)
      assert.match(await summaryWith({ risk: 'availability' }), /some topics cannot survive/)
    })

    scenario('names a broker without the health API, and stays healthy', async (all) => {
      const found = await all.withClient((client) => {
        const request = client.request.bind(client)
        // Kafka skips the tagged field that it does not know.
        client.request = (id, api, body, timeoutMs) => {
          const isKafka = id === 2 && api.key === describeCluster.key
          return request(
            id,
            api,
            isKafka ? Object.assign({}, body, { includeHealth: false }) : body,
            timeoutMs,
          )
        }
        return healthOf(client)
      })
      const statuses = found.nodes.map(({ status }) => status)
      assert.deepEqual(statuses, ['checked', 'unsupported', 'checked', 'checked'])
      assert.equal(found.isHealthy, true)
      assert.match(summaryOf(found), /not checked.*: node 2$/)
    })
  })

  it('counts all findings, and lists a limited number of each kind', () => {
    const explain = () => ({ evidence: '', action: '' })
    const symptom = (kind: FindingKind, resource: Affected) => ({
      kind,
      resource,
      graceMs: 0,
      explain,
    })
    const many = Array.from({ length: 500 }, (_, index) =>
      symptom('replica-offline', { topic: 't', index }),
    )
    const symptoms = new Symptoms()
    symptoms.update([...many, symptom('disk-full', { path: 'data-1' })], 0)
    const { findings, counts } = symptoms.report(1, 0)
    assert.equal(counts['replica-offline'], 500)
    assert.equal(findings.length, LISTED_PER_KIND_MAX + 1)
    assert.equal(findings[0]?.kind, 'disk-full')
    // The directory's name looks like a partition's.
    assert.deepEqual(findings[0]?.subject, { node: 1 })
    assert.deepEqual(findings[1]?.subject, { node: 1, topic: 't', partition: 0 })
  })
})
