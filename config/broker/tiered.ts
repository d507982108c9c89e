/** Broker settings for tiered storage, which is not supported. */
import { double, FIXED, LOW, long, type Setting } from '../definition.ts'
import { atLeast, between } from '../validators.ts'

export const TIERED_SETTINGS: readonly Setting[] = [
  long('remote.log.index.file.cache.ttl.ms', 900_000, atLeast(-1), LOW, FIXED).hasNoEffect(
    'tiered storage is not supported.',
    { isInternal: true },
  ),
  long('remote.log.manager.task.retry.backoff.max.ms', 30_000, atLeast(1), LOW, FIXED).hasNoEffect(
    'tiered storage is not supported.',
    { isInternal: true },
  ),
  long('remote.log.manager.task.retry.backoff.ms', 500, atLeast(1), LOW, FIXED).hasNoEffect(
    'tiered storage is not supported.',
    { isInternal: true },
  ),
  double('remote.log.manager.task.retry.jitter', 0.2, between(0, 0.5), LOW, FIXED).hasNoEffect(
    'tiered storage is not supported.',
    { isInternal: true },
  ),
]
