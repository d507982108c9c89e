/** Unreadable blocks, and files that shrink or vanish, are repaired like wrong bytes. */

import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { finish } from '../../../base/slices.ts'
import { seeds, shortOrLong, variants } from '../../../base/testing/test-run.ts'
import { replicaSymptoms } from '../../../node/health/rules/replicas.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'
import { CorruptedTopic, DAMAGE_KINDS } from './corrupted-topic.ts'
import { Operated } from './operated-cluster.ts'

const ALL = [1, 2, 3]

function story(
  name: string,
  replicas: readonly number[],
  play: (topic: CorruptedTopic, all: Operated) => Promise<void>,
  settings: Readonly<Record<string, string>> = {},
): void {
  it(name, async () => {
    const settingsOf = () => ({
      'log.journal.enable': 'false',
      'offsets.topic.num.partitions': '2',
      'transaction.state.log.num.partitions': '2',
      ...settings,
    })
    const begin = async (all: Operated) => {
      await all.make('t', [...replicas], Math.min(2, replicas.length))
      const topic = new CorruptedTopic(all, 't')
      topic.valueBytes = 1500
      await topic.configure({ 'segment.ms': '100' })
      try {
        await play(topic, all)
      } catch (error) {
        if (error instanceof Error) error.message += `\n${topic.faults.join('\n')}`
        throw error
      }
    }
    await Operated.play(name, begin, { nodes: 3, settingsOf })
  })
}

const doubts = (topic: CorruptedTopic, id: number) => {
  return topic.replica(id)!.log.integrity.doubts.map(({ kind }) => kind)
}

