/** A short run of the fuzzer; fuzz-run.ts is the long one. */
import assert from 'node:assert/strict'
import { SimRandom } from '../../base/sim/random.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { definitions } from './definitions.ts'
import { checkRequest, Fuzzer } from './testing/fuzz.ts'

const COUNT = 6_000

describe('fuzzed requests', () => {
  it('are accepted or rejected consistently by all decoders', () => {
    const fuzzer = new Fuzzer(new SimRandom(SEED), definitions)
    let accepted = 0
    for (let i = 0; i < COUNT; i++) {
      const request = fuzzer.next()
      try {
        if (checkRequest(request)) accepted++
      } catch (error) {
        const { api, version, frame } = request
        throw new Error(`SEED=${SEED} ${api.name} v${version} ${frame.toString('hex')}`, {
          cause: error,
        })
      }
    }
    assert.ok(accepted > COUNT / 10, `SEED=${SEED}: ${accepted} accepted`)
    assert.ok(accepted < (COUNT * 9) / 10, `SEED=${SEED}: ${accepted} accepted`)
  })
})
