/** Every way in which a follower drops records, against every reason not to. */
import assert from 'node:assert/strict'
import type { RangeState } from '../../storage/log/repair/range-messages.ts'
import { pathOf, TINY } from '../../storage/log/write/testing/log-fixture.ts'
import { noCopy } from '../repair/range-copy.ts'
import { EPOCH, logOf, makeHole, ReplicaFixture } from '../testing/replica-fixture.ts'

const LOG = 'a1 b1 c1'

type Step = 'verify' | 'leave' | 'object' | 'copy' | 'read'

interface Drop {
  /** The steps that must succeed first. */
  readonly needs: readonly Step[]
  readonly endOffset: number
  prepare(): Promise<ReplicaFixture>
  start(fixture: ReplicaFixture): Promise<boolean>
}

async function doubting(
  kind: 'uncertain-end' | 'lost-start' | 'unrepairable',
): Promise<ReplicaFixture> {
  const fixture = new ReplicaFixture(await logOf(LOG, TINY)).lead({ leaderId: 1, isr: [1, 2] })
  fixture.log.integrity.report(kind === 'unrepairable' ? { kind, fromOffset: 2 } : { kind })
  return fixture
}

async function compacted(): Promise<ReplicaFixture> {
  return new ReplicaFixture(await logOf(LOG, { isCompacted: true }), { highWatermark: 3 }).lead({
    leaderId: 1,
  })
}

const refetch = ({ partition }: ReplicaFixture) => partition.end.dropForRefetch(EPOCH)
const cut = ({ partition }: ReplicaFixture) => partition.end.cut(1)
const committed = () => ReplicaFixture.following(LOG, { highWatermark: 3 })

const DROPS: Record<string, Drop> = {
  'an uncertain end': {
    needs: ['read', 'verify', 'leave'],
    endOffset: 2,
    prepare: () => doubting('uncertain-end'),
    start: refetch,
  },
  'an unrepairable range': {
    needs: ['verify', 'leave'],
    endOffset: 1,
    prepare: () => doubting('unrepairable'),
    start: refetch,
  },
  'a log without its start': {
    needs: ['verify', 'leave'],
    endOffset: 0,
    prepare: () => doubting('lost-start'),
    start: refetch,
  },
  'uncommitted records': {
    needs: ['read'],
    endOffset: 1,
    prepare: () => ReplicaFixture.following(LOG),
    start: cut,
  },
  'committed records': { needs: ['object', 'copy'], endOffset: 1, prepare: committed, start: cut },
  'a compacted log': { needs: ['object', 'copy'], endOffset: 0, prepare: compacted, start: cut },
  'unreadable records that the leader has': {
    needs: ['verify', 'leave'],
    endOffset: 0,
    async prepare() {
      const fixture = await ReplicaFixture.following(LOG)
      fixture.storage.disk.breakSectors(pathOf(0), 0, 4096)
      return fixture
    },
    start: cut,
  },
  'the records after a hole': {
    needs: ['copy'],
    endOffset: 1,
    async prepare() {
      const storage = await logOf(LOG, TINY)
      await makeHole(storage, 1)
      return new ReplicaFixture(storage).lead({ leaderId: 1 })
    },
    start: cut,
  },
  "a log that starts after the leader's end": {
    needs: ['object', 'copy'],
    endOffset: 0,
    async prepare() {
      const fixture = await committed()
      fixture.log.advanceLogStart(2)
      return fixture
    },
    start: ({ partition }) => partition.end.startOver(0, 1),
  },
}

type Obstacle = (fixture: ReplicaFixture) => unknown

function leaderResponds(state: RangeState, nextOffset = 3): Obstacle {
  return ({ deps }) => (deps.readRange = async () => noCopy(state, nextOffset))
}

/** Events after which a response no longer applies. */
const CHANGES: Obstacle[] = [
  (fixture) => fixture.lead({ leaderId: 1, leaderEpoch: EPOCH + 1 }),
  ({ partition }) => partition.close(),
]

function during(request: 'readRange' | 'onImpairment' | 'onLeaderLacks'): Obstacle[] {
  return CHANGES.map((change) => (fixture) => {
    const respond = async () => {
      change(fixture)
      return request === 'readRange' ? noCopy('INTACT', 3) : true
    }
    Object.assign(fixture.deps, { [request]: respond })
  })
}

const OBSTACLES: Record<Step, Obstacle[]> = {
  read: [({ storage }) => storage.fail('read', 'EMFILE')],
  verify: [
    leaderResponds('UNAVAILABLE'),
    leaderResponds('CORRUPT'),
    leaderResponds('UNPROVEN'),
    leaderResponds('INTACT', 0),
    (fixture) => fixture.lead({ leaderId: -1 }),
    ...during('readRange'),
  ],
  leave: [({ deps }) => (deps.onImpairment = async () => false), ...during('onImpairment')],
  object: [({ deps }) => (deps.onLeaderLacks = async () => false), ...during('onLeaderLacks')],
  copy: [
    ({ storage }) => storage.fail('makeDirectory', 'ENOSPC'),
    ...CHANGES.map(
      (change): Obstacle =>
        (fixture) =>
          fixture.deps.clock.after(1, () => change(fixture)),
    ),
  ],
}

