/** Tests of sending, transactions and administration that every broker must pass. */
import assert from 'node:assert/strict'
import { subscribe, unsubscribe } from 'node:diagnostics_channel'
import {
  bytes,
  type DiagnosticEvents,
  type KafkaError,
  SendError,
  string,
  topic,
} from '../../../libraries/client/client.ts'
import { eventually, fixture, range, sorted } from './fixture.ts'

export function sendTests(brokers: () => string): void {
  it('batches concurrent sends, keeps their order, and reports each position', async () => {
    await using f = await fixture(brokers())
    const batches: number[] = []
    const onBatch = (event: unknown) =>
      batches.push((event as DiagnosticEvents['odradek:produce']).records)
    subscribe('odradek:produce', onBatch)
    const sent = await Promise.all(
      range(0, 500).map((value) => f.client.send(f.numbers, { value })),
    )
    unsubscribe('odradek:produce', onBatch)
    assert.deepEqual(batches, [500])
    assert.deepEqual(
      sent.map(({ offset }) => offset),
      range(0, 500),
    )
    assert.deepEqual(
      (await f.readAll(f.numbers)).map(({ value }) => value),
      range(0, 500),
    )
  })

  it('round-trips keys, tombstones, headers and timestamps with every codec', async () => {
    for (const compression of ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const) {
      await using f = await fixture(brokers(), 2, { compression })
      const timestampMs = Date.now() - 1000
      const headers = { text: 'é', bytes: Buffer.of(0xff), none: null }
      await f.client.send(f.numbers, { key: 'a', value: null, headers, timestampMs, partition: 1 })
      const place = { topic: f.numbers.name, partition: 1, offset: 0, timestampMs }
      assert.deepEqual(await f.readAll(f.numbers), [
        { ...place, key: 'a', value: null, headers: { ...headers, text: Buffer.from('é') } },
      ])
    }
  })

  it('fails only the call whose record is rejected, as not written', async () => {
    await using f = await fixture(brokers())
    const raw = topic(f.another().name, { key: string, value: bytes })
    const configs = { 'max.message.bytes': 2000, 'cleanup.policy': 'compact' }
    await f.client.admin.createTopics([raw], { partitions: 1, configs })
    const results = await Promise.allSettled(
      range(0, 20).map((at) => {
        return f.client.send(raw, {
          key: at === 13 ? null : `${at}`,
          value: Buffer.alloc(at === 4 ? 3000 : 1),
        })
      }),
    )
    const failures = results.flatMap((result, at) => {
      if (result.status === 'fulfilled') return []
      assert.ok(result.reason instanceof SendError)
      return [[at, (result.reason.cause as KafkaError).codeName, result.reason.mayHaveBeenWritten]]
    })
    assert.deepEqual(failures, [
      [4, 'MESSAGE_TOO_LARGE', false],
      [13, 'INVALID_RECORD', false],
    ])
    const keys = (await f.readAll(raw)).map(({ key }) => Number(key))
    assert.deepEqual(
      keys,
      range(0, 20).filter((at) => at !== 4 && at !== 13),
    )
  })

  it('delays sends beyond maxBufferedBytes, and rejects none', async () => {
    await using f = await fixture(brokers(), 1, { maxBufferedBytes: 10_000 })
    const sends = range(0, 200).map((value) => f.client.send(f.numbers, { value }))
    await f.client.ready()
    assert.deepEqual(
      (await Promise.all(sends)).map(({ offset }) => offset),
      range(0, 200),
    )
  })

  it('paces a loop that awaits ready', async () => {
    await using f = await fixture(brokers(), 1, { maxBufferedBytes: 10_000 })
    const sends = []
    let pending = 0
    for (const value of range(0, 500)) {
      await f.client.ready()
      assert.ok(++pending < 200)
      sends.push(f.client.send(f.numbers, { value }).finally(() => pending--))
    }
    assert.deepEqual(
      (await Promise.all(sends)).map(({ offset }) => offset),
      range(0, 500),
    )
  })

  it('continues after its topic was deleted and created again', async () => {
    await using f = await fixture(brokers())
    await f.fill(0, 5)
    await f.client.admin.deleteTopics([f.numbers])
    await f.client.admin.createTopics([f.numbers], { partitions: 1 })
    assert.equal((await f.client.send(f.numbers, { value: 9 })).offset, 0)
  })

  it('reads between offsets and times, and ends with its signal', async () => {
    await using f = await fixture(brokers())
    const startMs = Date.now() - 60_000
    await f.client.send(
      f.numbers,
      range(0, 10).map((value) => ({ value, timestampMs: startMs + value })),
    )
    const values: unknown[] = []
    const options = { from: 3, until: new Date(startMs + 6) }
    for await (const { value } of f.client.read(f.numbers, options)) values.push(value)
    assert.deepEqual(values, [3, 4, 5])
    const controller = new AbortController()
    const reading = f.client.read(f.numbers, { from: 9, signal: controller.signal })
    assert.equal((await reading.next()).value?.value, 9)
    const waiting = reading.next()
    controller.abort()
    await assert.rejects(waiting, { name: 'AbortError' })
  })
}

