/**
 * The group assigns topics, and a store belongs to whoever reads its topics. If a release feeds a
 * store from other topics, its processes and the earlier ones would therefore both write the store.
 */
import { describeGroup } from '../client/admin/groups.ts'
import { remoteRequests } from '../client/admin/requests.ts'
import { conflict } from '../client/admin/stream-apps.ts'
import { operatorOf } from './doubts.ts'
import type { Definition } from './graph/definition.ts'
import { topicsOf } from './graph/graph.ts'
import type { RunContext } from './run-context.ts'
import { HANDOVER_NOTE, type Topology } from './topology.ts'

const POLL_MS = 500
/** Allows for the coordinator to notice that the session of a crashed process has expired. */
const EXPIRY_MS = 5000

/** Waits until the last release has no process left, if it must. Throws UserError if one stays. */
export async function awaitHandover({ cluster, app, options, topology }: RunContext) {
  const deadlineMs = cluster.clock.monotonicMs() + options.sessionTimeoutMs + EXPIRY_MS
  for (let moved = movedOperators(app, topology.stored); moved.length > 0;) {
    const { members } = await describeGroup(remoteRequests(cluster), app.name)
    await topology.refresh()
    moved = movedOperators(app, topology.stored)
    const note = JSON.stringify(topology.topology)
    if (moved.length === 0 || topology.noteOf(HANDOVER_NOTE) === note) return
    if (members.length === 0) return topology.announce(HANDOVER_NOTE, note)
    if (cluster.clock.monotonicMs() >= deadlineMs) {
      throw conflict(
        `this release feeds ${moved.join(' and ')} from other topics, so it cannot run beside ` +
          `the last one. Stop all processes of ${app.name}, and then start this release`,
      )
    }
    await cluster.pause(POLL_MS)
  }
}

function movedOperators({ parts }: Definition, stored: Topology): string[] {
  const moved = parts.flatMap((part) => {
    return part.stores.filter(({ store }) => {
      const before = Object.hasOwn(stored, store!.name) ? stored[store!.name]! : undefined
      if (before === undefined || before.isRemoved || before.keys === '') return false
      return !before.keys.split(', ').some((topic) => topicsOf(part).includes(topic))
    })
  })
  return [...new Set(moved.map(({ store }) => operatorOf(store!)))]
}
