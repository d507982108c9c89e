/** The backups of a cluster. */
import { bool, type Infer, int, int64, list, named, nullable, object, text } from './schema.ts'

export const Backups = named('Backups', {
  hasStore: bool('False if no object store is configured.'),
  items: list(
    object({
      id: text(),
      createdMs: int('The backup has everything that was committed before this time.'),
      topicCount: int(),
      groupCount: int(),
      sizeBytes: int64(),
      uploadedBytes: int64('The size of the records that the store did not have yet.'),
    }),
    'Newest first.',
  ),
  intervalMs: nullable(int(), 'Null if backups are taken only on request.'),
  isRunning: bool(),
  lastError: nullable(text(), 'Why the last backup failed.'),
})
export type Backups = Infer<typeof Backups>