describe('chaos-tests/sim: unreadable and lost files', () => {
  for (const how of variants(['running', 'clean', 'kill', 'kill-late'])) {
    story(`each replica has a different unreadable block (${how})`, ALL, async (topic, all) => {
      await topic.write(60)
      await topic.stop(how === 'running' ? [] : ALL, how === 'running' ? 'kill' : how)
      for (const [i, offset] of [22, 29, 36].entries()) topic.breakBlock(ALL[i]!, offset)
      if (how !== 'running') await all.start(...ALL)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
      await topic.repaired()
      for (const id of ALL) {
        assert.equal(topic.events(id, 'log.range_repaired').length, 1)
        assert.deepEqual(doubts(topic, id), [])
      }
    })
  }

  for (const code of variants(['EACCES', 'EMFILE'])) {
    story(`a leader whose reads fail with ${code} gives way`, ALL, async (topic, all) => {
      await topic.write(30)
      await topic.stop(ALL, 'clean')
      await all.start(...ALL)
      await topic.write(1)
      const { leader } = all.partition('t')!
      const { disk } = all.node(leader).host
      const first = topic.files(leader).find((path) => path.endsWith('.log'))
      disk.fault = (operation, path) => (operation === 'read' && path === first ? code : undefined)
      assert.deepEqual(await topic.read(), topic.values)
      assert.notEqual(all.partition('t')!.leader, leader)
      disk.fault = () => undefined
      await topic.repaired()
    })
  }

  story('a read error that passes loses nothing of the only replica', [1], async (topic, all) => {
    await topic.transact(30, new SimRandom(1), 1000)
    topic.scan(1)
    const path = topic.breakBlock(1, 5)
    await all.until('it is found', () => doubts(topic, 1).includes('hole'))
    await all.cluster.sim.runFor(20_000)
    assert.deepEqual(doubts(topic, 1), ['hole'])
    all.node(1).host.disk.restoreSectors(path)
    await topic.repaired()
    assert.deepEqual(await topic.read(), topic.values)
  })

  story('unreadable records that no other replica has are not dropped', ALL, async (topic, all) => {
    await topic.write(20)
    await topic.stop(ALL, 'clean')
    topic.breakBlock(1, 2)
    const path = topic.breakBlock(1, 12)
    for (const id of [2, 3]) topic.flip(id, 12)
    await all.start(...ALL)
    await all.cluster.sim.runFor(30_000)
    all.node(1).host.disk.restoreSectors(path)
    await topic.repaired()
    assert.deepEqual(await topic.read(), topic.values)
  })

  for (const how of variants(['kill', 'kill-late'])) {
    story(
      `recovery does not truncate an end that it cannot read (${how})`,
      [1],
      async (topic, all) => {
        await topic.write(10)
        if (how === 'kill-late') await all.cluster.sim.runFor(6000)
        await topic.write(1)
        await topic.stop([1], 'kill')
        const path = topic.breakBlock(1, 10)
        await all.start(1)
        const { store } = all.node(1).running!
        assert.equal(store.doubtsOf('t', 0)[0]?.kind, 'unreadable')
        all.kill(1)
        all.node(1).host.disk.restoreSectors(path)
        await all.start(1)
        await all.until('it leads', () => topic.replica(1)?.isLeader === true)
        assert.deepEqual(await topic.read(), topic.values)
      },
    )
  }

  story(
    'a replica drops an end that it cannot read once another leads',
    ALL,
    async (topic, all) => {
      await topic.write(10)
      await topic.stop(ALL, 'kill')
      topic.breakBlock(1, 9)
      await all.start(...ALL)
      await topic.write(1)
      await topic.repaired()
      await topic.keepOnly(1)
      assert.deepEqual(await topic.read(), topic.values)
    },
  )

  for (const name of ['segment', 'journal', 'manifests']) {
    for (const end of variants(['clean', 'power loss'])) {
      if (name === 'segment' && end === 'power loss') continue // The node has no time to react.
      const play = async (topic: CorruptedTopic, all: Operated) => {
        const { disk } = all.node(1).host
        await topic.configure({ 'segment.ms': '100000' })
        await topic.write(5)
        await all.cluster.sim.runFor(500) // The journal is created on first use.
        await topic.write(5)
        const pattern = name === 'journal' ? /^\.journal/ : /^write-ahead/
        const paths =
          name === 'segment'
            ? topic.files(1).filter((path) => path.endsWith('.log'))
            : disk
                .list(DATA_DIRECTORY)
                .flatMap((one) => (pattern.test(one.name) ? `${DATA_DIRECTORY}/${one.name}` : []))
        assert.ok(paths.length > 0)
        for (const path of paths) {
          disk.replace(path, name === 'segment' ? disk.copy(path) : undefined)
        }
        await topic.write(10)
        await topic.stop([1], end === 'clean' ? 'clean' : 'kill')
        disk.powerLoss()
        await all.start(1)
        await all.until('it leads', () => topic.replica(1)?.isLeader === true)
        assert.deepEqual(await topic.read(), topic.values)
      }
      story(`no write is lost after the ${name} left its path (${end})`, [1], play, {
        'log.journal.enable': 'true',
      })
    }
  }

  for (const suffix of variants(['.log', '.index', '.timeindex', '.sums'])) {
    story(`appends continue if the active ${suffix} is unreadable`, ALL, async (topic, all) => {
      await topic.configure({ 'segment.ms': '1000000' })
      await topic.write(10)
      await topic.stop(ALL, 'clean')
      const { disk } = all.node(1).host
      const path = topic.files(1).findLast((one) => one.endsWith(suffix))!
      disk.breakSectors(path, disk.sizeOf(path) - 1, 1)
      await all.start(...ALL)
      await topic.write(10)
      await topic.repaired()
      await topic.stop([1], 'clean')
      await all.start(1)
      assert.deepEqual(topic.events(1, 'log.offline'), [])
      await topic.keepOnly(1)
      assert.deepEqual(await topic.read(), topic.values)
    })
  }

  for (const how of variants(['clean', 'kill-late'])) {
    for (const later of [1, 10]) {
      story(`an old epoch checkpoint lacks ${later} batches (${how})`, ALL, async (topic, all) => {
        const { disk } = all.node(1).host
        await topic.write(10)
        await topic.stop([1], 'clean')
        const paths = topic.files(1).filter((path) => path.includes('leader-epoch'))
        const copies = paths.map((path) => disk.copy(path))
        await all.start(1)
        await topic.write(later)
        await topic.repaired()
        for (const id of [2, 3, 1]) await topic.stop([id], how)
        for (const [i, path] of paths.entries()) disk.replace(path, copies[i])
        await all.start(...ALL)
        await topic.write(1)
        await topic.repaired()
        assert.deepEqual(await topic.read(), topic.values)
        for (const id of ALL) assert.ok(!all.logs(id).some((name) => name.endsWith('stray')))
      })
    }
  }

  for (const how of ['is removed', 'has a bad block that the page cache hides']) {
    const play = async (topic: CorruptedTopic, all: Operated) => {
      await topic.write(30)
      topic.scan(1)
      await all.cluster.sim.runFor(15_000)
      for (const offset of [5, 25]) {
        if (how === 'is removed') topic.deleteSegment(1, offset)
        else topic.breakBlock(1, offset, true)
      }
      await all.until('both are saved', () => topic.events(1, 'log.segment_rewritten').length === 2)
      all.kill(1)
      all.node(1).host.disk.powerLoss()
      await all.start(1)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
    }
    const settings =
      how === 'is removed'
        ? { 'log.scrub.bytes.per.second': '0' }
        : { 'log.scrub.interval.ms': '5000' }
    story(`the only replica saves an open file that ${how}`, [1], play, settings)
  }

  const journaled = { 'log.journal.enable': 'true' }
  for (const offset of [11]) {
    const play = async (topic: CorruptedTopic, all: Operated) => {
      await topic.configure({ 'segment.ms': '3600000' })
      await topic.write(10)
      // The journal's entries then begin in the middle of a block.
      await topic.stop(ALL, 'clean')
      await all.start(...ALL)
      await topic.write(20)
      await topic.stop(ALL, 'kill')
      topic.breakBlock(1, offset)
      topic.breakBlock(2, 29)
      await all.start(...ALL)
      await topic.write(1)
      await topic.repaired()
      for (const id of ALL) assert.ok(topic.replica(id) !== undefined)
      assert.deepEqual(await topic.read(), topic.values)
    }
    story(`the journal is replayed around an unreadable batch ${offset}`, ALL, play, journaled)
  }

  for (const replicas of [[1], ALL]) {
    const name = `one of ${replicas.length} replicas restores its removed directory`
    story(name, replicas, async (topic, all) => {
      const { disk } = all.node(1).host
      const directory = `${DATA_DIRECTORY}/t-0`
      await topic.write(5)
      await all.cluster.sim.runFor(15_000)
      const topicId = disk.peek(`${directory}/partition.metadata`)
      disk.replace(directory, undefined)
      await all.until('it is saved', () => topic.events(1, 'log.segment_rewritten').length > 0)
      await topic.write(20)
      await topic.repaired()
      all.kill(1)
      disk.powerLoss()
      await all.start(1)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
      assert.deepEqual(disk.peek(`${directory}/partition.metadata`), topicId)
    })
  }

  story(
    'a leader that cannot open a segment hands over, and reports it',
    ALL,
    async (topic, all) => {
      await topic.write(30)
      await topic.stop(ALL, 'clean')
      await all.start(...ALL)
      await topic.write(1)
      const { leader } = all.partition('t')!
      const { host, running } = all.node(leader)
      const first = topic.files(leader).find((path) => path.endsWith('.log'))
      host.disk.fault = (operation, path) =>
        operation === 'open' && path === first ? 'EACCES' : undefined
      assert.deepEqual(await topic.read(), topic.values)
      assert.notEqual(all.partition('t')!.leader, leader)
      const { partitions, store } = running!
      const coordinators = { phase: () => undefined }
      const symptoms = () =>
        finish(replicaSymptoms({ nodeId: leader, partitions, store, coordinators })).map(
          ({ kind }) => kind,
        )
      assert.deepEqual(symptoms(), ['corrupt-records'])
      host.disk.fault = () => undefined
      await topic.repaired()
      assert.deepEqual(symptoms(), [])
    },
  )

  story('a log that loses a recent segment is reported as truncated', ALL, async (topic, all) => {
    await topic.write(30, 10)
    await topic.stop([1], 'kill')
    topic.deleteSegment(1, 15)
    const { disk } = all.node(1).host
    let isMarked = false
    disk.fault = (operation, path) => {
      const isMarker = operation === 'rename' && path.endsWith('t-0/end-cut.tmp')
      isMarked ||= isMarker && Number(disk.peek(path)) > 0
      return undefined
    }
    await all.start(1)
    assert.ok(isMarked)
    await topic.repaired()
    await topic.keepOnly(1)
    assert.deepEqual(await topic.read(), topic.values)
  })

  for (const how of ['clean', 'power loss'] as const) {
    const play = async (topic: CorruptedTopic, all: Operated) => {
      const random = new SimRandom(how)
      const { disk } = all.node(1).host
      const filesBelow = (directory: string): string[] =>
        disk.list(directory).flatMap(({ name, isDirectory }) => {
          const path = `${directory}/${name}`
          return isDirectory ? filesBelow(path) : disk.sizeOf(path) > 0 ? [path] : []
        })
      const kindOf = (path: string) => path.replace(/\d+/g, '')
      // Without its identity, a directory could be another node's. The operator must restore it.
      const tried = new Set([`${DATA_DIRECTORY}/meta.properties`])
      await topic.transact(20, random, 1000)
      for (;;) {
        await topic.write(4, 2)
        await topic.stop([1], how === 'clean' ? 'clean' : 'kill')
        disk.powerLoss()
        const path = filesBelow(DATA_DIRECTORY).find((one) => {
          return !tried.has(kindOf(one)) && !/__(consumer|transaction)|damaged/.test(one)
        })
        if (path === undefined) break
        tried.add(kindOf(path))
        topic.faults.push(path)
        disk.breakSectors(path, random.below(Math.min(disk.sizeOf(path), 8192)), 1)
        await all.start(1)
        await all.until('all are in sync', () => all.partition('t')!.isr.length === 3)
        assert.ok(topic.replica(1), 'the replica is online')
      }
      assert.ok(tried.size > 15, [...tried].join())
      await all.start(1)
      await topic.repaired()
      await topic.keepOnly(1)
      assert.deepEqual(await topic.read(), topic.values)
    }
    story(`a node recovers from an unreadable block in each kind of file (${how})`, ALL, play, {
      'log.journal.enable': 'true',
      'metadata.log.max.record.bytes.between.snapshots': '4096',
    })
  }

  for (const seed of seeds(shortOrLong(1, 4))) {
    story(`random damage to all replicas, seed ${seed}`, ALL, async (topic, all) => {
      const random = new SimRandom(`damage/${seed}`)
      const isRunning = seed % 2 === 0
      await topic.transact(60, random, 1000)
      await topic.stop(isRunning ? [] : ALL, isRunning ? 'kill' : 'clean')
      for (let i = 0; i < 9; i++) topic.corruptRandomly(ALL[i % 3]!, random, DAMAGE_KINDS)
      if (!isRunning) await all.start(...ALL)
      await topic.write(1)
      assert.deepEqual(await topic.read(), topic.values)
      await topic.repaired()
      await topic.stop(ALL, 'kill')
      await all.start(...ALL)
      await topic.repaired()
      await topic.keepOnly(random.pick(ALL))
      assert.deepEqual(await topic.read(), topic.values)
    })
  }
})
