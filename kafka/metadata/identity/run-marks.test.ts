import assert from 'node:assert/strict'
import { SILENT } from '../../../base/logger.ts'
import { SimDisk } from '../../../base/sim/disk.ts'
import { SimRandom } from '../../../base/sim/random.ts'
import { Scheduler } from '../../../base/sim/scheduler.ts'
import { LAST_RUN } from '../../../storage/log/files/checkpoints.ts'
import { replay } from '../image/apply.ts'
import { EMPTY_IMAGE, type MetadataImage } from '../image/image.ts'
import { noOpRecord } from '../image/records.ts'
import { brokerRecord, idOf } from '../testing/records.ts'
import { RunMarks, readRunMark } from './run-marks.ts'

const NODE = 1
const A = '/a'
const B = '/b'
const IDS = new Map([
  [A, idOf(1)],
  [B, idOf(2)],
])

/** Simulates successive runs of one node, each with its own set of directories. */
class Bench {
  readonly scheduler = new Scheduler()
  readonly disk: SimDisk
  image: MetadataImage = EMPTY_IMAGE
  #runs = 0
  nextEpoch = 10

  constructor() {
    this.disk = new SimDisk({ random: new SimRandom(1), scheduler: this.scheduler })
    for (const path of [A, B]) this.disk.makeDirectory(path)
  }

  look(...directories: string[]): RunMarks {
    const directoryIds = new Map(directories.map((path) => [path, IDS.get(path)!]))
    const incarnationId = idOf(1000 + this.#runs++)
    const deps = { disk: this.disk, logger: SILENT, nodeId: NODE, incarnationId, directoryIds }
    return new RunMarks(deps, this.image)
  }

  register(...directories: string[]): void {
    const incarnationId = idOf(1000 + this.#runs - 1)
    const logDirs = directories.map((path) => IDS.get(path)!)
    const record = { ...brokerRecord(NODE, this.nextEpoch), incarnationId, logDirs }
    this.image = replay(this.image, [record], this.nextEpoch, 1).image
    this.nextEpoch += 10
  }

  /** Performs a complete run. Returns the directories that were stale at its start. */
  async run(...directories: string[]): Promise<string[]> {
    const marks = this.look(...directories)
    const old = directories.filter((path) => marks.isOld(path))
    await this.complete(marks.begin())
    this.register(...directories)
    await this.complete(marks.settle(this.image.brokers.get(NODE)!))
    return old
  }

  complete<T>(promise: Promise<T>): Promise<T> {
    return this.scheduler.complete(promise)
  }
}

describe('kafka/metadata/identity/run-marks', () => {
  it('reports a directory that missed a run as stale until the controller knows', async () => {
    const bench = new Bench()
    assert.deepEqual(await bench.run(A, B), [])
    assert.deepEqual(await bench.run(A, B), [])
    assert.deepEqual(await bench.run(B), [])
    const marks = bench.look(A, B)
    assert.deepEqual([marks.isOld(A), marks.isOld(B)], [true, false])
    assert.ok(marks.ageOf(A) < marks.ageOf(B))
    await bench.complete(marks.begin())
    bench.register(A, B)
    // The process exits before it reports its replicas.
    assert.deepEqual(await bench.run(A, B), [A])
    assert.deepEqual(await bench.run(A, B), [])
  })

  it('detects a directory that was restored from an older copy', async () => {
    const bench = new Bench()
    await bench.run(A)
    const copy = bench.disk.readFile(`${A}/${LAST_RUN}`)
    await bench.run(A)
    await bench.run(A)
    await bench.complete(bench.disk.replaceFile(`${A}/${LAST_RUN}`, copy))
    assert.deepEqual(await bench.run(A), [A])
  })

  it('detects a copy that was taken during the last run', async () => {
    const bench = new Bench()
    const marks = bench.look(A, B)
    await bench.complete(marks.begin())
    bench.register(A, B)
    const advanceGeneration = async () => {
      const diskGeneration = await bench.complete(marks.advanceGeneration())
      const broker = { ...bench.image.brokers.get(NODE)!, diskGeneration }
      bench.image = { ...bench.image, brokers: new Map([[NODE, broker]]) }
    }
    await advanceGeneration()
    const copy = bench.disk.readFile(`${A}/${LAST_RUN}`)
    await advanceGeneration()
    // The last generation never reaches the metadata.
    await bench.complete(marks.advanceGeneration())
    const isOld = () => [A, B].map((path) => bench.look(A, B).isOld(path))
    assert.deepEqual(isOld(), [false, false])
    await bench.complete(bench.disk.replaceFile(`${A}/${LAST_RUN}`, copy))
    assert.deepEqual(isOld(), [true, false])
  })

  it('reports no stale directory after exits before or during registration', async () => {
    const bench = new Bench()
    await bench.run(A)
    for (let i = 0; i < 5; i++) await bench.complete(bench.look(A).begin())
    const marks = bench.look(A)
    await bench.complete(marks.begin())
    const next = bench.look(A) // the previous run's registration is still in flight
    const { image } = bench
    bench.register(A)
    assert.notEqual(bench.image, image)
    assert.equal(next.isOld(A), false)
    await bench.complete(next.begin())
    assert.deepEqual(await bench.run(A), [])
  })

  it('remembers a missing directory until the controller knows', async () => {
    const bench = new Bench()
    await bench.run(A, B)
    const marks = bench.look(A)
    assert.deepEqual([...marks.goneIds], [IDS.get(B)])
    await bench.complete(marks.begin())
    bench.register(A)
    const next = bench.look(A)
    assert.deepEqual([...next.goneIds], [IDS.get(B)])
    await bench.run(A)
    assert.deepEqual([...bench.look(A).goneIds], [])
  })

  it('does not report a directory whose mark is missing or corrupt', async () => {
    const bench = new Bench()
    bench.look(A)
    bench.register(A)
    assert.deepEqual(await bench.run(A), [])
    bench.disk.flip(`${A}/${LAST_RUN}`, 30)
    assert.equal(readRunMark(bench.disk, A), undefined)
    assert.deepEqual(await bench.run(A), [])
  })

  it('does not compare marks across a cluster recovery or with older metadata', async () => {
    const bench = new Bench()
    await bench.run(A, B)
    const older = bench.image
    await bench.run(A, B)
    const newer = bench.image
    bench.image = older
    assert.equal(bench.look(A, B).isOld(A), false)
    const recovered = replay(newer, [noOpRecord({ recoveryId: idOf(7) })], 900, 1).image
    bench.image = recovered
    bench.nextEpoch = 1000
    bench.look(A)
    bench.register(A)
    assert.deepEqual(await bench.run(A), [])
    assert.deepEqual(await bench.run(A, B), [B], 'A has run since the recovery')
  })
})
