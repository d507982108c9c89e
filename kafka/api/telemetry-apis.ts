/**
 * The APIs of client telemetry (KIP-714). Clients use them whenever they are advertised, so a node
 * serves them only if it has somewhere to send the metrics.
 */
import { getTelemetrySubscriptions } from './71-get-telemetry-subscriptions.ts'
import { pushTelemetry } from './72-push-telemetry.ts'
import type { Api } from './define.ts'

export const telemetryApis: readonly Api[] = [getTelemetrySubscriptions, pushTelemetry]
