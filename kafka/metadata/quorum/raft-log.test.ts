import assert from 'node:assert/strict'
import { CorruptionError } from '../../../base/errors.ts'
import { SILENT } from '../../../base/logger.ts'
import { SimClock } from '../../../base/sim/clock.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { UNDAMAGED } from '../../../base/testing/corruption-events.ts'
import { seeds } from '../../../base/testing/test-run.ts'
import { batchSizeAt } from '../../../base/wire/batch/batch-layout.ts'
import { encodeBatch } from '../../../base/wire/batch/records.ts'
import { LogProbe } from '../../../storage/log/probe.ts'
import { entryOf, RaftLog } from './raft-log.ts'

const DIRECTORY = '/data'
const ROUNDS = 100

class Bench {
  readonly #random: SimRandom
  readonly #clock = new SimClock(new Scheduler())
  readonly disk: SimDisk

  constructor(seed: number) {
    this.#random = new SimRandom(seed)
    this.disk = new SimDisk({ random: this.#random.split('disk') })
    this.disk.makeDirectory(DIRECTORY)
  }

  async open(rareChance = 0.3, logger = UNDAMAGED): Promise<RaftLog> {
    await this.disk.syncDirectory('')
    return RaftLog.open({
      disk: this.disk,
      clock: this.#clock,
      logger,
      probe: new LogProbe(),
      maybe: () => this.#random.chance(rareChance),
      directory: DIRECTORY,
    })
  }

  append(log: RaftLog): void {
    for (let count = this.#random.below(8); count > 0; count--) {
      const value = Buffer.alloc(this.#random.below(400))
      const row = { timestampMs: 0, key: null, value }
      const rows = Array.from({ length: 1 + this.#random.below(3) }, () => row)
      const baseOffset = log.log.logEndOffset
      log.append([entryOf(encodeBatch(rows, { baseOffset, leaderEpoch: 1 }))])
    }
  }
}

describe('kafka/metadata/quorum/raft-log', () => {
  it('reads any entry while the process is out of descriptors', async () => {
    const bench = new Bench(1)
    let log = await bench.open(0)
    for (let i = 0; i < 30; i++) bench.append(log)
    const endOffset = await log.sync()
    const entries = log.read(0, endOffset, 1e6)
    bench.disk.powerLoss()
    log = await bench.open(0)
    bench.disk.fault = (operation) => (operation === 'open' ? 'EMFILE' : undefined)
    for (const entry of entries.reverse()) {
      assert.deepEqual(log.read(entry.baseOffset, endOffset, 1), [entry])
    }
  })

  for (const lost of ['segment', 'batch']) {
    it(`reports a lost ${lost} although a torn .sums file allows gaps`, async () => {
      for (const seed of seeds(10)) {
        const bench = new Bench(seed)
        const { disk } = bench
        const log = await bench.open()
        for (let i = 0; i < 10; i++) bench.append(log)
        await log.sync()
        disk.killProcess()
        const { directory } = log.log
        const paths = disk.list(directory).map(({ name }) => `${directory}/${name}`)
        const [first, second] = paths.filter((p) => p.endsWith('.log')).map((p) => p.slice(0, -4))
        if (lost === 'segment') {
          for (const path of paths) if (path.startsWith(second!)) disk.replace(path, undefined)
        } else {
          const bytes = disk.peek(`${first}.log`)
          const rest = bytes.subarray(batchSizeAt(bytes, 0))
          disk.corrupt(`${first}.log`, 0, rest)
          disk.shorten(`${first}.log`, rest.length)
        }
        disk.shorten(`${first}.sums`, 0)
        await assert.rejects(bench.open(0, SILENT), CorruptionError, `seed ${seed}`)
      }
    })
  }

  it('keeps all fsynced entries after a power loss, and none after a gap', async () => {
    for (const seed of seeds(ROUNDS)) {
      const bench = new Bench(seed)
      let log = await bench.open()
      // A real log is fsynced long before its first segment rolls.
      while ((await log.sync()) === 0) bench.append(log)
      for (let life = 0; life < 3; life++) {
        bench.append(log)
        const synced = await log.sync()
        bench.append(log)
        const written = log.log.logEndOffset
        bench.disk.powerLoss()
        log = await bench.open()
        const { endOffset } = log.state
        assert.ok(endOffset >= synced && endOffset <= written, `seed ${seed}: ${endOffset}`)
      }
    }
  })
})
