import assert from 'node:assert/strict'
import { SimRandom } from '../../../base/sim/random.ts'
import { seeds, shortOrLong } from '../../../base/testing/test-run.ts'
import { baseOffsetAt, batchSizeAt, RECORDS_AT } from '../../../base/wire/batch/batch-layout.ts'
import { newUuid } from '../../../kafka/metadata/identity/meta-properties.ts'
import { quarantineLog, VOTER_ID } from '../../../kafka/metadata/identity/voter-identity.ts'
import { parseQuorumState, QUORUM_STATE } from '../../../kafka/metadata/quorum/quorum-state.ts'
import { METADATA_LOG } from '../../../kafka/metadata/quorum/raft-log.ts'
import { DATA_DIRECTORY } from '../runner/cluster.ts'
import { Operated, type OperatedOptions } from './operated-cluster.ts'

const LOG = `${DATA_DIRECTORY}/${METADATA_LOG}`
const STATE = `${DATA_DIRECTORY}/${QUORUM_STATE}`
const TOPICS = ['alpha', 'bravo', 'charlie', 'delta']
const VOTERS = [1, 2, 3]
const SEEDS = seeds(shortOrLong(1, 4))
const WITH_SNAPSHOTS = {
  settingsOf: () => ({ 'metadata.log.max.record.bytes.between.snapshots': '1024' }),
}

/** A cluster with four topics, whose nodes are stopped to corrupt their metadata. */
class Scenario {
  readonly operated: Operated
  readonly ids: number[]
  readonly random: SimRandom
  #values: string[] = []

  constructor(operated: Operated, seed: string) {
    this.operated = operated
    this.ids = operated.cluster.nodes.map(({ id }) => id)
    this.random = new SimRandom(seed)
  }

  static play(
    seed: string,
    options: OperatedOptions & { readonly idleMs?: number },
    story: (scenario: Scenario) => Promise<void>,
  ): Promise<void> {
    const prepare = async (operated: Operated) => {
      const scenario = new Scenario(operated, seed)
      for (const topic of TOPICS) await operated.make(topic, scenario.ids.slice(0, 3))
      scenario.#values = await operated.write('delta', 5)
      await operated.cluster.sim.runFor(options.idleMs ?? 1500)
      await story(scenario)
    }
    return Operated.play(seed, prepare, { nodes: 3, ...options })
  }

  disk(id: number) {
    return this.operated.node(id).host.disk
  }

  file(id: number, suffix: string): string {
    const { name } = this.disk(id)
      .list(LOG)
      .find((one) => one.name.endsWith(suffix))!
    return `${LOG}/${name}`
  }

  batches(id: number, suffix = '.log') {
    const bytes = this.disk(id).readFile(this.file(id, suffix))
    const batches = []
    for (let at = 0; at < bytes.length; at += batchSizeAt(bytes, at)) {
      const data = bytes.subarray(at, at + batchSizeAt(bytes, at))
      batches.push({ at, data, offset: baseOffsetAt(bytes, at) })
    }
    return batches
  }

  /**
   * Flips one bit in each of the batches at `indexes`, where -1 means the last batch. Half of the
   * flips are aimed at the batch header.
   */
  flip(id: number, ...indexes: number[]): void {
    const batches = this.batches(id)
    for (const index of indexes) {
      const { at, data } = batches.at(index)!
      const within = this.random.below(this.random.chance(0.5) ? RECORDS_AT : data.length)
      this.disk(id).flip(this.file(id, '.log'), at + within)
    }
  }

  /** Stops the voters, and leaves each with the same snapshot and only the entries after it. */
  async keepOnlySnapshot(): Promise<void> {
    this.operated.kill(...VOTERS)
    const path = this.file(1, '.checkpoint')
    const snapshot = this.disk(1).readFile(path)
    const base = path.slice(LOG.length + 1, LOG.length + 21)
    for (const id of VOTERS) {
      const later = this.batches(id).filter(({ offset }) => offset >= Number(base))
      await this.operated.onDisk(id, async (disk) => {
        for (const { name } of disk.list(LOG)) await disk.remove(`${LOG}/${name}`)
        await disk.replaceFile(path, snapshot)
        await disk.replaceFile(`${LOG}/${base}.log`, Buffer.concat(later.map(({ data }) => data)))
      })
    }
  }

