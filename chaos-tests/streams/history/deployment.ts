/**
 * An application with its operator, who does what each error advises and nothing else.
 *
 * Invariant: every stop uses up a cause that an action has given, so neither a stop without a cause
 * nor a second error for the same cause goes unnoticed.
 */
import assert from 'node:assert/strict'
import type { SimRandom } from '../../../base/sim/random.ts'
import { obstaclesOf, planResume } from '../../../cli/commands/groups/streams-state.ts'
import { adminOf } from '../../../libraries/client/admin/admin.ts'
import { deleteOffsets } from '../../../libraries/client/admin/groups.ts'
import { applyWholeReset } from '../../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import { Fetcher } from '../../../libraries/client/fetcher.ts'
import { PARTITIONERS } from '../../../libraries/client/partitioner.ts'
import type { App, TableRows, WindowRangeRows } from '../../../libraries/streams/app.ts'
import type { Run } from '../../../libraries/streams/run/run.ts'
import type { Site } from '../backlog/site.ts'
import { type Feature, outputOf, programOf, type Version } from './program.ts'
import { Reference, rowsOf } from './reference.ts'

/** The words by which the operator recognizes each cause. */
const CAUSES = {
  'new sum': /(\S+) is new, and would lack/g,
  'returned sum': /(\S+) has missed records since/g,
  'other keys': /now receives those of/g,
  'other version': /cannot run beside/g,
  'deleted records': /of usage-\d+ were deleted before/g,
  'moved offsets': /streams resume/g,
  'recreated topic': /topic usage was recreated/g,
  'more partitions': /put \.keyBy/g,
  'compacted rows': /prices: before ([\dT:.-]+Z)'\]/g,
  'newer rows': /backdate: true/g,
  'undeclared send': /option sendsTo/g,
  'dropped tombstones': /can drop tombstones/g,
  'expired windows': /before ([\dT:.-]+Z) have expired/g,
}

export type Cause = keyof typeof CAUSES

const EAGER = { 'cleanup.policy': 'compact', 'segment.ms': '500', 'delete.retention.ms': '5000' }
/** A version is never compacted while a running application has yet to read it. */
const COMPACTED = { ...EAGER, 'min.cleanable.dirty.ratio': '0', 'min.compaction.lag.ms': '20000' }
const KEPT = { 'cleanup.policy': 'compact' }
const INPUTS: Record<Feature, string[]> = {
  billing: ['orders', 'prices'],
  sums: ['usage'],
  windows: ['events'],
  relay: ['readings'],
  copy: ['catalog'],
}
const ROUND_MS = 1500
const ROUNDS_MAX = 16

export class Deployment {
  readonly site: Site
  readonly random: SimRandom
  readonly admin
  readonly reference = new Reference()
  version: Version
  previous: Version | undefined
  /** The causes for which the application may stop once. */
  readonly causes = new Set<Cause>()
  readonly stops: Cause[] = []
  /** A start on another host has no local state. */
  host = 'host'
  /** Runs beside the next start, as in a rolling update. */
  #old: string | undefined
  #process: { host: string; program: App<object>; run?: Run; error?: string } | undefined
  #notified: number[] = []
  #serial = 0
  readonly #partitioners = new Map<string, 'java' | 'librdkafka'>()

  constructor(
    site: Site,
    random: SimRandom,
    features: ReadonlySet<Feature>,
    lookup: Version['lookup'],
  ) {
    this.site = site
    this.random = random
    this.admin = adminOf(site.client, random.split('admin'))
    this.version = { name: 'shop', features, lookup, sums: ['sum'], accept: [] }
    for (const topics of Object.values(INPUTS)) {
      const partitioner = random.pick(['java', 'librdkafka'] as const)
      for (const topic of topics) this.#partitioners.set(topic, partitioner)
    }
    this.causes.add('undeclared send').add('dropped tombstones')
  }

  get nowMs(): number {
    return Math.floor(this.site.client.clock.nowMs())
  }

  nextId(): number {
    return ++this.#serial
  }

  ask<T>(promise: Promise<T>): Promise<T> {
    return this.site.all.ask(promise)
  }

  async createInputs(): Promise<void> {
    for (const topic of [...this.version.features].flatMap((one) => INPUTS[one])) {
      const isTable = topic === 'prices' || topic === 'catalog'
      await this.site.create(topic, topic === 'events' ? 1 : 2, isTable ? COMPACTED : {})
    }
    await this.createOutputs()
  }

