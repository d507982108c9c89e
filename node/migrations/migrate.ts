/**
 * The node's migration stage (docs/internals/migrations.md). Each new controller runs the steps in
 * order. A step derives what is left to do from the metadata itself, and each of its batches is
 * committed atomically, so the next controller continues after a crash at any point.
 */
import type { Logger } from '../../base/logger.ts'
import type { Controller } from '../../kafka/metadata/controller/controller.ts'
import { STEPS } from './steps.ts'

const BATCH_RECORDS = 200

/** Rejects like `Controller.decide`, and can then be called again. */
export async function migrate(
  controller: Pick<Controller, 'decide'>,
  logger: Logger,
): Promise<void> {
  for (const { number: step, recordsOf } of STEPS) {
    for (;;) {
      const count = await controller.decide(({ image }) => {
        // A new cluster has no features until it is bootstrapped, and nothing to migrate.
        const records = image.features.size === 0 ? [] : recordsOf(image).slice(0, BATCH_RECORDS)
        return { records, result: records.length }
      })
      if (count === 0) break
      logger.info('Migrated stored metadata', { event: 'controller.migrated', step, count })
    }
  }
}
