/**
 * Serves client telemetry (KIP-714): tells clients which metrics to push, validates their pushes,
 * and passes them to the exporter.
 *
 * A subscription ID is derived from the subscription and the instance ID, so any node can accept a
 * push. The state kept for each instance only enforces the push interval, and may be evicted.
 */
import type { Clock } from '../../base/clock.ts'
import { crc32c } from '../../base/crc32c.ts'
import type { Logger } from '../../base/logger.ts'
import type { Random } from '../../base/random.ts'
import { CODECS, DecompressionError, decompress } from '../../base/wire/batch/compression.ts'
import {
  INVALID_RECORD,
  INVALID_REQUEST,
  NONE,
  TELEMETRY_TOO_LARGE,
  THROTTLING_QUOTA_EXCEEDED,
  UNKNOWN_SUBSCRIPTION_ID,
  UNSUPPORTED_COMPRESSION_TYPE,
} from '../../base/wire/errors.ts'
import { ZERO_UUID } from '../../base/wire/schema.ts'
import type { RequestContext } from '../../kafka/api/request-context.ts'
import { newUuid } from '../../kafka/metadata/identity/meta-properties.ts'
import { configKey, type MetadataImage, RESOURCE } from '../../kafka/metadata/image/image.ts'
import type {
  TelemetryPort,
  TelemetryPush,
  TelemetrySubscription,
} from '../../kafka/telemetry-port.ts'
import type { OtlpExporter } from './exporter.ts'
import { OtlpError, withIdentity } from './otlp.ts'
import {
  type ClientIdentity,
  compileRule,
  type SubscriptionRule,
  subscriptionOf,
} from './subscriptions.ts'

const INSTANCES_MAX = 16_384
/** In Kafka's order of preference. */
const COMPRESSION_TYPES = (['zstd', 'lz4', 'gzip', 'snappy'] as const).map((codec) =>
  CODECS.indexOf(codec),
)

export interface ClientTelemetryDeps {
  readonly nodeId: number
  readonly clock: Clock
  readonly random: Random
  readonly logger: Logger
  readonly exporter: Pick<OtlpExporter, 'add' | 'close' | 'counts'>
  /** `telemetry.max.bytes`, which limits a push both before and after decompression. */
  readonly maxBytes: number
  configs(): MetadataImage['configs']
}

interface Instance {
  readonly subscriptionId: number
  /** The monotonic time of the last accepted request. */
  lastRequestMs: number
  /** Clients jitter the first push after they fetch a subscription, so it may come early. */
  mayPushEarly: boolean
  isTerminated: boolean
}

export class ClientTelemetry implements TelemetryPort {
  readonly #deps: ClientTelemetryDeps
  /** Ordered from the least to the most recently used. */
  readonly #instances = new Map<string, Instance>()
  #compiled: { configs: MetadataImage['configs']; rules: Promise<SubscriptionRule[]> } | undefined
  readonly #rejected = { too_large: 0, corrupt: 0 }

  constructor(deps: ClientTelemetryDeps) {
    this.#deps = deps
  }