export function transactionTests(brokers: () => string): void {
  it('commits on return, and aborts on an exception or any failed send', async () => {
    await using f = await fixture(brokers(), 2)
    const { transaction } = f.client.transactional(f.group)
    const failing = transaction(async (tx) => {
      await tx.send(f.numbers, { value: 1 })
      throw new RangeError('no')
    })
    const careless = transaction((tx) => {
      void tx.send(f.numbers, { value: 2, partition: 0 })
      void tx.send(f.numbers, { value: 3, partition: 7 })
    })
    const working = transaction((tx) => tx.send(f.numbers, [{ value: 4 }, { value: 5 }]))
    await assert.rejects(failing, RangeError)
    await assert.rejects(careless, SendError)
    await working
    await eventually(
      'the markers are written',
      async () => (await f.readAll(f.numbers)).length >= 2,
    )
    assert.deepEqual(sorted((await f.readAll(f.numbers)).map(({ value }) => value)), [4, 5])
  })

  it('is fenced by a newer producer with the same ID', async () => {
    await using f = await fixture(brokers())
    const older = f.client.transactional(f.group)
    await older.transaction((tx) => tx.send(f.numbers, { value: 1 }))
    const newer = f.client.transactional(f.group)
    await newer.transaction((tx) => tx.send(f.numbers, { value: 2 }))
    for (const value of [3, 4])
      await assert.rejects(older.transaction((tx) => tx.send(f.numbers, { value })))
    await newer.transaction((tx) => tx.send(f.numbers, { value: 5 }))
  })

  it('copies a topic exactly once while members come and go', async () => {
    await using f = await fixture(brokers(), 4)
    const copy = f.another()
    await f.client.admin.createTopics([copy], { partitions: 2 })
    await f.fill(0, 400, 50)
    let batches = 0
    const start = (id: string) => {
      const { transaction } = f.client.transactional(`${f.group}-${id}`)
      const options = { group: f.group, batch: 10, attempts: 2, commitEvery: 5 }
      return f.client.consumeBatches(f.numbers, options, (batch, { attempt }) =>
        transaction(async (tx) => {
          await tx.send(
            copy,
            batch.records.map(({ key, value }) => ({ key, value })),
          )
          await tx.commitOffsets(batch)
          if (++batches % 9 === 0 && attempt === 1) throw new Error('flaky')
        }),
      )
    }
    const first = await start('a')
    await eventually('some are copied', () => batches > 3)
    await start('b')
    await eventually('more are copied', () => batches > 15)
    await first.close()
    await eventually('all are copied', async () => (await f.readAll(copy)).length >= 400)
    assert.deepEqual(sorted((await f.readAll(copy)).map(({ value }) => value)), range(0, 400))
  })
}