describe('replication/follower/truncation', () => {
  for (const [name, { needs, endOffset, prepare, start }] of Object.entries(DROPS)) {
    it(`drops ${name} only after these steps: ${needs.join(', ')}`, async () => {
      for (const step of needs) {
        for (const [index, obstruct] of OBSTACLES[step].entries()) {
          const fixture = await prepare()
          obstruct(fixture)
          const result = [await fixture.done(start(fixture)), fixture.log.logEndOffset]
          assert.deepEqual(result, [false, 3], `obstacle ${index} of step ${step}`)
          if (step === 'verify') assert.deepEqual(fixture.reports, [])
        }
      }
      const fixture = await prepare()
      assert.deepEqual(
        [await fixture.done(start(fixture)), fixture.log.logEndOffset],
        [true, endOffset],
      )
      assert.equal(fixture.events('replica.records_quarantined'), Number(needs.includes('copy')))
    })
  }

  it('keeps known corruption on record while the leader is corrupt too', async () => {
    for (const kind of ['uncertain-end', 'lost-start', 'unrepairable'] as const) {
      const fixture = await doubting(kind)
      leaderResponds('CORRUPT')(fixture)
      await fixture.done(refetch(fixture))
      assert.deepEqual(
        fixture.log.integrity.doubts.map((doubt) => doubt.kind),
        [kind === 'uncertain-end' ? 'unverified-end' : kind],
      )
      assert.equal(fixture.partition.end.isUncertain, kind === 'uncertain-end')
    }
  })

  it("does not object to a new leader because of its predecessor's log", async () => {
    const fixture = await compacted()
    during('readRange')[0]!(fixture)
    assert.deepEqual([await fixture.done(cut(fixture)), fixture.reports], [false, []])
  })

  it('forgets which tombstones a compacted log had removed when it drops that log', async () => {
    const fixture = await compacted()
    fixture.log.tombstones.adopt(2)
    await fixture.done(cut(fixture))
    assert.equal(fixture.log.tombstones.from, 0)
  })

  it('objects and copies once, however often the leader reports a divergence', async () => {
    const fixture = await committed()
    const cuts = [cut(fixture), cut(fixture)]
    assert.deepEqual(await fixture.done(Promise.all(cuts)), [true, false])
    assert.deepEqual(fixture.reports, ['objection'])
  })

  it('waits before it repeats a copy that has failed', async () => {
    const fixture = await committed()
    fixture.storage.fail('makeDirectory', 'ENOSPC')
    await fixture.done(cut(fixture))
    fixture.storage.heal()
    assert.equal(await fixture.done(cut(fixture)), false)
    await fixture.run(5000)
    assert.deepEqual(await fixture.done(Promise.all([cut(fixture), cut(fixture)])), [true, false])
  })

  it('does not retry after a programming error', async () => {
    for (const name of [
      'an uncertain end',
      'uncommitted records',
      "a log that starts after the leader's end",
    ]) {
      const fixture = await DROPS[name]!.prepare()
      fixture.injectBug()
      await assert.rejects(fixture.done(DROPS[name]!.start(fixture)), TypeError)
    }
  })

  it('starts no copy for a replica that is closed', async () => {
    const fixture = await DROPS['the records after a hole']!.prepare()
    fixture.partition.close()
    const operations = fixture.storage.heal()
    assert.deepEqual([await fixture.done(cut(fixture)), operations], [false, []])
  })

  it('keeps the committed part of a compacted log, and does not object', async () => {
    const storage = await logOf(LOG, { isCompacted: true })
    const fixture = new ReplicaFixture(storage, { highWatermark: 1 }).lead({ leaderId: 1 })
    await fixture.done(cut(fixture))
    assert.deepEqual([storage.read(), fixture.reports], ['a', []])
  })

  it('keeps the segments before an unreadable one', async () => {
    const storage = await logOf('a1 b1 c1 d1', { segmentBytes: 150 })
    const fixture = new ReplicaFixture(storage).lead({ leaderId: 1 })
    storage.disk.breakSectors(pathOf(2), 0, 4096)
    await fixture.done(fixture.partition.end.cut(3))
    assert.equal(storage.read(), 'ab')
  })

  it('drops nothing from a log that is no longer in doubt', async () => {
    const fixture = await committed()
    assert.equal(await fixture.done(refetch(fixture)), false)
  })

  it('accepts an incomplete copy only after six failures to read its own log', async () => {
    const storage = await logOf(LOG, TINY)
    const fixture = new ReplicaFixture(storage, { highWatermark: 3 }).lead({ leaderId: 1 })
    storage.disk.breakSectors(pathOf(2), 0, 4096)
    for (let attempt = 0; attempt <= 8; attempt++) {
      storage.heal()
      if (attempt === 0) storage.fail('makeDirectory', 'EIO')
      if (attempt === 1) storage.fail('read', 'EMFILE', pathOf(2))
      assert.equal(await fixture.done(cut(fixture)), attempt === 8, `attempt ${attempt}`)
      await fixture.run(5000)
    }
  })

  it('drops an unreadable range that begins before the log start offset', async () => {
    for (const isDiverged of [true, false]) {
      const fixture = await ReplicaFixture.following(LOG)
      const { log, partition, storage } = fixture
      log.advanceLogStart(1)
      storage.disk.breakSectors(pathOf(0), 0, 4096)
      if (!isDiverged) log.integrity.report({ kind: 'unrepairable', fromOffset: 0 })
      assert.ok(await fixture.done(isDiverged ? partition.end.cut(2) : refetch(fixture)))
      assert.deepEqual([partition.state, log.sizeBytes()], ['following', 0])
    }
  })

  it('copies the records after an unreadable hole at the first attempt', async () => {
    const fixture = await DROPS['the records after a hole']!.prepare()
    fixture.storage.disk.breakSectors(pathOf(1), 0, 4096)
    assert.ok(await fixture.done(cut(fixture)))
    assert.equal(fixture.events('replica.records_quarantined'), 1)
  })
})
