/** Metrics for the schema registry. A node that keeps no copy of it has no series. */

import type { MetricType } from '../../base/metrics.ts'
import type { Node } from '../node.ts'
import type { Family } from './source.ts'

type ScrapedRegistry = NonNullable<Node['schemas']>

function ofRegistry(
  name: string,
  type: MetricType,
  help: string,
  read: (registry: ScrapedRegistry, node: Node) => number,
): Family {
  const collect: Family['collect'] = ({ node }, emit) => {
    if (node.schemas?.isFollowing) emit({}, read(node.schemas, node))
  }
  return { name, type, help, collect }
}

export const REGISTRY_FAMILIES: readonly Family[] = [
  {
    name: 'odradek_schema_registry_responses_total',
    type: 'counter',
    help: "Responses of the schema registry's REST API, by HTTP status.",
    collect: ({ node }, emit) => {
      for (const [status, count] of node.schemas?.probe.responses ?? []) {
        emit({ status: String(status) }, count)
      }
    },
  },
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
