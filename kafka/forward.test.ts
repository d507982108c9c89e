import assert from 'node:assert/strict'
import { FORWARD_BYTES_MAX } from '../base/size-limits.ts'
import { defineApiSchema } from '../base/wire/api-schema.ts'
import { int32, struct, ZERO_UUID } from '../base/wire/schema.ts'
import { readLines } from '../base/wire/testing/golden.ts'
import { alterPartition } from './api/56-alter-partition.ts'
import { brokerHeartbeat } from './api/63-broker-heartbeat.ts'
import type { Api } from './api/define.ts'
import { definitions } from './api/definitions.ts'
import {
  decodeRequest,
  decodeResponse,
  encodeRequest,
  encodeResponse,
  type ForwardErrorCode,
} from './forward.ts'
import { peerVersionOf } from './peer-versions.ts'

interface GoldenMessage {
  readonly kind: 'request' | 'response'
  readonly version: number
  readonly hex: string
  readonly unknownTags?: readonly unknown[]
}

/** Returns the decoded golden messages of the version between nodes whose int64s fit in numbers. */
function samples(api: Api, kind: 'request' | 'response'): unknown[] {
  const version = peerVersionOf(api.name, 0)
  const codec = kind === 'request' ? api.requestCodec(version) : api.responseCodec(version)
  const file = `golden/${String(api.key).padStart(2, '0')}-${api.name}.jsonl`
  return readLines<GoldenMessage>(file)
    .filter((line) => line.kind === kind && line.version === version)
    .flatMap(({ hex }) => {
      try {
        return [codec.decode(Buffer.from(hex, 'hex'))]
      } catch {
        return [] // an int64 beyond 2^53
      }
    })
}

const refuses = (code: ForwardErrorCode, pattern: RegExp) => (error: unknown) => {
  assert.ok(error instanceof Error)
  assert.equal((error as { code?: string }).code, code)
  assert.match(error.message, pattern)
  return true
}

const HEARTBEAT = {
  brokerId: 3,
  currentMetadataOffset: 17,
  wantFence: false,
  wantShutDown: true,
}

describe('forwarded messages', () => {
  for (const api of definitions) {
    it(`carries ${api.name}`, () => {
      const requests = samples(api, 'request')
      const responses = samples(api, 'response')
      assert.ok(requests.length > 0 && responses.length > 0)
      for (const request of requests) {
        const decoded = decodeRequest(encodeRequest(api, request as never, 0))
        assert.equal(decoded.api, api)
        assert.equal(decoded.version, peerVersionOf(api.name, 0))
        assert.deepEqual(decoded.request, request)
      }
      for (const response of responses) {
        const bytes = encodeResponse(api, peerVersionOf(api.name, 0), response as never)
        assert.deepEqual(decodeResponse(api, bytes), response)
      }
    })
  }

  it('keeps its bytes when an API gets a version, and rejects a field that peers lack', () => {
    const request = struct({ ...brokerHeartbeat.request.fields, added: int32({ since: 3 }) })
    const raised = defineApiSchema({ ...brokerHeartbeat, versions: [0, 3], request }) as never
    assert.deepEqual(
      encodeRequest(raised, HEARTBEAT, 5),
      encodeRequest(brokerHeartbeat, HEARTBEAT, 5),
    )
    assert.throws(
      () => encodeRequest(raised, { ...HEARTBEAT, added: 1 }, 5),
      refuses('unsupported', /version 2: added .*cluster finalize/),
    )
  })

  it('fills in defaults', () => {
    const { request } = decodeRequest(encodeRequest(brokerHeartbeat, HEARTBEAT, 0))
    assert.deepEqual(request, {
      ...HEARTBEAT,
      brokerEpoch: -1,
      offlineLogDirs: [],
      cordonedLogDirs: null,
    })
  })

  it('responds in the version of an older node', () => {
    const bytes = encodeRequest(alterPartition, { brokerId: 1, topics: [] }, 0)
    bytes.writeInt16BE(2, 2)
    const { version } = decodeRequest(bytes)
    assert.equal(version, 2)
    const partition = { partitionIndex: 0, errorCode: 0, leaderId: 1, leaderEpoch: 5, isr: [1] }
    const answer = encodeResponse(alterPartition, version, {
      errorCode: 0,
      topics: [
        {
          topicId: ZERO_UUID,
          partitions: [{ ...partition, leaderRecoveryState: 0, partitionEpoch: 9 }],
        },
      ],
    })
    assert.equal(answer.readInt16BE(2), 2)
    assert.equal(decodeResponse(alterPartition, answer).topics[0]?.partitions[0]?.partitionEpoch, 9)
  })

  it('rejects unknown APIs and versions with a clear error', () => {
    const bytes = encodeRequest(brokerHeartbeat, HEARTBEAT, 0)
    bytes.writeInt16BE(3, 2)
    assert.throws(
      () => decodeRequest(bytes),
      refuses('unsupported', /BrokerHeartbeat v3 .*v0 to v2/),
    )
    assert.throws(() => decodeResponse(brokerHeartbeat, bytes), refuses('unsupported', /only v0/))
    bytes.writeInt16BE(1_000, 0)
    assert.throws(() => decodeRequest(bytes), refuses('unknown', /1000/))
    assert.throws(
      () => decodeResponse(brokerHeartbeat, bytes),
      refuses('malformed', /1000 .*BrokerHeartbeat/),
    )
  })

  it('rejects truncated messages and trailing bytes', () => {
    const request = encodeRequest(brokerHeartbeat, HEARTBEAT, 0)
    for (let end = 0; end < request.length; end++) {
      assert.throws(() => decodeRequest(request.subarray(0, end)), refuses('malformed', /./))
    }
    const longer = Buffer.concat([request, Buffer.alloc(1)])
    assert.throws(() => decodeRequest(longer), refuses('malformed', /1 trailing bytes/))
    const answer = encodeResponse(brokerHeartbeat, 2, {
      errorCode: 0,
      isCaughtUp: true,
      shouldShutDown: false,
    })
    for (let end = 0; end < answer.length; end++) {
      const cut = answer.subarray(0, end)
      assert.throws(() => decodeResponse(brokerHeartbeat, cut), refuses('malformed', /./))
    }
  })

  it('has a limit on size, both ways', () => {
    const count = Math.ceil(FORWARD_BYTES_MAX / 18)
    const topics = new Array(count).fill({ topicId: ZERO_UUID, partitions: [] })
    const isr = { brokerId: 1, topics }
    assert.throws(
      () => encodeRequest(alterPartition, isr, 0),
      refuses('too-large', /AlterPartition request of \d+ bytes/),
    )
    const large = Buffer.alloc(FORWARD_BYTES_MAX + 1)
    assert.throws(() => decodeRequest(large), refuses('too-large', /exceeds the limit/))
    assert.throws(
      () => decodeResponse(alterPartition, large),
      refuses('too-large', /exceeds the limit/),
    )
  })
})
