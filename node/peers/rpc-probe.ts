/** Metrics for calls and streams to other nodes. */
import { Histogram, SECONDS_BUCKETS } from '../../base/metrics.ts'
import type { RpcError } from '../../base/rpc.ts'

export interface CallMetrics {
  readonly method: string
  readonly peer: number
  readonly seconds: Histogram
}

export interface ErrorMetrics {
  readonly method: string
  readonly peer: number
  readonly code: RpcError['code']
  count: number
}

export class RpcProbe {
  readonly #calls = new Map<string, CallMetrics>()
  readonly #errors = new Map<string, ErrorMetrics>()

  /** Records a finished call, successful or not. */
  finished(method: string, peer: number, seconds: number): void {
    const key = `${method} ${peer}`
    let metrics = this.#calls.get(key)
    if (metrics === undefined) {
      metrics = { method, peer, seconds: new Histogram(SECONDS_BUCKETS) }
      this.#calls.set(key, metrics)
    }
    metrics.seconds.observe(seconds)
  }

  /** Records a call or stream that ended with an error. */
  failed(method: string, peer: number, code: RpcError['code']): void {
    const key = `${method} ${peer} ${code}`
    const metrics = this.#errors.get(key)
    if (metrics !== undefined) metrics.count++
    else this.#errors.set(key, { method, peer, code, count: 1 })
  }

  calls(): Iterable<CallMetrics> {
    return this.#calls.values()
  }

  errors(): Iterable<ErrorMetrics> {
    return this.#errors.values()
  }
}
