/**
 * Incidents of applications. The nodes need up to ten minutes of samples for these findings, so the
 * drills run concurrently, each with a topic and a group of its own.
 */

import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { appendFileSync } from 'node:fs'
import { Kafka, logLevel } from 'kafkajs'
import { type Client, string } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { consumerCommands } from './consumers.ts'
import type { Monitoring } from './monitoring.ts'
import { BOOTSTRAP, DISK_SIZE, type Site } from './site.ts'
import { BUSY_MACHINE, type Drill, type Stage, startNodes, textTopic } from './stage.ts'

interface Scene {
  readonly site: Site
  readonly monitoring: Monitoring
  readonly client: Client
}

interface Application extends Scene {
  /** The name of the group and of its topic. */
  readonly group: string
  send(...values: string[]): Promise<unknown>
  start(mode: 'read' | 'slow'): Promise<void>
  stop(): Promise<void>
  /** Waits until the group's series of `odradek_group_METRIC` meets the condition. */
  has(metric: string, condition: string): Promise<void>
}

const INCIDENTS = { stuck, uncommitted, deleted, blocked, storm }

export const APPLICATIONS: Stage = {
  isConcurrent: true,
  quiet: ['FetchSlow', 'LeaderWithoutClients'],
  async prepare(site, monitoring) {
    const scene = { site, monitoring, client: await startNodes(site, BUSY_MACHINE) }
    monitoring.timeoutMs = 840_000
    const ofConsumers = Object.entries(await consumerCommands()).flatMap(([library, command]) => {
      const { stdin } = site.spawn(library, [...command, BOOTSTRAP])
      return Object.entries(INCIDENTS).map(([incident, run]): Drill => {
        const name = `${incident}-${library}`
        return { name, run: async () => run(await applicationOf(scene, name, stdin!)) }
      })
    })
    return [
      ...ofConsumers,
      { name: 'all jobs fail', run: () => failingJobs(scene) },
      { name: 'dead letters are blocked', run: () => blockedDeadLetters(scene) },
      { name: 'a queue is stuck', run: () => stuckQueue(scene) },
      { name: 'jobs outlast their retention', run: () => heldJobs(scene) },
      { name: 'a hot partition', run: () => hotPartition(scene) },
      { name: 'a disk fills slowly', critical: ['DiskFullIn4h'], run: () => fillingDisk(scene) },
    ]
  },
}

async function applicationOf(
  scene: Scene,
  group: string,
  driver: NodeJS.WritableStream,
): Promise<Application> {
  const { client, monitoring } = scene
  await client.admin.createTopics([{ name: group, partitions: 1 }])
  await client.admin.alterConfigs({ group }, { 'lag.max.wait.ms': 120_000 })
  const has = (metric: string, condition: string) =>
    monitoring.holds(`odradek_group_${metric}{group="${group}"} ${condition}`)
  return {
    ...scene,
    group,
    has,
    send: (...values) =>
      client.send(
        textTopic(group),
        values.map((value) => ({ value })),
      ),
    start(mode) {
      driver.write(`${mode} ${group}\n`)
      return has('members', '> 0')
    },
    stop() {
      driver.write(`stop ${group}\n`)
      return monitoring.holds(
        `absent(max_over_time(odradek_group_members{group="${group}"}[20s]) > 0)`,
      )
    },
  }
}

const placeOf = (group: string) => ({ NAME: group, TOPIC: group, PARTITION: '0' })

async function stuck({
  site,
  monitoring,
  group,
  send,
  start,
  stop,
  has,
}: Application): Promise<void> {
  await send('first', 'poison', 'last')
  await start('read')
  await monitoring.notifies('StuckConsumer', { group })
  await stop()
  await site.follow('StuckConsumer', placeOf(group))
  await start('read')
  await has('committed_offset', '== 3')
  await monitoring.clears('StuckConsumer', { group })
}