  flipSnapshot(id: number, index: number): void {
    const { at } = this.batches(id, '.checkpoint').at(index)!
    this.disk(id).flip(this.file(id, '.checkpoint'), at + RECORDS_AT + 4)
  }

  corruptVote(id: number): void {
    for (const at of [20, 4116]) this.disk(id).flip(STATE, at)
  }

  /** Truncates the log before the batch with this index. */
  truncate(id: number, index: number): void {
    this.disk(id).shorten(this.file(id, '.log'), this.batches(id).at(index)!.at)
  }

  /** Creates the topic `echo` while voter 3 is down, then kills the other voters. */
  async commitWithoutThirdVoter(idleMs: number): Promise<void> {
    const { operated } = this
    operated.kill(3)
    await operated.until('a controller', () => operated.image !== undefined)
    await operated.cluster.sim.runFor(1500)
    await operated.make('echo', [1, 2])
    await operated.cluster.sim.runFor(idleMs)
    operated.kill(1, 2)
  }

  /** The fields of the node's first `metadata.repair_blocked` line. */
  blocked(id: number) {
    return this.events(id, 'metadata.repair_blocked')[0]!.fields
  }

  /** The index of the batch that created the topic. */
  creationOf(topic: string): number {
    return this.batches(1).findIndex(({ data }) => data.includes(topic))
  }

  events(id: number, event: string) {
    return this.operated.node(id).host.logLines.filter(({ fields }) => fields['event'] === event)
  }

