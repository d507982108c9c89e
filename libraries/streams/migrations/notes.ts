/** The fields that the migration stage keeps in the metadata of a partition's committed offset. */

export interface MigrationNotes {
  /**
   * For each step, a checksum of the names of the stores that it has finished. A store that returns
   * to the program changes the checksum, and is therefore migrated too.
   */
  readonly migrated?: readonly number[] | undefined
  /** The handlers that have separate state for equal keys, which step 1 cannot merge. */
  readonly withEqualKeys?: readonly string[] | undefined
  /** Releases up to 0.8.0 set this once the rows were whole. Only step 3 reads it. */
  readonly hasWholeRows?: true | undefined
  /** Set once the stores have been scanned: the lowest and the highest rounded number, if any. */
  readonly rounded?: readonly number[] | undefined
}

/** Returns the notes that every later commit of a partition must repeat. */
export function migrationNotesOf({
  migrated,
  withEqualKeys,
  rounded,
}: MigrationNotes): MigrationNotes {
  return { migrated, withEqualKeys, rounded }
}