/** Only the Java client commits its position before it has processed a record. */
async function uncommitted({
  monitoring,
  group,
  send,
  start,
  stop,
  has,
}: Application): Promise<void> {
  await start('read')
  const commits = group.endsWith('java')
  const metric = commits ? 'lag_records' : 'uncommitted_records'
  await has(metric, '== 0')
  await send('poison', 'last')
  await has(metric, '== 2')
  const { labels } = await monitoring.notifies('StuckConsumer', { group })
  assert.equal(labels['condition'], commits ? undefined : 'uncommitted')
  // A group that keeps its offsets elsewhere looks the same, and must not raise alerts on lag.
  const ages = await monitoring.query(`odradek_group_lag_seconds{group="${group}"}`)
  assert.equal(ages.length, commits ? 1 : 0)
  await stop()
  await monitoring.clears('StuckConsumer', { group })
}

async function deleted({
  site,
  monitoring,
  group,
  send,
  start,
  stop,
  has,
}: Application): Promise<void> {
  await send(...Array(10).fill('read'))
  await start('read')
  await has('committed_offset', '== 10')
  await stop()
  await send(...Array(990).fill('unread'))
  assert.match(
    await site.odradek(`topic alter ${group} --config retention.ms=7 --yes`),
    /1,?000 records would be deleted/,
  )
  await monitoring.notifies('UnreadRecordsDeleted', { group })
  const found = await site.odradek('doctor --http 10.0.0.1:9644', { codes: [0, 7] })
  assert.match(found, RegExp(`${group} read them.* 990 records`))
  await site.follow('UnreadRecordsDeleted', placeOf(group))
  await start('read')
  await send('later')
  await has('committed_offset', '== 1001')
  await monitoring.fires('UnreadRecordsDeleted', { group })
  await monitoring.clears('UnreadRecordsDeleted', { group })
}

async function blocked({ site, monitoring, group, send, start, has }: Application): Promise<void> {
  await send('first')
  await start('read')
  const kafka = new Kafka({ brokers: BOOTSTRAP.split(','), logLevel: logLevel.NOTHING })
  const producer = kafka.producer({ transactionalId: group, transactionTimeout: 900_000 })
  await producer.connect()
  await (await producer.transaction()).send({ topic: group, messages: [{ value: 'abandoned' }] })
  await producer.disconnect()
  await send('waiting')
  await monitoring.notifies('TransactionOpenForLong', { topic: group, job: 'odradek' })
  await has('lag_records', '== 2')
  await has('lag_seconds', '> 60')
  await site.odradek('cluster health')
  assert.match(
    await site.follow('TransactionOpenForLong', { ID: group }),
    RegExp(`${group} .*Ongoing`),
  )
  await has('committed_offset', '>= 3')
  assert.doesNotMatch(await site.odradek('transaction list --open 1'), RegExp(group))
  await monitoring.clears('TransactionOpenForLong', { topic: group })
  assert.deepEqual(await monitoring.fired(`group="${group}"`), [])
}

/**
 * librdkafka gives no reason when it leaves after a poll timeout, as if it were redeployed. KafkaJS
 * stays in its group, and commits nothing until the end of its batch.
 */
async function storm({ monitoring, group, send, start, stop, has }: Application): Promise<void> {
  const alert = group.endsWith('java') ? 'RebalanceStorm' : 'StuckConsumer'
  await send('first')
  await start('read')
  await has('committed_offset', '== 1')
  await stop()
  await send(...Array(50).fill('slow'))
  await start('slow')
  await monitoring.notifies(alert, { group })
  await stop()
  await start('read')
  await monitoring.clears(alert, { group })
}

async function failingJobs({ site, monitoring }: Scene): Promise<void> {
  const mails = queue('mails', string, { brokers: BOOTSTRAP, log() {} })
  let [isFixed, done] = [false, 0]
  await mails.work({ attempts: 1, concurrency: 10 }, () => {
    if (!isFixed) throw new Error('no mail server')
    done++
  })
  await Promise.all(Array.from({ length: 100 }, () => mails.add('mail')))
  await monitoring.notifies('JobsFailing', { topic: 'mails.dlq' })
  // The drill of blocked dead letters adds one.
  await monitoring.holds('sum(odradek_share_dead_letters_total) >= 100 <= 101')
  await monitoring.holds('sum(odradek_share_acknowledgements_total{type="reject"}) >= 100 <= 101')
  isFixed = true
  assert.match(await site.follow('JobsFailing', { QUEUE: 'mails' }), /no mail server/)
  await monitoring.clears('JobsFailing', { topic: 'mails.dlq' })
  assert.equal(done, 100)
}

