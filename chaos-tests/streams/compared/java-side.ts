/** Runs topologies in Kafka Streams' TopologyTestDriver, one at a time in a single JVM. */
import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import { createInterface } from 'node:readline'
import { prepareJava } from '../../../tools/rig/toolchains.ts'
import type { Outcome, Topology } from './topology.ts'

const FLAGS = ['-Xmx512M', '-XX:+UseSerialGC', '-XX:TieredStopAtLevel=1', '-Dlog4j2.level=FATAL']

interface Response extends Outcome {
  /** The index of the first record whose results depend on a rule of time that we do not share. */
  readonly otherTimeAt?: number
}

export class JavaSide implements AsyncDisposable {
  readonly #child: ChildProcessWithoutNullStreams
  readonly #waiting: { resolve: (line: string) => void; reject: (error: Error) => void }[] = []
  readonly #ended: Promise<void>

  /** Throws Unavailable if Java is not installed. */
  static async start(): Promise<JavaSide> {
    return new JavaSide(await prepareJava())
  }

  constructor(classPath: string) {
    this.#child = spawn('java', [...FLAGS, '-cp', classPath, 'Topologies'])
    let stderr = ''
    this.#child.stderr.on('data', (text) => {
      stderr = `${stderr}${text}`.slice(-2000)
    })
    createInterface({ input: this.#child.stdout }).on('line', (line) => {
      this.#waiting.shift()?.resolve(line)
    })
    this.#ended = new Promise((resolve) => {
      this.#child.once('close', (code) => {
        for (const { reject } of this.#waiting)
          reject(new Error(`Java exited with code ${code}: ${stderr}`))
        resolve()
      })
    })
  }

  /**
   * Runs a topology without the records whose results depend on a rule of time in which we differ
   * intentionally: an operator has missed the record with the highest timestamp, a record meets a
   * closed session or join window, or a join emits unmatched records at another moment or in
   * another order.
   */
  async runAgreed(topology: Topology): Promise<{ topology: Topology; theirs: Outcome }> {
    const theirs = await this.run(topology)
    if (theirs.otherTimeAt === undefined) return { topology, theirs }
    const records = topology.records.toSpliced(theirs.otherTimeAt, 1)
    return this.runAgreed({ ...topology, records })
  }

  async run(topology: Topology): Promise<Response> {
    const line = await new Promise<string>((resolve, reject) => {
      this.#waiting.push({ resolve, reject })
      this.#child.stdin.write(`${JSON.stringify(topology)}\n`)
    })
    const response = JSON.parse(line) as Response & { readonly error?: string }
    if (response.error === undefined) return response
    throw new Error(`Kafka Streams rejected the topology: ${response.error}`)
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.stdin.end()
    await this.#ended
  }
}
