/** Validates an application's topics, creates its internal topics and restores its state stores. */
import { UserError } from '../base/errors.ts'
import type { Cluster, TopicOptions } from '../kafka/client/cluster.ts'
import type { Place } from './engine.ts'
import { isUnknownTopic, missingTopic, withExplanation } from './error-messages.ts'
import type { LoadedStore } from './flow/graph.ts'
import { loadStore } from './flow/load.ts'
import { sourceOf, TABLE } from './flow/store-form.ts'
import { ownTopics } from './flow/topics.ts'
import { prepareInternalTopic } from './internal-topic.ts'
import type { CommittedStore } from './state/committed-store.ts'
import type { StoreOpener } from './state/store-opener.ts'
import { changelogOf, type Definition, type Step } from './step.ts'
import type { Stores } from './work.ts'

/** Checks and creates the application's topics. Errors have messages meant for the user. */
export async function prepareTopics(cluster: Cluster, app: Definition): Promise<void> {
  try {
    for (const step of app.steps) await prepare(cluster, app, step)
    await prepareFlow(cluster, app)
  } catch (error) {
    throw await withExplanation(error, cluster, app)
  }
}

async function prepare(cluster: Cluster, app: Definition, step: Step): Promise<void> {
  const { name, from, dead, state } = step
  const { partitions } = await cluster.refresh(from.name)
  if (dead !== undefined) await prepareDead(cluster, dead, name)
  if (state === undefined) return
  const changelog = changelogOf(app.name, name)
  await prepareInternalTopic(cluster, changelog, partitions.length, { 'cleanup.policy': 'compact' })
  const count = await partitionsOfMade(cluster, changelog)
  if (count === partitions.length) return
  throw new UserError(
    `${from.name} has ${partitions.length} partitions, but the state of ${name} has ${count}, ` +
      `so its keys no longer match. Start over under a new name: app('${app.name}-2', ...)`,
  )
}

async function prepareDead(cluster: Cluster, dead: string, reader: string): Promise<void> {
  try {
    await partitionsOfMade(cluster, dead, { allowAutoTopicCreation: true })
  } catch (error) {
    if (!isUnknownTopic(error)) throw error
    throw missingTopic(dead, cluster, `the dead-letter topic of ${reader}`)
  }
}

/** Prepares the topics that operators read and write. */
async function prepareFlow(cluster: Cluster, app: Definition): Promise<void> {
  const counts = new Map<string, number>()
  for (const { source } of app.parts.flatMap((part) => part.sources)) {
    const { name } = source!.topic
    if (!source!.isOwn) counts.set(name, (await cluster.refresh(name)).partitions.length)
    if (source!.dead !== undefined) await prepareDead(cluster, source!.dead, app.name)
  }
  for (const { name, partitions, configs } of ownTopics(app, (topic) => counts.get(topic)!)) {
    await prepareInternalTopic(cluster, name, partitions, configs)
    const count = await partitionsOfMade(cluster, name)
    if (count === partitions) continue
    throw new UserError(
      `${name} has ${count} partitions, but the input of ${app.name} now has ${partitions}, ` +
        `so its keys no longer match. Start over under a new name: app('${app.name}-2', ...)`,
    )
  }
}

/**
 * Returns a new topic's partition count. Retries, because a busy broker may take several seconds to
 * learn of the topic.
 */
async function partitionsOfMade(
  cluster: Cluster,
  name: string,
  options: TopicOptions = {},
): Promise<number> {
  const deadlineMs = cluster.clock.monotonicMs() + cluster.options.timeoutMs
  for (;;) {
    try {
      return (await cluster.refresh(name, options)).partitions.length
    } catch (error) {
      if (!isUnknownTopic(error) || cluster.clock.monotonicMs() >= deadlineMs) throw error
    }
  }
}

/**
 * Restores the state stores for an input partition. A task's stores are loaded with its first
 * topic, except that a table's store is loaded with its source topic, up to the committed offset.
 */
export async function loadStores(
  opener: StoreOpener,
  app: Definition,
  { topic, partition, offset }: Place & { readonly offset: number },
): Promise<Stores> {
  const steps = app.steps.filter(({ from, state }) => from.name === topic && state !== undefined)
  const functions = steps.map(async ({ name }) => {
    const source = sourceOf({ ...TABLE, name, changelog: changelogOf(app.name, name) })
    return [name, await opener.open(source, partition)] as const
  })
  const brought = app.parts.flatMap(({ sources, stores }) => {
    const first = sources[0]!.source!.topic.name
    return stores.filter(({ store }) => topic === (store!.isCopy ? store!.changelog : first))
  })
  const operators = brought.map(async ({ store }) => {
    const { name, isCopy } = store!
    const source = sourceOf(store!)
    const committed = await opener.open(source, partition, isCopy ? offset : undefined)
    return [name, await loadStore(store!, committed)] as const
  })
  return new Map<string, CommittedStore | LoadedStore>([
    ...(await Promise.all(functions)),
    ...(await Promise.all(operators)),
  ])
}
