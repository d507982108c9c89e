/**
 * Measures the heap that a frame uses from its arrival until its response, including garbage. Each
 * array in every version of every API is filled in turn with as many minimal elements as fit.
 * Pooled buffers, which hold the response, have their own budget (memory.ts) and are excluded.
 */
import assert from 'node:assert/strict'
import { type Field, isNullable, isPresent, ZERO_UUID } from '../../base/wire/schema.ts'
import { fetch as fetchApi } from '../api/01-fetch.ts'
import type { Api } from '../api/define.ts'
import { registry } from '../api/registry.ts'
import { Fixture, frame, topicId } from './testing/fixture.ts'

const FRAME_BYTES = 32 * 1024
const TIMES_MAX = 4
/** On a busy machine the JIT compiler runs late, and unoptimized code allocates more. */
const ATTEMPTS_MAX = 2000
/** Allowance for tickets, closures and the measurement itself. */
const SLACK_BYTES = 12 * 1024

/** The paths of all arrays below a field. */
function arraysOf(field: Field, version: number, path: string): string[] {
  if (field.kind === 'array') {
    return [path, ...arraysOf(field.element!, version, `${path}[]`)]
  }
  if (field.kind !== 'struct') return []
  return Object.entries(field.fields!)
    .filter(([, inner]) => isPresent(inner, version))
    .flatMap(([name, inner]) => arraysOf(inner, version, `${path}.${name}`))
}

interface Shape {
  readonly version: number
  /** The path of the array that gets `count` elements. Enclosing arrays get one. */
  readonly target: string
  readonly count: number
  /** The value of every string. */
  readonly text: string
}

/** The smallest value of this shape. */
function smallest(field: Field, { version, target, count, text }: Shape) {
  const make = (one: Field, at: string): unknown => {
    switch (one.kind) {
      case 'array': {
        const isOnTheWay = target.startsWith(`${at}[]`)
        const length = at === target ? count : isOnTheWay ? 1 : 0
        // Share one element, because creating each took longer than the measured work.
        return new Array(length).fill(length > 0 ? make(one.element!, `${at}[]`) : undefined)
      }
      case 'struct': {
        const isWanted = target.startsWith(at)
        if (!isWanted && isNullable(one, version)) return null
        return Object.fromEntries(
          Object.entries(one.fields!)
            .filter(([, inner]) => isPresent(inner, version))
            .map(([name, inner]) => [name, make(inner, `${at}.${name}`)]),
        )
      }
      case 'bool':
        return false
      case 'string':
        return text === '' && isNullable(one, version) ? null : text
      case 'uuid':
        return ZERO_UUID
      case 'bytes':
      case 'records':
        return isNullable(one, version) ? null : Buffer.alloc(0)
      default:
        return 0
    }
  }
  return make(field, '')
}

/** Handlers never respond, so that their own allocations are not measured. */
const ALL = registry.map((api) =>
  api.handle === undefined ? api : { ...api, handle: () => new Promise<never>(() => {}) },
)

/** Returns a frame with as many elements as fit. `encode` builds one with `count` elements. */
function full(encode: (count: number) => Buffer): Buffer {
  const elementBytes = (encode(64).length - encode(0).length) / 64
  return encode(Math.floor(FRAME_BYTES / elementBytes))
}

describe('the heap for a frame', () => {
  let fixture: Fixture

  beforeEach(async () => {
    fixture = new Fixture({ poisonsBuffers: false }, ALL)
    await fixture.start()
  })

  /**
   * Sends the frame on new connections until a measurement is valid. First use has one-off costs,
   * and a garbage collection lowers the result.
   */
  const measure = (api: Api, bytes: Buffer, what: string) => {
    // A handler gets its own copy of the frame, which is charged to the pool's budget.
    const copyBytes = api.handle === undefined ? 0 : bytes.length
    const limit = TIMES_MAX * bytes.length + SLACK_BYTES
    let allocated = Number.NaN
    for (
      let attempt = 0;
      attempt < ATTEMPTS_MAX && !(allocated >= 0 && allocated <= limit);
      attempt++
    ) {
      const { connection } = fixture.client()
      const before = held(fixture)
      connection.handler!.onBytes(bytes, 0, bytes.length)
      allocated = held(fixture) - before + copyBytes
      fixture.clock.endTurn()
      connection.finish()
    }
    assert.ok(allocated <= limit, `${what}: ${allocated} bytes for ${bytes.length}`)
    assert.deepEqual(
      fixture.logger.lines.filter(
        ({ fields }) => fields['closeReason'] === 'malformed' && fields['apiKey'] !== undefined,
      ),
      [],
    )
  }

  for (const api of ALL) {
    it(`${api.name}: at most ${TIMES_MAX} times its size, in all versions`, () => {
      const seen = new Set<string>()
      for (let version = api.versions[0]; version <= api.versions[1]; version++) {
        for (const target of arraysOf(api.request, version, '')) {
          for (const text of ['', 'ab']) {
            const shaped = (count: number) =>
              smallest(api.request, { version, target, count, text }) as never
            // Skip repeated layouts, except for Produce and Fetch, which have hand-written parsers.
            const layout = api.requestCodec(version).encode(shaped(3)).toString('hex')
            if (api.handle !== undefined && seen.has(layout)) continue
            seen.add(layout)
            const bytes = full((count) => frame(api, version, 1, shaped(count)))
            measure(api, bytes, `v${version} ${target} of ${JSON.stringify(text)}`)
          }
        }
      }
    })
  }

  const fetch = fetchApi as unknown as Api
  for (const [name, sessionEpoch] of [
    ['without a session', -1],
    ['that begins a session', 0],
  ] as const) {
    for (const perTopic of [1, 4000]) {
      it(`Fetch ${name} that waits for ${perTopic === 1 ? 'many topics' : 'one topic'}`, () => {
        for (let number = 0; number < 2000; number++) {
          fixture.data.add(number.toString(36), perTopic === 1 ? 1 : 0, topicId(number))
        }
        if (perTopic > 1) fixture.data.add('0', perTopic, topicId(0))
        for (let version = fetch.versions[0]; version <= fetch.versions[1]; version++) {
          const request = (count: number) => waiting(sessionEpoch, count, perTopic)
          measure(
            fetch,
            full((count) => frame(fetch, version, 1, request(count))),
            `v${version}`,
          )
        }
      })
    }
  }
})

/** Builds a fetch for partitions that exist but have no records. */
function waiting(sessionEpoch: number, count: number, perTopic: number) {
  const topics = Array.from({ length: Math.ceil(count / perTopic) }, (_, number) => ({
    topic: number.toString(36),
    topicId: topicId(number),
    partitions: Array.from({ length: Math.min(count, perTopic) }, (__, partition) => ({
      partition,
      currentLeaderEpoch: -1,
      fetchOffset: 0,
      lastFetchedEpoch: -1,
      logStartOffset: -1,
      partitionMaxBytes: 1e6,
    })),
  }))
  return {
    replicaId: -1,
    maxWaitMs: 1000,
    minBytes: 1,
    maxBytes: 1e7,
    isolationLevel: 0,
    sessionId: 0,
    sessionEpoch,
    topics,
    forgottenTopicsData: [],
    rackId: '',
  }
}

/** Returns the bytes on the heap and in buffers, excluding pooled buffers. */
function held(fixture: Fixture): number {
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  const { memory, pool } = fixture.server
  return heapUsed + arrayBuffers - memory.usedBytes - pool.freeBytes
}
