/**
 * Measures how slow this node's disks, links and event loop are, for the controller to compare
 * (decision 31). Every node makes the same small requests, so the results depend neither on the
 * node's share of the load nor on how records are written.
 */
import type { Timer } from '../../base/clock.ts'
import type { DiskFile } from '../../base/disk.ts'
import { StorageError } from '../../base/errors.ts'
import type { Random } from '../../base/random.ts'
import type { RpcStream, RpcStreamHandler } from '../../base/rpc.ts'
import type { World } from '../../base/world.ts'
import {
  type Delay,
  type NodeDelays,
  SAMPLE_COUNT,
  summarize,
} from '../../kafka/metadata/fitness/slowness.ts'
import { REPLICATION_ECHO } from '../../proto/methods.ts'
import type { Peers } from './peers.ts'

export interface DelayMeterDeps {
  readonly world: Pick<World, 'clock' | 'disk' | 'random' | 'cpuTimeMs' | 'blockedWrites'>
  readonly peers: Pick<Peers, 'peer' | 'states' | 'receivedBytes'>
  /** The log directories and the metadata directory. */
  readonly directories: readonly string[]
  isEnabled(): boolean
  /** Called after each round of measurements. */
  onMeasured(): void
}

/** The spread equals the mean, so that the interval cannot keep step with a periodic stall. */
const INTERVAL_MS_MIN = 250
const INTERVAL_SPREAD_MS = 500
/** A long pause stands for the samples that it displaces, but one pause must not look typical. */
const SAMPLES_PER_PAUSE_MAX = 3
const PAUSE_MS_PER_SAMPLE = 400
const PROBE_FILE = '.disk-probe'
/** A whole block, because the file system would have to read the rest of a partial one. */
const BLOCK = Buffer.alloc(4096)
const PING = Buffer.alloc(0)
/** An echo that waits behind records arriving at this rate shows a busy link, not a slow one. */
const BUSY_BYTES_PER_MS = 5000
/** Writes that block the event loop for this share of the time explain why it is late. */
const BLOCKED_SHARE = 0.2

/** The recent samples of an operation, of which one is in flight at a time. */
class Series {
  readonly #samplesMs: number[] = []
  #beganMs: number | undefined
  /** The duration of the operation that has ended since the last sample. */
  #endedAfterMs: number | undefined

  get isPending(): boolean {
    return this.#beganMs !== undefined
  }

  begin(nowMs: number): void {
    this.#beganMs ??= nowMs
  }

  end(nowMs: number): void {
    if (this.isPending) this.#endedAfterMs = this.pendingMs(nowMs)
    this.abandon()
  }

  /** Ends an operation that has failed, which says nothing about speed. */
  abandon(): void {
    this.#beganMs = undefined
  }

