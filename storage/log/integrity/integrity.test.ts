import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { RULES } from './doubts.ts'
import { Integrity } from './integrity.ts'

function fixture() {
  const log = {
    offsets: { start: 0, accepted: 100 },
    removals: 0,
    segmentsFrom: () => [],
    async removeTruncationMarker() {
      this.removals++
    },
  }
  const integrity = new Integrity(log)
  return { log, integrity, kinds: () => integrity.doubts.map(({ kind }) => kind) }
}

describe('storage/log/integrity', () => {
  it('is documented with the same table', () => {
    const page = new URL('../../../docs/internals/replica-integrity.md', import.meta.url)
    const row = /^\| `([a-z-]+)` \| `([a-z-]+)` \| `([a-z-]+)` \| (\w+) \|/gm
    assert.deepEqual(
      [...readFileSync(page, 'utf8').matchAll(row)].map((match) => match.slice(1)),
      Object.entries(RULES).map(([kind, rule]) => [
        kind,
        rule.leader,
        rule.follower,
        rule.evidence,
      ]),
    )
  })

  it('keeps the truncation marker until the loss is reported and the end is settled', async () => {
    for (const [first, second] of [
      ['report', 'accept'],
      ['accept', 'report'],
    ] as const) {
      const { log, integrity, kinds } = fixture()
      integrity.reportTruncation(3)
      assert.equal(integrity.reportTruncation(4), 7)
      await integrity.onApplied('leader', first)
      assert.deepEqual([log.removals, integrity.evidence], [0, 'cut'])
      await integrity.onApplied('leader', second)
      assert.deepEqual([log.removals, integrity.evidence, kinds()], [1, 'whole', []])
    }
  })

  it('gives the most serious evidence', () => {
    const { integrity } = fixture()
    integrity.report({ kind: 'short' })
    integrity.reportTruncation(1)
    assert.equal(integrity.evidence, 'short')
  })

  it('refetches from the lowest corrupt offset, also in a later epoch', () => {
    const { integrity, kinds } = fixture()
    integrity.report({ kind: 'future-epochs' })
    for (const fromOffset of [50, 20, 70]) integrity.report({ kind: 'unrepairable', fromOffset })
    assert.equal(integrity.rejectsWrites, true)
    integrity.onNewEpoch()
    assert.deepEqual([integrity.rejectsWrites, integrity.needsRefetch], [false, true])
    assert.deepEqual([kinds(), integrity.find('unrepairable')?.fromOffset], [['unrepairable'], 20])
  })
})
