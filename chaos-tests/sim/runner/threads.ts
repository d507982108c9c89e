/** Plays plans beside each other, each on a thread that has a simulation to itself. */
import { isMainThread, parentPort, Worker } from 'node:worker_threads'
import type { Plan } from './plan.ts'
import { type RunResult, runPlan } from './sim-run.ts'

export class SimThread {
  readonly #worker: Worker

  /** `script`: this file, here or in a copy of the whole. */
  constructor(script = new URL(import.meta.url)) {
    this.#worker = new Worker(script)
  }

  /** One plan at a time. */
  run(plan: Plan): Promise<RunResult> {
    return new Promise((resolve, reject) => {
      this.#worker.once('error', reject)
      this.#worker.once('message', (result: RunResult) => {
        this.#worker.off('error', reject)
        resolve(result)
      })
      this.#worker.postMessage(plan)
    })
  }

  async close(): Promise<void> {
    await this.#worker.terminate()
  }
}

if (!isMainThread) {
  parentPort?.on('message', async (plan: Plan) => parentPort?.postMessage(await runPlan(plan)))
}