  pendingMs(nowMs: number): number {
    return Math.max(0, nowMs - (this.#beganMs ?? nowMs))
  }

  /** Takes the sample of this round. Without one, the oldest sample still expires. */
  sample(nowMs: number): void {
    const delayMs = this.isPending ? this.pendingMs(nowMs) : this.#endedAfterMs
    this.#endedAfterMs = undefined
    if (delayMs === undefined) this.#samplesMs.shift()
    else this.add(delayMs)
  }

  add(delayMs: number): void {
    if (this.#samplesMs.push(delayMs) > SAMPLE_COUNT) this.#samplesMs.shift()
  }

  /** Returns undefined if nothing has been measured. */
  summary(nowMs: number): Delay | undefined {
    if (this.#samplesMs.length === 0) return undefined
    return summarize(this.#samplesMs, this.pendingMs(nowMs))
  }
}

interface DiskProbe {
  readonly directory: string
  readonly series: Series
  file: DiskFile | undefined
  running: Promise<void> | undefined
}

interface LinkProbe {
  readonly series: Series
  stream: RpcStream | undefined
  /** The bytes that had arrived from the node when the pending ping was sent. */
  receivedBytes: number
}

export class DelayMeter {
  readonly #deps: DelayMeterDeps
  readonly #random: Random
  readonly #loop = new Series()
  readonly #disks: readonly DiskProbe[]
  readonly #links = new Map<number, LinkProbe>()
  /** The totals of the process at each of the last rounds. */
  readonly #usage: Readonly<Record<'atMs' | 'cpuMs' | 'blockedMs', number>>[] = []
  #timer: Timer | undefined
  #dueMs = Number.POSITIVE_INFINITY

  constructor(deps: DelayMeterDeps) {
    this.#deps = deps
    this.#random = deps.world.random.split('delays')
    this.#disks = deps.directories.map((directory) => {
      return { directory, series: new Series(), file: undefined, running: undefined }
    })
  }

  start(): void {
    const { clock } = this.#deps.world
    const intervalMs = INTERVAL_MS_MIN + this.#random.below(INTERVAL_SPREAD_MS)
    this.#dueMs = clock.monotonicMs() + intervalMs
    this.#timer = clock.after(intervalMs, () => {
      this.#measure(clock.monotonicMs())
      this.start()
      this.#deps.onMeasured()
    })
  }

  /** Returns undefined until the first round. */
  delays(): NodeDelays | undefined {
    const nowMs = this.#deps.world.clock.monotonicMs()
    const loop = this.#loop.summary(nowMs)
    if (loop === undefined) return undefined
    const [first, last] = [this.#usage[0]!, this.#usage.at(-1)!]
    const isBlocked = last.blockedMs - first.blockedMs > BLOCKED_SHARE * (last.atMs - first.atMs)
    const path = isBlocked ? this.#deps.world.blockedWrites?.().path : undefined
    return {
      // After a pause, this may be called before the late timer has run.
      loop: { ...loop, worstMs: Math.round(Math.max(loop.worstMs, nowMs - this.#dueMs)) },
      cpuPercent: Math.round((100 * (last.cpuMs - first.cpuMs)) / (last.atMs - first.atMs || 1)),
      blockingDirectory: this.#deps.directories.find((one) => path?.startsWith(`${one}/`)) ?? '',
      disks: this.#disks.flatMap(({ directory, series }) => {
        const delay = series.summary(nowMs)
        return delay === undefined ? [] : { ...delay, directory }
      }),
      links: [...this.#links].flatMap(([nodeId, { series }]) => {
        const delay = series.summary(nowMs)
        return delay === undefined ? [] : { ...delay, nodeId }
      }),
    }
  }

  /** How long the oldest disk probe in flight has taken so far. */
  get diskWaitMs(): number {
    const nowMs = this.#deps.world.clock.monotonicMs()
    return Math.max(0, ...this.#disks.map(({ series }) => series.pendingMs(nowMs)))
  }

  async close(): Promise<void> {
    this.#timer?.cancel()
    this.#dueMs = Number.POSITIVE_INFINITY
    for (const nodeId of this.#links.keys()) this.#forgetLink(nodeId)
    for (const probe of this.#disks) {
      await probe.running
      probe.file?.close()
      probe.file = undefined
    }
  }

  #measure(nowMs: number): void {
    const { world, peers, isEnabled } = this.#deps
    const lateMs = nowMs - this.#dueMs
    const count = Math.min(SAMPLES_PER_PAUSE_MAX, 1 + Math.floor(lateMs / PAUSE_MS_PER_SAMPLE))
    for (let i = 0; i < count; i++) this.#loop.add(lateMs)
    const blockedMs = world.blockedWrites?.().totalMs ?? 0
    const usage = { atMs: nowMs, cpuMs: world.cpuTimeMs?.() ?? 0, blockedMs }
    if (this.#usage.push(usage) > SAMPLE_COUNT) this.#usage.shift()
    const others = isEnabled() ? peers.states() : []
    const connected = others.flatMap(({ nodeId, isUp }) => (isUp ? nodeId : []))
    for (const nodeId of this.#links.keys())
      if (!connected.includes(nodeId)) this.#forgetLink(nodeId)
    for (const nodeId of connected) this.#ping(nodeId, nowMs)
    for (const probe of this.#disks) {
      probe.series.sample(nowMs)
      if (others.length > 0 && !probe.series.isPending) probe.running = this.#write(probe)
    }
  }

  async #write(probe: DiskProbe): Promise<void> {
    const { clock, disk } = this.#deps.world
    probe.series.begin(clock.monotonicMs())
    try {
      probe.file ??= disk.open(`${probe.directory}/${PROBE_FILE}`, 'write')
      probe.file.write(BLOCK, 0, BLOCK.length, 0)
      await probe.file.sync()
      probe.series.end(clock.monotonicMs())
    } catch (error) {
      // The logs report a disk that fails.
      if (!(error instanceof StorageError)) throw error
      probe.series.abandon()
    }
  }

  /** A ping stays pending while its stream is reopened, because a clogged connection is reset. */
  #ping(nodeId: number, nowMs: number): void {
    const { peers } = this.#deps
    let probe = this.#links.get(nodeId)
    if (probe === undefined) {
      probe = { series: new Series(), stream: undefined, receivedBytes: 0 }
      this.#links.set(nodeId, probe)
    }
    const { series } = probe
    series.sample(nowMs)
    if (series.isPending && probe.stream !== undefined) return
    if (!series.isPending) probe.receivedBytes = peers.receivedBytes(nodeId)
    series.begin(nowMs)
    probe.stream ??= peers.peer(nodeId).stream(REPLICATION_ECHO, this.#echoHandler(nodeId, probe))
    probe.stream.send(PING)
  }

  #echoHandler(nodeId: number, probe: LinkProbe): RpcStreamHandler {
    const { world, peers } = this.#deps
    return {
      onMessage() {
        const busyMs = (peers.receivedBytes(nodeId) - probe.receivedBytes) / BUSY_BYTES_PER_MS
        probe.series.end(world.clock.monotonicMs() - Math.max(0, busyMs))
      },
      onDrain() {},
      onClose(error) {
        probe.stream = undefined
        if (error?.code === 'denied') probe.series.abandon()
      },
    }
  }

  #forgetLink(nodeId: number): void {
    this.#links.get(nodeId)?.stream?.cancel()
    this.#links.delete(nodeId)
  }
}

/** Accepts the stream on which another node measures the link. */
export function echo(stream: RpcStream): RpcStreamHandler {
  return { onMessage: () => void stream.send(PING), onDrain() {}, onClose() {} }
}