/** Neither the worker nor the broker can write a dead letter. */
async function blockedDeadLetters({ site, monitoring }: Scene): Promise<void> {
  const scans = queue('scans', string, { brokers: BOOTSTRAP, log() {} })
  await scans.work({ attempts: 1 }, () => {
    throw new Error('no scanner')
  })
  await site.odradek('topic alter scans.dlq --config max.message.bytes=100')
  await scans.add('scan')
  await monitoring.notifies('DeadLettersBlocked', { topic: 'scans' })
  await site.follow('DeadLettersBlocked', { TOPIC: 'scans.dlq' })
  await monitoring.clears('DeadLettersBlocked')
  await monitoring.fires('JobsFailing', { topic: 'scans.dlq' })
}

async function stuckQueue({ monitoring }: Scene): Promise<void> {
  const reports = queue('reports', string, { brokers: BOOTSTRAP, log() {} })
  const hung = await reports.work({}, (_job, { signal }) =>
    once(signal, 'abort').then(() => signal.throwIfAborted()),
  )
  await Promise.all(Array.from({ length: 10 }, () => reports.add('report')))
  await monitoring.notifies('StuckConsumer', { topic: 'reports' })
  await hung.close()
  await reports.work({}, () => {})
  await monitoring.holds('odradek_group_lag_records{topic="reports"} == 0')
  await monitoring.clears('StuckConsumer', { topic: 'reports' })
}

async function heldJobs({ site, monitoring }: Scene): Promise<void> {
  const limits = 'retention.ms=1000 segment.ms=1000 queue.retention.hold.bytes=100000'
  await site.odradek(`topic create videos --partitions 1 --config ${limits}`)
  const videos = queue('videos', string, { brokers: BOOTSTRAP, log() {} })
  await (await videos.work({}, () => {})).close()
  await videos.add(randomBytes(60_000).toString('base64'))
  await monitoring.notifies('QueueRetentionHoldFilling', { topic: 'videos' })
  assert.match(await site.follow('QueueRetentionHoldFilling'), /videos/)
  await videos.add(randomBytes(60_000).toString('base64'))
  await monitoring.notifies('QueueFull', { topic: 'videos' })
  await assert.rejects(videos.add('rejected'), /queue\.retention\.hold\.bytes/)
  await site.follow('QueueFull')
  await videos.work({}, () => {})
  await monitoring.clears('QueueFull')
  await monitoring.clears('QueueRetentionHoldFilling')
}

/** Repeats `step` every second until `work` has ended. */
async function repeating(step: () => unknown, work: Promise<unknown>): Promise<void> {
  const ended = work.then(() => true)
  while (!(await Promise.race([ended, sleep(1000)]))) await step()
}

async function hotPartition({ client, monitoring }: Scene): Promise<void> {
  await client.admin.createTopics([{ name: 'skewed', partitions: 3 }])
  const send = () =>
    client.send(textTopic('skewed'), {
      value: randomBytes(200_000).toString('base64'),
      partition: 1,
    })
  await repeating(send, monitoring.notifies('HotPartition', { resource: 'skewed-1' }))
  await monitoring.clears('HotPartition')
}

async function fillingDisk({ site, monitoring }: Scene): Promise<void> {
  site.resizeDisk(3, '800m')
  const grow = () => appendFileSync(`${site.diskOf(3)}/ballast`, Buffer.alloc(150_000))
  await repeating(
    grow,
    monitoring.notifies('DiskFullIn4h', {
      instance: '10.0.0.3:9644',
      dir: `${site.diskOf(3)}/data`,
    }),
  )
  assert.deepEqual(await monitoring.fired('alertname="DiskLow"'), [])
  await site.follow('DiskFullIn4h', { HOST: '10.0.0.3', PORT: '9644' })
  site.resizeDisk(3, DISK_SIZE)
  await monitoring.clears('DiskFullIn4h')
}