  /** The number of pushes by result. */
  get counts(): Readonly<Record<string, number>> {
    return { ...this.#deps.exporter.counts, ...this.#rejected }
  }

  async subscription(context: RequestContext, givenId: string): Promise<TelemetrySubscription> {
    const clientInstanceId = givenId === ZERO_UUID ? newUuid(this.#deps.random) : givenId
    const client = identityOf(context, clientInstanceId)
    const { instance, metrics, intervalMs } = this.#find(await this.#rules(), client)
    const nowMs = this.#deps.clock.monotonicMs()
    const isEarly = nowMs - instance.lastRequestMs < intervalMs
    if (!isEarly) {
      instance.lastRequestMs = nowMs
      instance.mayPushEarly = true
    }
    return {
      errorCode: isEarly ? THROTTLING_QUOTA_EXCEEDED : NONE,
      clientInstanceId,
      subscriptionId: instance.subscriptionId,
      acceptedCompressionTypes: COMPRESSION_TYPES,
      pushIntervalMs: intervalMs,
      telemetryMaxBytes: this.#deps.maxBytes,
      deltaTemporality: true,
      requestedMetrics: metrics,
    }
  }

  async push(context: RequestContext, push: TelemetryPush): Promise<number> {
    if (push.clientInstanceId === ZERO_UUID) return INVALID_REQUEST
    const client = identityOf(context, push.clientInstanceId)
    const { instance, metrics, intervalMs } = this.#find(await this.#rules(), client)
    if (instance.isTerminated) return INVALID_REQUEST
    const codec = CODECS[push.compressionType]
    if (push.subscriptionId !== instance.subscriptionId || codec === undefined) {
      // The client responds to these errors by fetching its subscription again immediately.
      instance.lastRequestMs = Number.NEGATIVE_INFINITY
      return codec === undefined ? UNSUPPORTED_COMPRESSION_TYPE : UNKNOWN_SUBSCRIPTION_ID
    }
    const { clock, maxBytes, exporter, nodeId } = this.#deps
    const isEarly = clock.monotonicMs() - instance.lastRequestMs < intervalMs
    if (isEarly && !instance.mayPushEarly && !push.terminating) return THROTTLING_QUOTA_EXCEEDED
    instance.lastRequestMs = clock.monotonicMs()
    instance.mayPushEarly = false
    instance.isTerminated = push.terminating
    if (push.metrics.length > maxBytes) return this.#reject('too_large')
    if (push.metrics.length === 0 || metrics.length === 0) return NONE
    try {
      // Prometheus takes its `job` and `instance` labels from the two service attributes.
      const identity = {
        ...client,
        principal: context.principal,
        node_id: String(nodeId),
        'service.instance.id': push.clientInstanceId,
      }
      const defaults = { 'service.name': client['client_id'] || 'kafka-client' }
      const request = withIdentity(decompress(codec, push.metrics, maxBytes), identity, defaults)
      if (request.length > 0) exporter.add(request)
      return NONE
    } catch (error) {
      if (!(error instanceof DecompressionError || error instanceof OtlpError)) throw error
      return this.#reject(error.fault === 'too-large' ? 'too_large' : 'corrupt')
    }
  }

  #reject(result: 'too_large' | 'corrupt'): number {
    this.#rejected[result]++
    return result === 'too_large' ? TELEMETRY_TOO_LARGE : INVALID_RECORD
  }

  /** Returns the client's subscription and its state, which is reset if the former has changed. */
  #find(rules: readonly SubscriptionRule[], client: ClientIdentity) {
    const id = client['client_instance_id']!
    const subscription = subscriptionOf(rules, client)
    const subscriptionId = crc32c(Buffer.from(JSON.stringify([id, subscription]))) | 0
    let instance = this.#instances.get(id)
    if (instance?.subscriptionId !== subscriptionId) {
      const lastRequestMs = Number.NEGATIVE_INFINITY
      instance = { subscriptionId, lastRequestMs, mayPushEarly: true, isTerminated: false }
    }
    this.#instances.delete(id)
    this.#instances.set(id, instance)
    if (this.#instances.size > INSTANCES_MAX) {
      const [oldest] = this.#instances.keys()
      this.#instances.delete(oldest!)
    }
    return { instance, ...subscription }
  }

  #rules(): Promise<SubscriptionRule[]> {
    const configs = this.#deps.configs()
    if (this.#compiled?.configs !== configs) {
      const prefix = configKey(RESOURCE.clientMetrics, '')
      const rules = [...configs.entries()]
        .filter(([key]) => key.startsWith(prefix))
        .map(([key, settings]) =>
          compileRule(key.slice(prefix.length), settings, this.#deps.logger),
        )
      this.#compiled = { configs, rules: Promise.all(rules) }
    }
    return this.#compiled.rules
  }

  close(): Promise<void> {
    return this.#deps.exporter.close()
  }
}

function identityOf(context: RequestContext, clientInstanceId: string): ClientIdentity {
  return {
    client_instance_id: clientInstanceId,
    client_id: context.clientId ?? '',
    client_software_name: context.software?.name ?? 'unknown',
    client_software_version: context.software?.version ?? 'unknown',
    client_source_address: context.clientHost,
    client_source_port: context.remote?.slice(context.remote.lastIndexOf(':') + 1) ?? '',
  }
}
