/** Checks the recordings. `run.ts` runs the programs. */
import assert from 'node:assert/strict'
import { PREVIOUS_RELEASE } from '../../tools/rig/releases.ts'
import { caseNames, digestOf, indexLineOf, indexLines, recordingOf } from './corpus.ts'

describe('chaos-tests/programs/corpus', () => {
  it('has only cases that are unchanged since they were recorded on a release', () => {
    for (const name of caseNames()) {
      const recording = recordingOf(name)
      assert.ok(recording, `${name} has not been recorded`)
      const { digest, output, correction } = recording
      assert.equal(digestOf(name, output), digest, `${name} was edited; add a new case instead`)
      if (correction) assert.ok(correction.reason, `The correction of ${name} needs a reason`)
    }
  })

  it('still has every case that was recorded', () => {
    assert.deepEqual(caseNames().map(indexLineOf).sort(), indexLines().sort())
  })

  it('has the names of the previous release', () => {
    const { name } = PREVIOUS_RELEASE
    assert.equal(recordingOf(`long/names-${name}`)?.release, name)
  })
})
