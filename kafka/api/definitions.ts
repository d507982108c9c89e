/**
 * All defined APIs: those served to clients (registry.ts, plus login-apis.ts on SASL listeners),
 * and the inter-broker APIs, which are never exposed to clients.
 */
import { alterPartition } from './56-alter-partition.ts'
import { brokerRegistration } from './62-broker-registration.ts'
import { brokerHeartbeat } from './63-broker-heartbeat.ts'
import { allocateProducerIds } from './67-allocate-producer-ids.ts'
import type { Api } from './define.ts'
import { loginApis } from './login-apis.ts'
import { registry } from './registry.ts'
import { telemetryApis } from './telemetry-apis.ts'

/** Between brokers and the controller only. */
export const internalApis: readonly Api[] = [
  alterPartition,
  brokerRegistration,
  brokerHeartbeat,
  allocateProducerIds,
]

/** Sorted by API key. */
export const definitions: readonly Api[] = [
  ...registry,
  ...loginApis,
  ...telemetryApis,
  ...internalApis,
].sort((a, b) => a.key - b.key)

const byKey = new Map(definitions.map((api) => [api.key, api]))

/** Undefined for a key that is not defined. */
export function definitionOf(key: number): Api | undefined {
  return byKey.get(key)
}