export function adminTests(brokers: () => string): void {
  it('creates, grows, configures and deletes topics', async () => {
    await using f = await fixture(brokers(), 2)
    const { admin } = f.client
    const other = f.another()
    await assert.rejects(admin.createTopics([f.numbers]), { codeName: 'TOPIC_ALREADY_EXISTS' })
    assert.deepEqual(await admin.createTopics([f.numbers, other], { ifNotExists: true }), [
      other.name,
    ])
    await admin.createPartitions(f.numbers, 3)
    assert.equal((await admin.describeTopic(f.numbers)).partitions.length, 3)
    await f.client.send(f.numbers, { value: 1, partition: 2 })
    assert.deepEqual((await admin.listOffsets(f.numbers))[2], {
      partition: 2,
      earliest: 0,
      latest: 1,
    })
    const resource = { topic: other.name }
    const retention = async () => (await admin.describeConfigs(resource))['retention.ms']!
    await admin.alterConfigs(resource, { 'retention.ms': 1234 })
    await eventually('it is set', async () => (await retention()).value === '1234')
    await admin.alterConfigs(resource, { 'retention.ms': null })
    await eventually('it is reset', async () => !(await retention()).isOverride)
    await admin.deleteTopics([other, 'missing'], { ifExists: true })
    await eventually('it is gone', async () => !(await admin.listTopics()).includes(other.name))
    await assert.rejects(admin.describeTopic(other), { codeName: 'UNKNOWN_TOPIC_OR_PARTITION' })
  })

  it('rejects an unknown broker, and values of the wrong type, without retrying', async () => {
    await using f = await fixture(brokers())
    const { admin } = f.client
    const missing = { code: 'unreachable', isFinal: true, message: /broker 77/ }
    await assert.rejects(admin.describeConfigs({ broker: 77 }), missing)
    await assert.rejects(admin.alterConfigs({ broker: 77 }, { 'log.retention.ms': 1 }), missing)
    const [text, configs] = ['false' as never, { 'retention.ms': undefined as never }]
    for (const call of [
      () => admin.createTopics([f.numbers], { ifNotExists: text }),
      () => admin.createTopics([f.another()], { configs }),
      () => admin.alterConfigs({ topic: f.numbers.name }, configs),
      () => admin.deleteTopics([f.numbers], { ifExists: text }),
      () => admin.resetOffsets(f.group, { to: 0, topic: f.numbers, dryRun: text }),
      () => admin.createBackup({ full: text }),
      () => admin.restoreBackup({ dryRun: text }),
      () => admin.replayDeadLetters(f.numbers, { allowUnverified: text }),
    ])
      await assert.rejects(call, { name: 'UserError', message: / must be / })
  })

  it('describes, resets and deletes a group', async () => {
    await using f = await fixture(brokers())
    const { admin } = f.client
    await f.fill(0, 10)
    const consumer = await f.client.consume(
      f.numbers,
      { group: f.group, commitEvery: 10 },
      () => {},
    )
    await eventually('all is committed', async () => (await f.committed()) === 10)
    const place = { topic: f.numbers.name, partition: 0 }
    assert.deepEqual((await admin.describeGroup(f.group)).members[0]!.assignment, [place])
    assert.ok((await admin.listGroups()).some(({ name }) => name === f.group))
    await assert.rejects(admin.resetOffsets(f.group, { to: 0 }), { codeName: 'NON_EMPTY_GROUP' })
    await consumer.close()
    await admin.resetOffsets(f.group, { to: 'earliest', dryRun: true })
    const changes = await admin.resetOffsets(f.group, { to: { shift: -3 } })
    assert.deepEqual(changes, [{ ...place, offset: 7, previousOffset: 10 }])
    assert.equal(await f.committed(), 7)
    const lag = await admin.listGroupLag(f.group)
    assert.deepEqual(lag, [{ ...place, committed: 7, end: 10, lag: 3 }])
    await admin.deleteGroups([f.group])
    await assert.rejects(admin.describeGroup(f.group), { codeName: 'GROUP_ID_NOT_FOUND' })
  })

  it('reports the outcome of each election', async () => {
    await using f = await fixture(brokers())
    const partitions = [0, 7].map((partition) => ({ topic: f.numbers.name, partition }))
    const elections = await f.client.admin.electLeaders({ partitions })
    const outcomes = elections.map((one) => [one.partition, one.outcome, one.error !== null])
    assert.deepEqual(outcomes.sort(), [
      [0, 'not-needed', false],
      [7, 'failed', true],
    ])
    assert.deepEqual(await f.client.admin.electLeaders({ partitions: [] }), [])
  })

  it('lists, describes and aborts a transaction, which does not hang', async () => {
    await using f = await fixture(brokers())
    const { admin } = f.client
    const place = { topic: f.numbers.name, partition: 0 }
    const ended = f.client.transactional(f.group).transaction(async (tx) => {
      await tx.send(f.numbers, { value: 1 })
      const listed = await admin.listTransactions()
      assert.equal(listed.find((one) => one.transactionalId === f.group)?.state, 'Ongoing')
      assert.deepEqual((await admin.describeTransaction(f.group)).partitions, [place])
      assert.deepEqual(await admin.abortHangingTransactions(place), { hanging: [], unchecked: [] })
      await admin.abortTransaction(f.group)
    })
    await assert.rejects(ended, /FENCED|INVALID_PRODUCER_EPOCH/)
    await assert.rejects(admin.abortTransaction(f.group), { codeName: 'INVALID_TXN_STATE' })
    await assert.rejects(admin.describeTransaction('missing'), {
      codeName: 'TRANSACTIONAL_ID_NOT_FOUND',
    })
    assert.deepEqual(await f.readAll(f.numbers), [])
    const { total, offline } = await admin.describePartitionHealth()
    assert.deepEqual([total > 0, offline], [true, []])
  })

  it('sets and deletes users and quotas', async () => {
    await using f = await fixture(brokers())
    const { admin } = f.client
    const entity = { user: f.group, clientId: null }
    const user = async () => (await admin.listUsers()).find(({ name }) => name === f.group)
    const quota = async () => (await admin.listQuotas()).find((one) => one.entity.user === f.group)
    await admin.setPassword(f.group, 'secret')
    await admin.alterQuotas(entity, { producer_byte_rate: 1e6 })
    await eventually(
      'both are listed',
      async () => (await user())?.mechanisms.length === 2 && !!(await quota()),
    )
    assert.deepEqual(await quota(), { entity, limits: { producer_byte_rate: 1e6 } })
    await admin.deleteUser(f.group)
    await admin.alterQuotas(entity, { producer_byte_rate: null })
    await eventually('both are gone', async () => !(await user()) && !(await quota()))
  })

  it('creates, lists and deletes ACLs', async () => {
    await using f = await fixture(brokers())
    const { admin } = f.client
    const acl = {
      principal: 'User:ann',
      operation: 'read',
      resource: 'group',
      name: f.group,
    } as const
    const list = () => admin.listAcls({ name: f.group })
    await admin.createAcls([acl])
    await eventually('it is listed', async () => (await list()).length === 1)
    assert.deepEqual(await list(), [{ ...acl, pattern: 'literal', permission: 'allow', host: '*' }])
    await admin.deleteAcls(await list())
    await eventually('it is gone', async () => (await list()).length === 0)
  })
}
