/** The cluster's mirror. */
import { type Infer, int, int64, list, named, nullable, object, text } from './schema.ts'

export const Mirror = named('Mirror', {
  source: nullable(text(), "The source's bootstrap addresses. Null if there is no mirror."),
  sourceError: nullable(text(), "Why the source's end offsets could not be looked up."),
  topics: list(
    object({
      name: text(),
      partitionCount: int(),
      state: text('`starting`, `copying`, `retrying`, `stopped`, `promoting` or `promoted`.'),
      lag: nullable(int64(), 'The offsets that have yet to be copied.'),
      problems: list(object({ partition: int(), message: text() })),
    }),
  ),
})
export type Mirror = Infer<typeof Mirror>
