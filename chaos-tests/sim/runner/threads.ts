/** Runs plans in parallel, with one simulation per worker thread. */
import { isMainThread, parentPort, Worker, type WorkerOptions } from 'node:worker_threads'
import { shareCompileCache } from '../../../base/testing/build.ts'
import type { Plan } from './plan.ts'
import { type RunResult, runPlan } from './sim-run.ts'

export class SimThread {
  readonly #worker: Worker

  constructor(options?: WorkerOptions) {
    shareCompileCache()
    this.#worker = new Worker(import.meta.filename, options)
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
