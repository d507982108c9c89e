/** Runs random topologies on both implementations, and shrinks the first one that differs. */

import assert from 'node:assert/strict'
import fc from 'fast-check'
import { messageOf } from '../../../base/errors.ts'
import { topologies } from './arbitrary.ts'
import type { JavaSide } from './java-side.ts'
import { hasCrossing, runOurs } from './our-side.ts'
import { readable } from './topology.ts'

/** Throws an error with the difference and the topology, ready to save as a regression case. */
export async function checkRandom(java: JavaSide, seed: number, numRuns: number): Promise<void> {
  const property = fc.asyncProperty(topologies, async (generated) => {
    fc.pre(!hasCrossing(generated))
    const { topology, theirs } = await java.runAgreed(generated)
    const ours = await runOurs(topology)
    assert.deepEqual(readable(topology, ours), readable(topology, theirs))
  })
  const { failed, counterexample, errorInstance } = await fc.check(property, { seed, numRuns })
  if (!failed) return
  const shrunk = counterexample === null ? undefined : await java.runAgreed(counterexample[0])
  throw new Error(`seed ${seed}: ${JSON.stringify(shrunk?.topology)}\n${messageOf(errorInstance)}`)
}
