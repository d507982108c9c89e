/** Runs plans in parallel, with one simulation per worker thread. */
import { isMainThread, parentPort, Worker } from 'node:worker_threads'
import type { Plan } from './plan.ts'
import { type RunResult, runPlan } from './sim-run.ts'

export class SimThread {
  readonly #worker: Worker

  /** `script` is this file, or its counterpart in a mutated copy of the build. */
  constructor(script = new URL(import.meta.url)) {
    this.#worker = new Worker(script)
  }

  /** Runs a plan. Only one call may be in progress at a time. */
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
