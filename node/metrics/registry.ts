/** Metrics for the schema registry. A node that keeps no copy of it has no series. */

import type { MetricType } from '../../base/metrics.ts'
import type { Node } from '../node.ts'
import type { Family } from './source.ts'
import { labelled, single } from './source.ts'

function ofRegistry(
  name: string,
  type: MetricType,
  help: string,
  read: (registry: Node['schemas']) => number,
): Family {
  return single(name, type, help, ({ node }) =>
    node.schemas.isFollowing ? read(node.schemas) : undefined,
  )
}

export const REGISTRY_FAMILIES: readonly Family[] = [
  labelled(
    'odradek_schema_registry_responses_total',
    'counter',
    "Responses of the schema registry's REST API, by HTTP status.",
    'status',
    ({ node }) => node.schemas.probe.responses,
  ),
  ofRegistry(
    'odradek_schema_registry_leader_active',
    'gauge',
    "1 if this node's last request to the leader of the schema registry succeeded, otherwise 0.",
    ({ probe }) => Number(probe.isCurrent),
  ),
  ofRegistry(
    'odradek_schema_registry_subjects',
    'gauge',
    "Subjects in this node's copy of the schema registry, including soft-deleted ones.",
    ({ state }) => state.subjectCount,
  ),
  ofRegistry(
    'odradek_schema_registry_versions',
    'gauge',
    "Versions in this node's copy of the schema registry, including soft-deleted ones.",
    ({ state }) => state.versionCount,
  ),
  ofRegistry(
    'odradek_schema_registry_schemas',
    'gauge',
    "Schema IDs in this node's copy of the schema registry.",
    ({ state }) => state.schemaCount,
  ),
  ofRegistry(
    'odradek_schema_registry_size_bytes',
    'gauge',
    'Size of the schema registry, as counted against its limit.',
    ({ state }) => state.sizeBytes,
  ),
  ofRegistry(
    'odradek_schema_validation_rejected_batches_total',
    'counter',
    "Produced batches that were rejected because a record lacked a schema of the topic's subject.",
    ({ probe }) => probe.rejectedBatches,
  ),
]
