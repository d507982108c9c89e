/** What the checks of offsets and topics need to know about a program. */
import { CHECKPOINTS, isRepartitionTopic, isTable } from '../../client/admin/stream-topics.ts'
import { type Definition, inputsOf } from '../graph/definition.ts'
import type { Topology } from './topology.ts'

/** How a topic is read. A 'shared table' also has a handler. */
export type Use = 'stream' | 'table' | 'shared table' | 'repartition'

export interface Outline {
  readonly name: string
  readonly inputs: ReadonlyMap<string, Use>
  readonly stores: readonly { readonly name: string; readonly isCopy: boolean }[]
}

/** Whether the records of a topic of another program are processed, and not only stored as rows. */
export const isStream = (use: Use | undefined): boolean =>
  use === 'stream' || use === 'shared table'

export function outlineOf(app: Definition): Outline {
  const useOf = (topic: string): Use => {
    const sources = app.flow.sourcesOf(topic)
    if (sources[0]!.source!.isOwn) return 'repartition'
    if (sources.every(({ store }) => store === undefined)) return 'stream'
    return sources.length === 1 ? 'table' : 'shared table'
  }
  const inputs = new Map(inputsOf(app).map((topic) => [topic, useOf(topic)]))
  return { name: app.name, inputs, stores: app.flow.stores }
}

/** Outlines the last version that has started. It lacks the inputs that feed no state. */
export function storedOutline(app: string, topology: Topology): Outline {
  const current = Object.entries(topology).filter(([name, { isRemoved }]) => {
    return !isRemoved && name !== CHECKPOINTS && !name.includes(' ')
  })
  const useOf = (topic: string): Use => {
    if (isRepartitionTopic(app, topic)) return 'repartition'
    return current.some(([, one]) => one.keys === topic && isTable(one.form)) ? 'table' : 'stream'
  }
  const topics = current.flatMap(([, { keys, sources = [] }]) => [...keys.split(', '), ...sources])
  const inputs = new Map(topics.filter(Boolean).map((topic) => [topic, useOf(topic)]))
  const stores = current.map(([name, { form }]) => ({ name, isCopy: isTable(form) }))
  return { name: app, inputs, stores }
}
