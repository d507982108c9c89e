/** The broker interface for client telemetry (KIP-714). */
import type { RequestContext } from './api/request-context.ts'

export interface TelemetrySubscription {
  readonly errorCode: number
  readonly clientInstanceId: string
  readonly subscriptionId: number
  readonly acceptedCompressionTypes: readonly number[]
  readonly pushIntervalMs: number
  readonly telemetryMaxBytes: number
  readonly deltaTemporality: boolean
  /** Prefixes of metric names. A single `*` selects all metrics. */
  readonly requestedMetrics: readonly string[]
}

export interface TelemetryPush {
  readonly clientInstanceId: string
  readonly subscriptionId: number
  readonly terminating: boolean
  readonly compressionType: number
  /** An OpenTelemetry `MetricsData` message. */
  readonly metrics: Uint8Array
}

export interface TelemetryPort {
  /** Assigns an instance ID if `clientInstanceId` is zero. */
  subscription(context: RequestContext, clientInstanceId: string): Promise<TelemetrySubscription>
  /** Resolves with an error code once the metrics are queued for export. */
  push(context: RequestContext, push: TelemetryPush): Promise<number>
}
