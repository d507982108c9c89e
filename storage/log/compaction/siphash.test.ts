import assert from 'node:assert/strict'
import crypto from 'node:crypto'
import { SimRandom } from '../../../base/sim/random.ts'
import { SEED } from '../../../base/testing/test-run.ts'
import { SECRET_BYTES, SipHash } from './siphash.ts'

/** Node's types do not declare `createMac` yet. */
const { createMac } = crypto as unknown as {
  createMac(
    name: string,
    secret: Buffer,
    options: object,
  ): { update(bytes: Buffer): { final(): Buffer } }
}

describe('storage/log/compaction/siphash', () => {
  it('agrees with OpenSSL for every length, position and secret', () => {
    const random = new SimRandom(SEED)
    for (let length = 0; length < 600; length++) {
      const secret = random.bytes(SECRET_BYTES)
      const start = random.below(9)
      const bytes = random.bytes(start + length + random.below(9))
      const digest = new Int32Array(5)
      new SipHash(secret).hash(bytes, start, length, digest, 1)
      const mac = createMac('siphash', secret, { outputLength: 16 })
      const expected = mac.update(bytes.subarray(start, start + length)).final()
      const words = [0, 4, 8, 12].map((at) => expected.readInt32LE(at))
      assert.deepEqual([...digest], [0, ...words], `length ${length}, seed ${SEED}`)
    }
  })
})
