/** Runs random topologies on both implementations, and shrinks the first one that differs. */

import assert from 'node:assert/strict'
import * as fc from 'fast-check'
import { messageOf } from '../../../base/errors.ts'
import { topologies } from './arbitrary.ts'
import type { JavaSide } from './java-side.ts'
import { hasCrossing, runOurs } from './our-side.ts'
import { readable, type Topology } from './topology.ts'

/** Throws an error with the difference and the topology, ready to save as a regression case. */
export async function checkRandom(
  java: JavaSide,
  seed: number,
  numRuns: number,
  cases: fc.Arbitrary<Topology> = topologies,
): Promise<void> {
  const property = fc.property(cases, async (generated) => {
    fc.pre(!hasCrossing(generated))
    const { topology, theirs } = await java.runAgreed(generated)
    try {
      assert.deepEqual(readable(topology, await runOurs(topology)), readable(topology, theirs))
    } catch (error) {
      throw new Error(`seed ${seed}: ${JSON.stringify(topology)}\n${messageOf(error)}`)
    }
  })
  await fc.assert(property, { seed, numRuns })
}
