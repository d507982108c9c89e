/** Samples the memory of the nodes, and ends one that exceeds its limit, as a container would. */
import type { ServerProcess } from '../../rig/processes.ts'
import { residentBytes } from '../harness/measure.ts'

const MEMORY_LIMIT_BYTES = 2 ** 30
const CHECK_MS = 250
const SCRAPE_TIMEOUT_MS = 5000

export class NodeWatch {
  /** The nodes that ended although the benchmark did not kill them. */
  readonly dead = new Set<ServerProcess>()
  /** The node that the benchmark has killed, until it is started again. */
  victim: ServerProcess | undefined
  peakResidentMb = 0
  peakHeapMb = 0
  readonly #nodes: readonly ServerProcess[]
  readonly #report: (line: string) => void
  readonly #timer = setInterval(() => this.check(), CHECK_MS)

  constructor(nodes: readonly ServerProcess[], report: (line: string) => void) {
    this.#nodes = nodes
    this.#report = report
  }

  check(): void {
    for (const [at, node] of this.#nodes.entries()) {
      if (node === this.victim || this.dead.has(node)) continue
      const bytes = node.isRunning ? residentBytes(node.pid) : 0
      this.peakResidentMb = Math.max(this.peakResidentMb, bytes / 1e6)
      if (node.isRunning && bytes <= MEMORY_LIMIT_BYTES) continue
      const outOfHeap = /.*(heap out of memory|OutOfMemoryError).*/.exec(node.logTail(100))?.[0]
      const cause = node.isRunning ? 'it exceeded 1 GiB' : (outOfHeap ?? node.logTail(10))
      this.#report(`node ${at + 1} died: ${cause}`)
      this.dead.add(node)
      node.signal('SIGKILL')
    }
  }

  /** Describes the present memory of each node. */
  async sample(): Promise<string> {
    const resident = this.#nodes.map((node) =>
      node.isRunning ? residentBytes(node.pid) : undefined,
    )
    const heaps = await Promise.all(this.#nodes.map(heapBytes))
    this.peakHeapMb = Math.max(this.peakHeapMb, ...heaps.map((bytes = 0) => bytes / 1e6))
    const show = (sizes: (number | undefined)[]) =>
      sizes.map((bytes) => (bytes === undefined ? '-' : Math.round(bytes / 1e6))).join('/')
    return `RSS ${show(resident)} MB, heap ${show(heaps)} MB`
  }

  close(): void {
    clearInterval(this.#timer)
  }
}

/** Scrapes Odradek. For Kafka, returns the heap after the last collection in its log. */
async function heapBytes(node: ServerProcess): Promise<number | undefined> {
  if (!node.isRunning) return undefined
  if (node.peer === 'kafka') {
    const last = [...node.logTail(1000).matchAll(/->(\d+)M\(/g)].at(-1)
    return last && Number(last[1]) * 2 ** 20
  }
  const signal = AbortSignal.timeout(SCRAPE_TIMEOUT_MS)
  const text = await fetch(`http://127.0.0.1:${node.ports.http}/metrics`, { signal })
    .then((response) => response.text())
    .catch(() => '')
  const match = /^nodejs_heap_size_used_bytes\S* (\d+)/m.exec(text)
  return match === null ? undefined : Number(match[1])
}