  async expectTopics(topics = TOPICS): Promise<void> {
    const names = [...this.operated.image!.topics.keys()].filter((one) => !one.startsWith('__'))
    assert.deepEqual(names.sort(), topics)
    assert.deepEqual(await this.operated.read('delta'), this.#values)
  }

  /**
   * Starts the nodes, and checks that all metadata is recovered, that every node kept its voter
   * identity, and that another restart finds no corruption.
   */
  async expectRepair(ids = this.ids): Promise<void> {
    const { operated } = this
    await operated.start(...ids)
    await this.expectTopics()
    const found = () => ids.map((id) => this.events(id, 'metadata.log_corrupt').length)
    const before = found()
    operated.kill(...ids)
    await operated.start(...ids)
    assert.deepEqual(found(), before)
    for (const id of ids) assert.ok(!this.disk(id).exists(`${DATA_DIRECTORY}/${VOTER_ID}`))
  }

  /** Starts the nodes, and checks that they wait without electing a leader. */
  async expectWait(...ids: number[]): Promise<void> {
    this.operated.boot(...ids)
    await this.operated.cluster.sim.runFor(10_000)
    assert.equal(this.operated.cluster.controller()?.id, undefined)
  }
}

describe('simulation: corrupt metadata logs', () => {
  it('repairs flipped bits in different batches of every node', async () => {
    for (const seed of SEEDS) {
      const options = { nodes: seed % 4 < 2 ? 3 : 5, idleMs: seed % 2 === 0 ? 1500 : 50 }
      await Scenario.play(`flips-${seed}`, options, async (scenario) => {
        const { ids, random, operated } = scenario
        operated.kill(...ids)
        const intactOn = scenario.batches(1).map(() => VOTERS[random.below(3)])
        for (const id of ids) {
          const indexes = [...intactOn.keys()]
          scenario.flip(id, ...indexes.filter((i) => intactOn[i] !== id && random.chance(0.25)))
        }
        await scenario.expectRepair()
      })
    }
  })

  it('repairs a different unreadable block on every node', async () => {
    await Scenario.play('unreadable', {}, async (scenario) => {
      for (let i = 0; i < 30; i++) await scenario.operated.make(`__pad-${i}`, [1], 1)
      await scenario.operated.cluster.sim.runFor(500)
      scenario.operated.kill(...VOTERS)
      for (const id of VOTERS) {
        const path = scenario.file(id, '.log')
        assert.ok(scenario.disk(id).sizeOf(path) > 8192)
        scenario.disk(id).breakSectors(path, (id - 1) * 4096, 1)
        scenario.disk(id).breakSectors(STATE, (id % 2) * 4096, 1)
      }
      await scenario.expectRepair()
      const [line] = scenario.events(1, 'metadata.log_corrupt')
      assert.match(String(line?.fields['unreadableFiles']), /0\.log$/)
    })
  })

  for (const target of ['.log', '.checkpoint', QUORUM_STATE]) {
    for (const damage of ['is removed', 'shrinks', 'is unreadable']) {
      it(`survives on one node if ${target} ${damage} while it runs`, async () => {
        const options = {
          nodes: 1,
          voterIds: [1],
          ...(target === '.checkpoint' ? WITH_SNAPSHOTS : {}),
        }
        await Operated.play(
          damage,
          async (operated) => {
            const scenario = new Scenario(operated, damage)
            for (const topic of TOPICS) await operated.make(topic, [1], 1)
            await operated.cluster.sim.runFor(1500)
            const disk = scenario.disk(1)
            const path = target === QUORUM_STATE ? STATE : scenario.file(1, target)
            if (damage === 'is removed') disk.replace(path, undefined)
            else if (damage === 'shrinks') disk.shorten(path, 100)
            else disk.breakSectors(path, 0, 1, true)
            if (damage === 'is unreadable') await operated.ask(operated.node(1).running!.stop())
            else await operated.cluster.sim.runFor(6000)
            operated.kill(1)
            disk.powerLoss()
            await operated.start(1)
            assert.deepEqual([...operated.image!.topics.keys()].sort(), TOPICS)
            assert.ok(parseQuorumState(disk.readFile(STATE))!.term > 1)
          },
          options,
        )
      })
    }
  }

  it('repairs the last batch and a middle one while the third voter is down', async () => {
    for (const seed of SEEDS) {
      await Scenario.play(`last-${seed}`, {}, async (scenario) => {
        scenario.operated.kill(...VOTERS)
        scenario.flip(2, scenario.creationOf('bravo'))
        scenario.flip(1, -1)
        await scenario.expectRepair([1, 2])
      })
    }
  })

  it('repairs all voters from the only intact copy, which an observer has', async () => {
    await Scenario.play('observer', { nodes: 5 }, async (scenario) => {
      scenario.operated.kill(...scenario.ids)
      const index = scenario.creationOf('bravo')
      for (const id of [1, 2, 3, 4]) scenario.flip(id, index, -1)
      scenario.flip(5, index + 1)
      await scenario.expectRepair()
    })
  })

  it('repairs a missing segment, a shortened one and a flipped bit together', async () => {
    await Scenario.play('segments', {}, async (scenario) => {
      scenario.operated.kill(...VOTERS)
      const index = scenario.creationOf('charlie')
      scenario.disk(2).shorten(scenario.file(2, '.log'), scenario.batches(2)[index + 1]!.at)
      scenario.disk(1).replace(scenario.file(1, '.log'), undefined)
      scenario.flip(3, index)
      await scenario.expectRepair()
    })
  })

  it('repairs corrupt and missing snapshots from the one that is left', async () => {
    await Scenario.play('snapshots', WITH_SNAPSHOTS, async (scenario) => {
      scenario.operated.kill(...VOTERS)
      for (const id of VOTERS) scenario.flip(id, 1)
      scenario.disk(1).flip(scenario.file(1, '.checkpoint'), 300)
      scenario.disk(2).replace(scenario.file(2, '.checkpoint'), undefined)
      await scenario.expectRepair()
    })
  })

  it('repairs a snapshot that is corrupt in a different batch on every node', async () => {
    await Scenario.play('snapshot-batches', WITH_SNAPSHOTS, async (scenario) => {
      await scenario.keepOnlySnapshot()
      for (const id of VOTERS) scenario.flipSnapshot(id, id - 1)
      await scenario.expectRepair()
    })
  })

  it('recovers from the intact batches of a snapshot that no node has whole', async () => {
    await Scenario.play('snapshot-part', WITH_SNAPSHOTS, async (scenario) => {
      const { operated } = scenario
      await scenario.keepOnlySnapshot()
      for (const id of VOTERS) scenario.flipSnapshot(id, 0)
      await scenario.expectWait(...VOTERS)
      operated.kill(...VOTERS)
      assert.equal((await operated.recover(1)).lost[0]?.isPartial, true)
      await operated.start(...VOTERS)
      await scenario.expectTopics()
    })
  })

  it('elects no voter that lacks a committed entry whose intact copy is offline', async () => {
    for (const kind of ['flipped', 'truncated']) {
      await Scenario.play(`stale-${kind}`, {}, async (scenario) => {
        const { operated } = scenario
        operated.kill(3)
        await operated.until('a controller', () => operated.image !== undefined)
        await operated.make('echo', [1, 2])
        await operated.cluster.sim.runFor(1500)
        operated.kill(1, 2)
        const index = scenario.creationOf('echo')
        if (kind === 'flipped') scenario.flip(1, index)
        else scenario.disk(1).shorten(scenario.file(1, '.log'), scenario.batches(1)[index]!.at)
        await scenario.expectWait(1, 3)
        assert.deepEqual(
          scenario.events(1, 'metadata.repair_blocked')[0]?.fields['waitingFor'],
          [2],
        )
        await operated.start(...VOTERS)
        await scenario.expectTopics([...TOPICS, 'echo'])
      })
    }
  })

  it('keeps an entry that one voter loses just after it was committed', async () => {
    for (const kind of ['zeroed', 'truncated']) {
      await Scenario.play(`recent-${kind}`, {}, async (scenario) => {
        await scenario.commitWithoutThirdVoter(0)
        const index = scenario.creationOf('echo')
        const { at } = scenario.batches(1)[index]!
        const path = scenario.file(1, '.log')
        if (kind === 'truncated') scenario.truncate(1, index)
        else {
          const bytes = Buffer.from(scenario.disk(1).readFile(path)).fill(0, at)
          await scenario.operated.onDisk(1, (disk) => disk.replaceFile(path, bytes))
        }
        await scenario.expectWait(1, 3)
        await scenario.operated.start(...VOTERS)
        await scenario.expectTopics([...TOPICS, 'echo'])
      })
    }
  })

  it('does not take an empty or missing vote for that of a new node', async () => {
    for (const kind of ['empty', 'missing']) {
      await Scenario.play(`vote-${kind}`, {}, async (scenario) => {
        await scenario.commitWithoutThirdVoter(1500)
        scenario.truncate(1, scenario.creationOf('echo'))
        if (kind === 'empty') scenario.disk(1).shorten(STATE, 0)
        else scenario.disk(1).replace(STATE, undefined)
        await scenario.expectWait(1, 3)
        assert.equal(scenario.blocked(1)['cause'], 'vote_lost')
        await scenario.operated.start(...VOTERS)
        await scenario.expectTopics([...TOPICS, 'echo'])
      })
    }
  })

  it('repairs the end of one log while another voter has lost its vote', async () => {
    await Scenario.play('vote-and-end', {}, async (scenario) => {
      await scenario.commitWithoutThirdVoter(1500)
      scenario.truncate(1, scenario.creationOf('echo'))
      scenario.corruptVote(2)
      await scenario.operated.start(...VOTERS)
      await scenario.expectTopics([...TOPICS, 'echo'])
    })
  })

  it('waits if the voters with an entry have both lost it, and one its vote too', async () => {
    await Scenario.play('vote-and-both-ends', {}, async (scenario) => {
      await scenario.commitWithoutThirdVoter(0)
      const index = scenario.creationOf('echo')
      for (const id of [1, 2]) scenario.truncate(id, index)
      scenario.corruptVote(2)
      await scenario.expectWait(...VOTERS)
      assert.equal(scenario.blocked(1)['cause'], 'entries_lost')
    })
  })

  it('names the node to recover from if most voters have lost their vote', async () => {
    await Scenario.play('votes', {}, async (scenario) => {
      const { operated } = scenario
      await scenario.commitWithoutThirdVoter(1500)
      scenario.truncate(1, scenario.creationOf('echo'))
      for (const id of [1, 2]) scenario.corruptVote(id)
      await scenario.expectWait(...VOTERS)
      for (const id of [1, 2]) {
        const { cause, recoverOn } = scenario.blocked(id)
        assert.deepEqual({ cause, recoverOn }, { cause: 'quorum_lost', recoverOn: 2 })
      }
      operated.kill(...VOTERS)
      assert.deepEqual((await operated.recover(2)).lost, [])
      await operated.start(...VOTERS)
      await scenario.expectTopics([...TOPICS, 'echo'])
    })
  })

  it('does not report offsets as lost while it only waits for a voter', async () => {
    await Scenario.play('end-unknown', {}, async (scenario) => {
      scenario.operated.kill(...VOTERS)
      scenario.truncate(1, -1)
      await scenario.expectWait(1, 2)
      const { cause, offsets, waitingFor } = scenario.blocked(1)
      assert.deepEqual([cause, offsets, waitingFor], ['end_unknown', '', [3]])
    })
  })

  it('survives a power loss at any step of the repair', async () => {
    await Scenario.play('power', {}, async (scenario) => {
      const { operated } = scenario
      operated.kill(...VOTERS)
      for (const id of VOTERS) scenario.flip(id, 4 + id)
      operated.boot(2, 3)
      const { host } = operated.node(1)
      for (let step = 0; scenario.disk(1).exists(`${LOG}.damaged`) === false; step++) {
        assert.ok(step < 200, 'the repair completes')
        let operations = 0
        host.disk.fault = (operation, path) => {
          if (operation === 'write' && path.startsWith(`${LOG}.repairing`)) operations++
          return undefined
        }
        operated.boot(1)
        const isStaging = () => operations > 0 || host.disk.exists(`${LOG}.repaired`)
        for (let ms = 0; ms < 5000 && !isStaging(); ms++) await operated.cluster.sim.runFor(1)
        await operated.cluster.sim.runFor(step)
        operated.kill(1)
        host.disk.powerLoss()
      }
      await scenario.expectRepair()
    })
  })

  it('gives up a corrupt vote only once the other voters have a leader', async () => {
    await Scenario.play('vote', {}, async (scenario) => {
      scenario.operated.kill(...VOTERS)
      scenario.corruptVote(1)
      scenario.flip(2, 6)
      scenario.flip(3, 6)
      await scenario.operated.start(...VOTERS)
      await scenario.expectTopics()
      assert.equal(scenario.events(1, 'metadata.log_quarantined').length, 1)
    })
  })

  it('names a range without an intact copy, and recovers everything else', async () => {
    await Scenario.play('lost', {}, async (scenario) => {
      const { operated } = scenario
      await operated.write('bravo', 3)
      operated.kill(...VOTERS)
      const index = scenario.creationOf('bravo')
      const [lost, next] = scenario.batches(1).slice(index)
      for (const id of VOTERS) scenario.flip(id, index)
      await scenario.expectWait(...VOTERS)
      for (const id of VOTERS) {
        const [line] = scenario.events(id, 'metadata.repair_blocked')
        assert.equal(line?.fields['offsets'], `${lost!.offset}-${next!.offset - 1}`)
      }
      operated.kill(...VOTERS)
      await operated.recover(1)
      await operated.start(...VOTERS)
      await scenario.expectTopics(['alpha', 'charlie', 'delta'])
      for (const id of VOTERS) assert.ok(operated.logs(id).includes('bravo-0-stray'))
    })
  })

  it('recovers from a log that an earlier release quarantined', async () => {
    await Scenario.play('quarantined', {}, async (scenario) => {
      const { operated } = scenario
      operated.kill(...VOTERS)
      scenario.flip(1, scenario.creationOf('bravo'))
      for (const id of [2, 3]) scenario.flip(id, 3)
      await operated.onDisk(1, (disk) =>
        quarantineLog(disk, DATA_DIRECTORY, newUuid(scenario.random)),
      )
      // The operator supplies the log of another node as well.
      scenario.disk(1).replace(`${LOG}.damaged.node2`, scenario.disk(2).copy(LOG))
      assert.deepEqual((await operated.recover(1)).lost, [])
      await operated.start(...VOTERS)
      await scenario.expectTopics()
    })
  })
})
