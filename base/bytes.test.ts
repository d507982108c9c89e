import assert from 'node:assert/strict'
import {
  readInt64,
  readUuid,
  unsignedVarintBytes,
  varintBytes,
  writeInt64,
  writeUnsignedVarint,
  writeUuid,
  writeVarint,
  ZERO_UUID,
} from './bytes.ts'
import { SimRandom } from './sim/random.ts'
import { SEED } from './testing/test-run.ts'

const MAX = Number.MAX_SAFE_INTEGER
const EDGES = [0, 1, 63, 64, 127, 128, 8191, 8192, 2 ** 31, 2 ** 32 - 1, 2 ** 32, 2 ** 52, MAX]

function samples(): number[] {
  const random = new SimRandom(SEED)
  const drawn = Array.from({ length: 2000 }, () =>
    Math.floor(random.unit() * 2 ** random.below(54)),
  )
  return [...EDGES, ...EDGES.map((edge) => Math.max(0, edge - 1)), ...drawn]
}

describe('base/bytes', () => {
  it('reads and writes safe int64', () => {
    const buffer = Buffer.alloc(12)
    for (const magnitude of samples()) {
      for (const value of [magnitude, 0 - magnitude]) {
        writeInt64(buffer, value, 3)
        assert.equal(buffer.readBigInt64BE(3), BigInt(value))
        assert.equal(readInt64(buffer, 3), value)
      }
    }
  })

  it('rejects an int64 that is not a safe integer', () => {
    const buffer = Buffer.alloc(8)
    for (const value of [2n ** 53n, -(2n ** 53n), 2n ** 63n - 1n, -(2n ** 63n), 2n ** 54n + 1n]) {
      buffer.writeBigInt64BE(value)
      assert.throws(() => readInt64(buffer, 0), RangeError, String(value))
    }
    assert.throws(() => writeInt64(buffer, 2 ** 53, 0), RangeError)
    assert.throws(() => writeInt64(buffer, 0.5, 0), RangeError)
  })

  it('writes varints as bigint arithmetic does', () => {
    const buffer = Buffer.alloc(16)
    for (const magnitude of samples()) {
      let end = writeUnsignedVarint(buffer, 2, magnitude)
      assert.equal(buffer.subarray(2, end).toString('hex'), leb128(BigInt(magnitude)))
      assert.equal(end - 2, unsignedVarintBytes(magnitude))
      for (const value of [magnitude, -magnitude]) {
        const big = BigInt(value)
        end = writeVarint(buffer, 2, value)
        const expected = leb128(big < 0n ? -2n * big - 1n : 2n * big)
        assert.equal(buffer.subarray(2, end).toString('hex'), expected, String(value))
        assert.equal(end - 2, varintBytes(value))
      }
    }
  })

  it('reads and writes uuids', () => {
    const buffer = Buffer.alloc(20)
    assert.equal(readUuid(buffer, 2), ZERO_UUID)
    const random = new SimRandom(SEED)
    for (let run = 0; run < 100; run++) {
      const bytes = random.bytes(16)
      const text = bytes.toString('base64url')
      writeUuid(buffer, text, 2)
      assert.ok(buffer.subarray(2, 18).equals(bytes))
      assert.equal(readUuid(buffer, 2), text)
    }
    for (const text of ['', 'AAAA', `${ZERO_UUID}AA`, '!'.repeat(22)]) {
      assert.throws(() => writeUuid(buffer, text, 0), RangeError, text)
    }
  })
})

function leb128(value: bigint): string {
  const bytes: number[] = []
  let rest = value
  while (rest >= 0x80n) {
    bytes.push(Number(rest & 0x7fn) | 0x80)
    rest >>= 7n
  }
  bytes.push(Number(rest))
  return Buffer.from(bytes).toString('hex')
}
