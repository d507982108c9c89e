/** Explains why an application cannot keep the order of time through a topic that it writes. */
import type { Log } from '../../client/observe/log.ts'
import type { Dataflow } from '../graph/dataflow.ts'
import type { Definition } from '../graph/definition.ts'
import type { Node } from '../graph/graph.ts'

/** Logs a writer whose records are read out of order, if that can change the results. */
export function logUnordered(
  app: Definition,
  flow: Dataflow,
  { writer, topic }: { readonly writer: Node; readonly topic: string },
  log: Log,
): void {
  const warn = (reason: string, remedy: string) => {
    const text = `${app.name} writes ${topic} and ${reason}, so its results can depend on timing`
    log(`${text}; ${remedy}`, { event: 'streams.unordered_topic', topic })
  }
  const readers = flow.sourcesOf(topic)
  if (app.globals.some(({ changelog }) => changelog === topic)) {
    warn('reads it as a global table', 'use keyBy and a table that is not global')
  } else if (readers.length === 0 || flow.writtenBy(writer).includes(topic)) {
    return
  } else if (flow.isFeedback(writer, topic)) {
    if (readers.some(({ store }) => store !== undefined)) {
      warn('reads it as a table before it writes', 'keep the rows in an aggregation or a handler')
    } else if (readers.some(flow.needsOrder)) {
      warn('feeds it back into its own input', 'repeat the work with a timer or attempts')
    }
  } else if (flow.hasOwnTime(writer, topic)) {
    warn('reads it with another time', 'set the option time where the records are first read')
  } else {
    log(
      `${writer.name} sends to ${topic}, whose readers do not wait for it; add the topic to its ` +
        'option sendsTo',
      { event: 'streams.undeclared_send', handler: writer.name!, topic },
    )
  }
}
