/** The settings of a client metrics subscription (KIP-714). */
import { CLUSTER, int, list, MEDIUM, type Setting } from './definition.ts'
import { anyList } from './validators.ts'

export const CLIENT_METRICS_SETTINGS: readonly Setting[] = [
  int('interval.ms', 300_000, null, MEDIUM, CLUSTER).hasNoEffect(
    'client telemetry is not collected.',
  ),
  list('match', '', anyList('null', 'duplicates'), MEDIUM, CLUSTER).hasNoEffect(
    'client telemetry is not collected.',
  ),
  list('metrics', '', anyList('null', 'duplicates'), MEDIUM, CLUSTER).hasNoEffect(
    'client telemetry is not collected.',
  ),
]
