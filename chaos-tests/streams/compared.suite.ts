/** Compares our operators with a live Kafka Streams. Skipped without a JVM. */
import assert from 'node:assert/strict'
import { skip } from '../../base/testing/skip.ts'
import { SEED } from '../../base/testing/test-run.ts'
import { Unavailable } from '../../tools/rig/toolchains.ts'
import { outerJoins } from './compared/arbitrary.ts'
import { checkRandom } from './compared/check.ts'
import { JavaSide } from './compared/java-side.ts'
import { readKept } from './compared/kept.ts'
import { readable } from './compared/topology.ts'

const CASES = 200

describe('operators compared with a live Kafka Streams', () => {
  let java: JavaSide

  before(async function () {
    this.timeout('5m')
    try {
      java = await JavaSide.start()
    } catch (error) {
      if (!(error instanceof Unavailable)) throw error
      skip(this, error.message)
    }
  })
  after(() => java?.[Symbol.asyncDispose]())

  it('reproduces the recorded Kafka Streams results', async () => {
    const { kept, differences } = readKept()
    for (const { name, topology, theirs } of [...kept, ...differences]) {
      assert.deepEqual(readable(topology, await java.run(topology)), theirs, name)
    }
  })

  it(`gives the same results for ${CASES} random topologies`, () => checkRandom(java, SEED, CASES))

  it(`gives the same results for ${CASES} outer joins of two topics`, () =>
    checkRandom(java, SEED, CASES, outerJoins))
})
