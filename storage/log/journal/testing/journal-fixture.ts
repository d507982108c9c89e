/** A journal on a simulated disk, with writers whose entries are text instead of batches. */
import assert from 'node:assert/strict'
import type { StorageCode } from '../../../../base/errors.ts'
import type { DiskOperation } from '../../../../base/sim/disk.ts'
import { SimWorld } from '../../../../base/sim/world.ts'
import type { JournaledLog } from '../../files/journal-port.ts'
import { LogProbe } from '../../probe.ts'
import { segmentName } from '../../segment/segment.ts'
import { FullDiskGate } from '../../shortage.ts'
import { Journal } from '../journal.ts'

export const segmentPath = (baseOffset = 0): string => `data/t-0/${segmentName(baseOffset)}.log`

export class JournalFixture {
  readonly world = new SimWorld(1)
  readonly host = this.world.host('node')
  readonly disk = this.host.disk
  readonly probe = new LogProbe()
  /** The names of the logs that were told to write their deferred records. */
  readonly stored: string[] = []
  readonly log = this.newLog('t-0')
  lastRun: string | undefined = 'run'
  isEnabled = true
  journal!: Journal
  gate!: FullDiskGate

  /** Returns a fixture whose journal accepts entries. */
  static async start(): Promise<JournalFixture> {
    const fixture = new JournalFixture()
    fixture.disk.makeDirectory('data/t-0')
    await fixture.recover()
    assert.equal(await fixture.commit('The first attempt only creates the journal'), false)
    await fixture.world.runFor(100)
    return fixture
  }

  /** Kills the process, if there is one, and recovers the journal in a new one. */
  recover(): Promise<void> {
    this.host.kill()
    const world = this.host.boot()
    this.gate = new FullDiskGate(world, 'data', { giveUp: () => false })
    const deps = { ...world, probe: this.probe, gate: this.gate, logsMax: 10 }
    const options = { isEnabled: this.isEnabled, runId: 'run', lastRunOf: () => this.lastRun }
    this.journal = new Journal('data', deps, options)
    return this.world.complete(this.journal.recover(['t-0'], false))
  }

  newLog(name: string): JournaledLog {
    const log: JournaledLog = {
      name,
      syncJournaled: async () => {},
      storeDeferred: () => {
        this.stored.push(name)
        this.journal.endDeferral(log)
      },
    }
    return log
  }

  /** Resolves with true once the entry is durable, or with false if the journal declines it. */
  append(text: string, from = 0, baseOffset = 0, log = this.log): Promise<boolean> {
    return new Promise((onCommitted) => {
      const copyTo = (target: Buffer, at: number): void => void target.write(text, at, 'latin1')
      const entry = { baseOffset, from, to: from + text.length, copyTo, onCommitted }
      if (!this.journal.append(log, entry)) onCommitted(false)
    })
  }

  commit(...entry: Parameters<JournalFixture['append']>): Promise<boolean> {
    return this.world.complete(this.append(...entry))
  }

  putSegment(text: string, baseOffset = 0): Promise<void> {
    return this.world.complete(this.disk.replaceFile(segmentPath(baseOffset), Buffer.from(text)))
  }

  /** Makes an operation fail on the paths that contain `part`, or succeed again without a code. */
  fail(operation: DiskOperation, part: string, code?: StorageCode): void {
    this.disk.fault = (one, path) => (one === operation && path.includes(part) ? code : undefined)
  }

  events(name: string): number {
    return this.host.logLines.filter(({ fields }) => fields['event'] === name).length
  }
}
