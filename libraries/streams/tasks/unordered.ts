/** Rejects a program that cannot keep the order of time through a topic that it writes. */
import type { UserError } from '../../../base/errors.ts'
import { conflict } from '../../client/admin/stream-apps.ts'
import { type Dataflow, isDeclared } from '../graph/dataflow.ts'
import type { Node } from '../graph/graph.ts'

/** Throws the first `unorderedError` among the writers that the program declares. */
export function checkOrdered(flow: Dataflow): void {
  for (const writer of flow.nodes) {
    for (const topic of writer.sendsTo ?? (writer.sink ? [writer.sink.topic] : [])) {
      const error = unorderedError(flow, writer, topic)
      if (error !== undefined) throw error
    }
  }
}

/** Returns an error if a writer's records are read out of order, and results depend on that. */
export function unorderedError(flow: Dataflow, writer: Node, topic: string): UserError | undefined {
  const readers = flow.sourcesOf(topic)
  if (flow.writtenBy(writer).includes(topic) || !readers.some(flow.needsOrder)) return undefined
  if (readers.some(({ source }) => source!.isStrict === false)) return undefined
  const errorOf = (reason: string, remedy: string) =>
    conflict(
      `the application writes ${topic} and ${reason}, so its results would depend on timing. ` +
        `${remedy}, or read ${topic} with { strict: false } if the order does not matter`,
    )
  if (flow.isFeedback(writer, topic)) {
    return readers.some(({ store }) => store !== undefined)
      ? errorOf('reads it as a table first', 'Keep the rows in an aggregation or a handler')
      : errorOf('feeds it back into its own input', 'Repeat the work with a timer or attempts')
  }
  if (flow.hasOwnTime(writer, topic)) {
    return errorOf('reads it with another time', 'Set time where the records are first read')
  }
  if (isDeclared(writer, topic)) return undefined
  return errorOf('does not wait for it', `Add the topic to the option sendsTo of ${writer.name}`)
}
