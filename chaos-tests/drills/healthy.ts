/** Unusual but healthy workloads run together through a rolling restart, and no alert may fire. */
import assert from 'node:assert/strict'
import { Kafka, logLevel, Partitioners } from 'kafkajs'
import { PROGRAM } from '../../base/testing/program.ts'
import { type Client, string } from '../../libraries/client/client.ts'
import { queue } from '../../libraries/queue/queue.ts'
import { sleep } from '../../tools/rig/processes.ts'
import { consumerCommands } from './consumers.ts'
import { VERIFY_ADDRESS } from './monitoring.ts'
import { BOOTSTRAP, IDS, type Site } from './site.ts'
import { BUSY_MACHINE, type Stage, startNodes, startTraffic, textTopic } from './stage.ts'

const DAY_MS = 86_400_000
/** Longer than records may wait by default. It passes both before and after the restart. */
const PHASE_MS = 420_000

const NODE = {
  settings: [
    ...BUSY_MACHINE.settings,
    'expected.rejections=backfill:producer_byte_rate,poller:MISSING_TOPIC',
  ],
}

const kafkaOf = (clientId: string) =>
  new Kafka({
    clientId,
    brokers: BOOTSTRAP.split(','),
    logLevel: logLevel.NOTHING,
    connectionTimeout: 10_000,
  })

export const HEALTHY: Stage = {
  async prepare(site, monitoring) {
    const client = await startNodes(site, NODE)
    monitoring.shortensDelays = false
    const run = async () => {
      await startTraffic(client)
      await Promise.all([startStreams(site, client), startBacklog(client), startQueues(site)])
      await startSideJobs(site, client)
      const words = `cluster verify --watch --metrics ${VERIFY_ADDRESS} -b ${BOOTSTRAP}`.split(' ')
      site.spawn('verify', [process.execPath, PROGRAM, ...words])
      await monitoring.scrapeVerify()
      await sleep(PHASE_MS)
      for (const id of IDS) await site.restart(id, NODE)
      await sleep(PHASE_MS)
      // A workload that has never started would raise no alert either.
      await monitoring.holds('sum(odradek_group_committed_offset{group="backlog"}) == 6000')
      await monitoring.holds(
        'count(odradek_group_committed_offset{group=~"events|checkpoints|results"} > 200) == 3',
      )
      await monitoring.holds(
        'count(odradek_group_lag_records{group=~"nightly|retired|paused|late|long"} > 0) == 5',
      )
      await monitoring.holds('count(odradek_group_members{group=~"moved|broadcast"} > 0) == 2')
      // An alert with a long delay has had no time to fire, so its finding must not appear at all.
      const ofApplications = ['group!=""', 'kind=~"requests-rejected|transaction-open-for-long"']
      for (const selector of ofApplications) {
        assert.deepEqual(
          await monitoring.query(`max_over_time(odradek_finding_seconds{${selector}}[1h])`),
          [],
        )
      }
      assert.deepEqual(await monitoring.fired(), [])
    }
    return [{ name: 'healthy workloads through a rolling restart', run }]
  },
}

/** Records with yesterday's timestamps, for a service, a streaming job and two batch jobs. */
async function startStreams(site: Site, client: Client): Promise<void> {
  await client.admin.createTopics(['events', 'results'].map((name) => ({ name, partitions: 1 })))
  const { java, librdkafka } = await consumerCommands()
  site.spawn('librdkafka', [...librdkafka, BOOTSTRAP]).stdin!.write('read events\nread results\n')
  site.spawn('java', [...java.map((word) => word.replace('Consumers.', 'Checkpoints.')), BOOTSTRAP])
  setInterval(
    () =>
      void client.send(textTopic('events'), { value: 'event', timestampMs: Date.now() - DAY_MS }),
    1000,
  )
  for (const [group, wait] of Object.entries({ nightly: '26h', retired: '-1' })) {
    await site.odradek(`group alter ${group} --config lag.max.wait.ms=${wait}`)
    await site.odradek(`group reset ${group} --topic events --to beginning --yes`)
  }
}

/** KafkaJS handles one partition after another. */
async function startBacklog(client: Client): Promise<void> {
  await client.admin.createTopics([{ name: 'backlog', partitions: 6 }])
  const consumer = kafkaOf('backlog').consumer({ groupId: 'backlog' })
  await consumer.subscribe({ topic: 'backlog', fromBeginning: true })
  await consumer.run({ eachMessage: () => sleep(40) })
  await sleep(15_000)
  await client.send(
    textTopic('backlog'),
    Array.from({ length: 6000 }, (_, at) => ({ value: 'order', partition: at % 6 })),
  )
}

/** A dropped topic, a group without commits, an intended quota and a poll for an optional topic. */
async function startSideJobs(site: Site, client: Client): Promise<void> {
  await client.admin.createTopics([{ name: 'backfill', partitions: 1 }])
  await site.odradek('group reset moved --topic events --to beginning --yes')
  await site.odradek('group alter broadcast --config lag.max.wait.ms=-1')
  await site.odradek('quota set producer_byte_rate=1000 --client-id backfill')
  for (const groupId of ['moved', 'broadcast']) {
    const consumer = kafkaOf(groupId).consumer({ groupId })
    await consumer.subscribe({ topic: 'backfill' })
    await consumer.run({ autoCommit: groupId === 'moved', eachMessage: async () => {} })
  }
  const producer = kafkaOf('backfill').producer({
    createPartitioner: Partitioners.DefaultPartitioner,
  })
  await producer.connect()
  const repeat = async (pauseMs: number, work: () => Promise<unknown>): Promise<never> => {
    for (;;) await Promise.allSettled([work(), sleep(pauseMs)])
  }
  void repeat(1000, () =>
    producer.send({ topic: 'backfill', messages: [{ value: Buffer.alloc(4000) }] }),
  )
  const admin = kafkaOf('poller').admin({ retry: { retries: 0 } })
  void repeat(10_000, () =>
    admin.connect().then(() => admin.fetchTopicMetadata({ topics: ['optional'] })),
  )
}

async function startQueues(site: Site): Promise<void> {
  await site.odradek('group alter late --config share.delivery.delay.ms=1h')
  for (const name of ['paused', 'delayed', 'late', 'long']) {
    const jobs = queue(name, string, { brokers: BOOTSTRAP, log() {} })
    await jobs.work({ concurrency: 5 }, () => sleep(name === 'long' ? DAY_MS : 0))
    if (name === 'paused') await jobs.pause()
    for (let job = 0; job < 4; job++)
      await jobs.add('job', name === 'delayed' ? { delay: '1h' } : {})
  }
}
