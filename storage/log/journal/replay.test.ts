import assert from 'node:assert/strict'
import { TRUNCATION_MARKER } from '../files/names.ts'
import { BLOCK_BYTES } from '../files/unreadable.ts'
import { JOURNAL_FILES } from './generation.ts'
import { MANIFEST_FILES } from './manifest.ts'
import { JournalFixture, segmentPath } from './testing/journal-fixture.ts'

const JOURNAL = `data/${JOURNAL_FILES[0]}`
const MARKER = `data/t-0/${TRUNCATION_MARKER}`

type Entries = [text: string, position: number, baseOffset?: number][]

async function journalOf(
  segments: Record<number, string>,
  entries: Entries,
): Promise<JournalFixture> {
  const fixture = await JournalFixture.start()
  for (const [base, text] of Object.entries(segments)) await fixture.putSegment(text, Number(base))
  for (const entry of entries) assert.ok(await fixture.commit(...entry))
  return fixture
}

const prepare = ({ world, journal }: JournalFixture) => world.complete(journal.prepare('t-0'))

describe('storage/log/journal/replay', () => {
  it('never overwrites a segment with a corrupt entry', async () => {
    const fixture = await journalOf({ 0: 'intact' }, [['intact', 0]])
    const { disk } = fixture
    disk.flip(JOURNAL, disk.peek(JOURNAL).indexOf('intact'))
    await fixture.recover()
    assert.deepEqual([String(disk.peek(segmentPath())), disk.exists(MARKER)], ['intact', true])
  })

  it('does not bring back a segment that retention has deleted', async () => {
    const fixture = await journalOf({ 5: '' }, [
      ['old', 0],
      ['new', 0, 5],
      ['lost', 0, 9],
    ])
    await fixture.recover()
    assert.deepEqual(
      [0, 5, 9].map((base) => fixture.disk.exists(segmentPath(base))),
      [false, true, true],
    )
  })

  it('keeps a journal that the device cannot read at all', async () => {
    for (const names of [JOURNAL_FILES.slice(0, 1), MANIFEST_FILES]) {
      const fixture = await journalOf({}, [['abc', 0]])
      const { disk, world } = fixture
      for (const name of names) disk.breakSectors(`data/${name}`, 0, 1 << 20)
      await assert.rejects(fixture.recover(), { code: 'EIO' })
      assert.equal(await world.complete(fixture.journal.close()), false)
      for (const name of names) disk.restoreSectors(`data/${name}`)
      await fixture.recover()
      assert.equal(String(disk.peek(segmentPath())), 'abc')
    }
  })

  it('quarantines the entries of an outdated journal only if the log lacks them', async () => {
    for (const [stored, count] of [
      ['abc', 0],
      ['abd', 1],
      ['ab', 1],
    ] as const) {
      const fixture = await journalOf({ 0: stored }, [['abc', 0]])
      fixture.lastRun = 'another run'
      await fixture.recover()
      assert.equal(fixture.events('journal.records_quarantined'), count)
      assert.equal(String(fixture.disk.peek(segmentPath())), stored)
    }
  })

  it('keeps the entries while their segment rejects writes', async () => {
    for (const code of ['EIO', 'EMFILE'] as const) {
      const fixture = await journalOf({ 0: 'ab' }, [['cd', 2]])
      fixture.fail('write', 't-0/', code)
      await fixture.recover()
      await assert.rejects(prepare(fixture), { code })
      fixture.fail('write', 't-0/')
      await prepare(fixture)
      assert.equal(String(fixture.disk.peek(segmentPath())), 'abcd')
    }
  })

  it('takes neither a failed fsync nor a lack of file descriptors for a full disk', async () => {
    for (const code of ['ENOSPC', 'EMFILE'] as const) {
      const fixture = await journalOf({ 0: 'ab', 5: '' }, [
        ['b', 1],
        ['c', 0, 5],
      ])
      fixture.fail('open', segmentPath(), 'EMFILE')
      await fixture.recover()
      const failing = code === 'ENOSPC' ? 'sync' : 'open'
      let attempts = 0
      fixture.disk.fault = (operation, path) =>
        operation === failing && path === segmentPath() && ++attempts === 1 ? code : undefined
      await assert.rejects(prepare(fixture), { code })
    }
  })

  it('does not open a replayed log until the disk has space for its release', async () => {
    const fixture = await journalOf({ 0: 'ab' }, [['cd', 2]])
    fixture.fail('write', 't-0/', 'EMFILE')
    await fixture.recover()
    fixture.disk.fault = (operation, path) =>
      operation === 'write' && !path.includes('t-0/') ? 'ENOSPC' : undefined
    await assert.rejects(prepare(fixture), { code: 'ENOSPC' })
    fixture.disk.fault = () => undefined
    assert.equal(await prepare(fixture), undefined)
    assert.equal(String(fixture.disk.peek(segmentPath())), 'abcd')
  })

  const onFullDisk: [string, Record<number, string>, Entries, tail?: string][] = [
    [
      'continue the last segment',
      { 0: 'ab' },
      [
        ['abc', 0],
        ['de', 3],
      ],
      'cde',
    ],
    [
      'begin in an earlier segment',
      { 0: 'earlier', 5: 'a' },
      [
        ['lier', 3],
        ['abc', 0, 5],
      ],
      'bc',
    ],
    ['leave a gap', { 0: 'ab' }, [['de', 3]]],
    ['have no segment', {}, [['ab', 0]]],
    [
      'continue in a missing segment',
      { 0: 'ab' },
      [
        ['c', 2],
        ['d', 0, 5],
      ],
    ],
  ]
  for (const [name, segments, entries, tail] of onFullDisk) {
    it(`${tail ? 'serves' : 'waits with'} entries that ${name} on a full disk`, async () => {
      const fixture = await journalOf(segments, entries)
      const { disk } = fixture
      disk.quotaBytes = 0
      disk.fault = (operation, path) =>
        operation === 'open' && !disk.exists(path) && path.endsWith('.log') ? 'ENOSPC' : undefined
      await fixture.recover()
      if (tail === undefined) await assert.rejects(prepare(fixture), { code: 'ENOSPC' })
      else assert.equal(String((await prepare(fixture))?.bytes), tail)
    })
  }

  it('does not open a log on a full disk if an entry is in an unreadable block', async () => {
    const fixture = await journalOf({ 0: 'abc', 5: '' }, [
      ['b', 1],
      ['d', 0, 5],
    ])
    fixture.disk.breakSectors(segmentPath(), 0, BLOCK_BYTES)
    fixture.disk.quotaBytes = 0
    await fixture.recover()
    await assert.rejects(prepare(fixture), { code: 'ENOSPC' })
  })

  it('replays a journal if the last run of the node is not known', async () => {
    const fixture = await journalOf({}, [['abc', 0]])
    fixture.lastRun = undefined
    await fixture.recover()
    assert.equal(String(fixture.disk.peek(segmentPath())), 'abc')
  })

  it('keeps the entries of a missing log until they are quarantined', async () => {
    const fixture = await JournalFixture.start()
    await fixture.commit('abc', 0, 0, fixture.newLog('missing-0'))
    fixture.fail('makeDirectory', 'stray', 'EIO')
    await fixture.recover()
    fixture.fail('makeDirectory', 'stray')
    await fixture.recover()
    assert.equal(fixture.events('journal.records_quarantined'), 1)
  })

  it('replaces an unreadable block only if it has all of its bytes', async () => {
    for (const [text, position] of [
      ['ab', 0],
      ['bc', 1],
      ['abc', 0],
    ] as const) {
      const fixture = await journalOf({ 0: 'abc' }, [[text, position]])
      const { disk } = fixture
      disk.breakSectors(segmentPath(), 0, BLOCK_BYTES)
      // Some file systems read the last block even if a write covers all of it.
      disk.fault = (operation, path) =>
        operation === 'write' && path === segmentPath() && disk.sizeOf(path) > 0 ? 'EIO' : undefined
      await fixture.recover()
      assert.deepEqual(
        [String(disk.peek(segmentPath())), disk.exists(MARKER)],
        ['abc', text !== 'abc'],
      )
    }
  })

  it('does not open a log whose earlier segment still lacks entries', async () => {
    const fixture = await journalOf({ 0: 'ab' }, [
      ['c'.repeat(1000), 2],
      ['d', 0, 5],
    ])
    fixture.fail('write', segmentPath(), 'ENOSPC')
    await fixture.recover()
    await assert.rejects(prepare(fixture), { code: 'ENOSPC' })
  })

  it('quarantines an outdated entry of which the log lacks only trailing zeros', async () => {
    const fixture = await journalOf({ 0: 'ab' }, [['ab\0', 0]])
    fixture.lastRun = 'another run'
    await fixture.recover()
    assert.equal(fixture.events('journal.records_quarantined'), 1)
  })
})