  async createOutputs(): Promise<void> {
    const { site, version } = this
    const { features } = version
    if (features.has('billing')) await site.create(outputOf(version, 'billed'), 1)
    if (features.has('relay')) await site.create(outputOf(version, 'latest'), 2, KEPT)
    if (features.has('copy')) await site.create(outputOf(version, 'copy'), 1, COMPACTED)
  }

  async write(topic: string, rows: [key: string, value: number | null, timestampMs?: number][]) {
    const { length } = (await this.ask(this.site.client.refresh(topic))).partitions
    const partitioner = PARTITIONERS[this.#partitioners.get(topic)!]!
    const records = rows.map(([key, value, timestampMs = this.nowMs]) => {
      this.reference.add({ topic, key, value, timestampMs })
      return { key, value, timestampMs, partition: partitioner(Buffer.from(key), length)! }
    })
    await this.site.write(topic, records)
    await this.site.runFor(2)
  }

  async stop(): Promise<void> {
    for (const host of [this.#old, this.#process?.host]) {
      if (host !== undefined && this.site.running.has(host)) await this.site.stop(host)
    }
    this.#old = this.#process = undefined
  }

  /** Makes the next start that of another version, perhaps beside the running one. */
  async deploy(version: Version, isRolling = false): Promise<void> {
    if (isRolling && this.#process !== undefined) {
      this.#old = this.#process.host
      this.#process = undefined
      this.host = `host-${this.nextId()}`
    } else await this.stop()
    this.causes.add('other version')
    this.previous = this.version
    this.version = version
  }

  /** Runs the application until its results equal the reference's. */
  async settle(): Promise<void> {
    for (let round = 1; ; round++) {
      const isNew = this.#process === undefined
      const obstacles = isNew
        ? await this.ask(obstaclesOf(this.site.client, this.version.name))
        : []
      this.#process ??= this.#launch()
      const process = this.#process
      await this.site.runFor(ROUND_MS)
      // `streams describe` gives the reasons that do not depend on the program.
      const described = /streams resume|was recreated|of usage-\d+ were deleted/
      assert.equal(described.test(`${obstacles}`), isNew && described.test(`${process.error}`))
      const failure = await this.#compare(process.error === undefined).catch((error) => error)
      if (failure?.code === 'conflict') await this.follow(String(failure))
      else if (process.error !== undefined) {
        if (failure !== undefined) throw failure
        await this.follow(process.error)
      } else if (failure === undefined) break
      else if (round < ROUNDS_MAX) continue
      else throw failure
      round = 0
    }
    this.reference.onCaughtUp()
    const lasting: Cause[] = ['undeclared send', 'expired windows']
    for (const cause of this.causes) if (!lasting.includes(cause)) this.causes.delete(cause)
  }

  #launch() {
    this.#notified = []
    const process = { host: this.host, program: programOf(this.version, this.#notified) }
    this.site
      .launch(process.host, () => process.program)
      .then((run) => Object.assign(process, { run }).run.finished)
      .catch((error: unknown) => Object.assign(process, { error: String(error) }))
    return process
  }

  /** Checks that an error has a cause, and does what it says. */
  async follow(error: string): Promise<void> {
    const found = Object.entries(CAUSES).flatMap(([cause, words]) => {
      const details = Array.from(error.matchAll(words), (match) => match[1]!)
      return details.length > 0 ? [{ cause: cause as Cause, details }] : []
    })
    this.site.lines.push(`stopped: ${error}`)
    assert.ok(found.length > 0, `the operator does not understand: ${error}`)
    for (const { cause } of found) assert.ok(this.causes.delete(cause), `needless stop: ${error}`)
    const old = this.#old
    this.#old = undefined
    await this.stop()
    // All steps must be in one error, so the last version keeps running unless it says otherwise.
    this.causes.delete('other version')
    if (old !== undefined && /Stop all.*Recreate/.test(error)) await this.site.stop(old)
    else this.#old = old
    const list = /accept: \[(.*?)\]/.exec(error)?.[1]
    const accept = list?.slice(1, -1).split("', '")
    // The operator prefers the advice that loses nothing.
    if (accept) this.#change({ accept: accept.filter((one) => !one.startsWith('copy.')) })
    for (const { cause, details } of found) {
      this.stops.push(cause)
      await this.#remedy(cause, details, error)
    }
  }

  #change(changes: Partial<Version>): void {
    this.version = { ...this.version, ...changes }
  }

  async #remedy(cause: Cause, details: readonly string[], error: string): Promise<void> {
    const { reference, admin, version } = this
    const requests = remoteRequests(this.site.client)
    switch (cause) {
      case 'new sum':
        for (const { isRead, lackedBy } of reference.of('usage'))
          if (isRead) for (const name of details) lackedBy.add(name)
        return
      case 'returned sum': {
        const sums = version.sums.map((name) =>
          details.includes(name) ? `sum-${this.nextId()}` : name,
        )
        const added = sums.filter((name) => !version.sums.includes(name))
        this.#change({ sums, accept: [...version.accept, ...added] })
        return this.#remedy('new sum', added, error)
      }
      case 'deleted records':
        for (const entry of reference.unread('usage')) entry.isLost = entry.isDeleted
        assert.match(error, /--shift 0/)
        return void (await this.ask(admin.resetOffsets(version.name, { to: { shift: 0 } })))
      case 'moved offsets':
        return this.resume()
      case 'recreated topic':
        await this.ask(deleteOffsets(requests, version.name, 'usage', 2))
        await this.ask(admin.resetOffsets(version.name, { topic: 'usage', to: 'earliest' }))
        return
      case 'more partitions':
        this.causes.add('other keys').add('other version')
        this.previous = undefined
        return this.#change({ isRekeyed: true })
      case 'compacted rows': {
        const fromMs = Math.min(...reference.unread('orders').map((one) => one.timestampMs))
        reference.doubtful.push({ fromMs, toMs: Date.parse(details[0]!) })
        // The producers do not wait for the operator.
        await this.site.runFor(1000)
        await this.write('orders', [['a', this.nextId()]])
        return this.write('prices', [[`new-${this.nextId()}`, 1]])
      }
      case 'newer rows':
        reference.doubtful.push({ fromMs: 0, toMs: this.nowMs })
        return this.#change({ isBackdated: true })
      case 'undeclared send':
        return this.#change({ hasSendsTo: true })
      case 'dropped tombstones':
        return this.#change({ copiesTable: true })
      case 'expired windows':
        reference.expiredMs = Date.parse(details[0]!)
        return this.#change({ hasRetention: true })
      case 'other keys':
      case 'other version':
    }
  }

  async resume(): Promise<void> {
    const { client } = this.site
    const { name } = this.version
    const steps = await this.ask(planResume(client, name))
    await this.ask(applyWholeReset(remoteRequests(client), { name, isShare: false }, steps))
  }

  /** Compares the results. After a stop, those that were committed must still be right. */
  async #compare(isRunning: boolean): Promise<void> {
    const { reference, version } = this
    const { features } = version
    if (features.has('billing')) {
      const prices = reference.prices()
      const billed = (await this.#read('billed')).map(([, value]) => value as [number, number])
      for (const [id, price] of billed) assert.equal(price, prices.get(id) ?? price, `order ${id}`)
      assert.equal(new Set(this.#notified).size, this.#notified.length, 'a call was repeated')
      const ids = billed.map(([id]) => id).sort((a, b) => a - b)
      if (isRunning) assert.deepEqual(ids, [...prices.keys()], 'the billed orders')
    }
    if (!isRunning) return
    const { run, program } = this.#process!
    assert.ok(run !== undefined, 'the application has not started')
    const stores = run.queries.storesOf(program.made) as Record<string, unknown>
    const rowsIn = async (name: string) => {
      const rows = await this.ask(Array.fromAsync((stores[name] as Rows).entries()))
      return new Map(rows.map(({ key, value }) => [key, value]))
    }
    for (const name of features.has('sums') ? version.sums : [])
      assert.deepEqual(await rowsIn(name), reference.sums(name))
    if (features.has('relay')) assert.deepEqual(await rowsIn('latest'), reference.latest())
    if (features.has('copy'))
      assert.deepEqual(rowsOf(await this.#read('copy')), reference.catalog())
    const counts = reference.counts()
    if (counts.size === 0) return
    const windows = (stores['counts'] as Windows).range('all', Math.min(...counts.keys()), Infinity)
    const found = (await this.ask(windows)).map(({ key, value }) => [key.startMs, value] as const)
    assert.deepEqual(new Map(found), counts)
  }

  async #read(kind: 'billed' | 'copy'): Promise<[string, unknown][]> {
    const topic = outputOf(this.version, kind)
    const options = { startAt: 'earliest', isolation: 'committed', maxWaitMs: 0 } as const
    const consumer = new Fetcher(this.site.client, options)
    const end = await this.ask(consumer.offset(topic, 0, 'latest'))
    await this.ask(consumer.assign([{ topic, partition: 0 }]))
    const found: [string, unknown][] = []
    while (consumer.positions()[0]!.offset < end) {
      for (const { key, value } of await this.ask(consumer.poll()))
        found.push([String(key), JSON.parse(String(value))])
    }
    return found
  }
}

type Rows = TableRows<string, number>
type Windows = WindowRangeRows<string, number>
