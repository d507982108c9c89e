import assert from 'node:assert/strict'
import { StorageError } from '../../base/errors.ts'
import { SILENT } from '../../base/logger.ts'
import { seeds } from '../../base/testing/test-run.ts'
import type { MirrorSource } from '../../base/wire/messages/mirror.ts'
import { levelOfRecords, RECORDS_FEATURE } from '../../kafka/metadata/image/features.ts'
import {
  mirrorRecord,
  returnNote,
  returnNoteRecord,
  roleRecord,
} from '../../kafka/metadata/image/mirror.ts'
import { ControllerFixture } from '../../kafka/metadata/testing/controller-fixture.ts'
import { idOf } from '../../kafka/metadata/testing/records.ts'
import { completeSummary } from './backup-summary.ts'
import { migrate } from './migrate.ts'
import type { SummarizedMirror } from './steps.ts'

const source = {} as MirrorSource

describe('node/migrations', () => {
  it('changes nothing in a new cluster', async () => {
    const plain = await ControllerFixture.start()
    const migrating = await ControllerFixture.start({ migrate: (it) => migrate(it, SILENT) })
    assert.deepEqual(migrating.quorum.batches.flat(), plain.quorum.batches.flat())
  })

  for (const seed of seeds(12)) {
    it(`completes after lost elections and failed writes, seed ${seed}`, async () => {
      const fixture = await ControllerFixture.start({ seed, migrate: (it) => migrate(it, SILENT) })
      const { quorum, random, scheduler } = fixture
      const isRenumbered = random.chance(0.8)
      const mirror: SummarizedMirror = { id: 'mirror', source, back: { isRenumbered } }
      const topics = Array.from({ length: 900 }, (_, at) => ({
        id: idOf(at + 1),
        role: random.pick(['own', 'returned', 'returned', 'returned'] as const),
        note: random.pick([undefined, undefined, undefined, 'false']),
      }))
      const records = [
        {
          type: 'FeatureLevelRecord',
          name: RECORDS_FEATURE,
          featureLevel: random.below(6),
        } as const,
        mirrorRecord(mirror),
        ...topics.map(({ id, role }) => roleRecord(id, role)),
        ...topics.flatMap(({ id, note }) => (note ? returnNoteRecord(id, 'renumbered', note) : [])),
      ]
      await fixture.complete(fixture.controller.decide(() => ({ records, result: undefined })))

      quorum.onPropose = () => {
        if (random.chance(0.4)) throw new StorageError('ENOSPC', 'metadata', 'write')
      }
      for (let election = random.below(4); election >= 0; election--) {
        quorum.resign()
        quorum.lead()
        await scheduler.runFor(random.below(6))
      }
      await scheduler.runFor(500)
      quorum.onPropose = undefined
      await scheduler.runFor(1000)

      assert.equal(levelOfRecords(fixture.image), 6)
      for (const { id, role, note } of topics) {
        const expected = note ?? (isRenumbered && role === 'returned' ? 'true' : undefined)
        assert.equal(returnNote(fixture.image, id, 'renumbered'), expected)
      }
    })
  }

  it('fills in only the missing fields of a backup summary', () => {
    const filled = { clusterId: 'a', originId: 'a', isComplete: true, isContested: false }
    assert.deepEqual(completeSummary({ clusterId: 'a' }), filled)
    const stored = { clusterId: 'a_1', originId: 'a', isComplete: false, isContested: true }
    assert.deepEqual(completeSummary(stored), stored)
  })
})
