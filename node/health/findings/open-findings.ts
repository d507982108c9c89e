/** Keeps a finding open until it has had no symptoms for a minute, so that it does not flap. */

import { durationText } from '../../../base/units.ts'
import type { Finding } from './finding.ts'
import type { Guarded } from './visibility.ts'

const QUIET_MS = 60_000

interface Open {
  readonly finding: Guarded<Finding>
  readonly sinceMs: number
  readonly seenMs: number
}

export interface FindingChanges {
  readonly raised: readonly Guarded<Finding>[]
  readonly cleared: readonly Guarded<Finding>[]
}

/** A stuck group keeps its finding when another of the topic's partitions becomes the worst. */
function keyOf({ kind, resource, conditions, subject: { group, topic } }: Guarded<Finding>) {
  if (kind === 'requests-rejected') return JSON.stringify([resource, conditions, group, topic])
  return JSON.stringify([kind, group, group === undefined ? resource : topic])
}

export class OpenFindings {
  readonly #open = new Map<string, Open>()
  #updatedMs = 0

  update(findings: Iterable<Guarded<Finding>>, atMs: number): FindingChanges {
    this.#updatedMs = atMs
    const raised: Guarded<Finding>[] = []
    const cleared: Guarded<Finding>[] = []
    for (const finding of findings) {
      const key = keyOf(finding)
      const known = this.#open.get(key)
      if (known === undefined) raised.push(finding)
      const sinceMs = known?.sinceMs ?? atMs - finding.durationMs
      this.#open.set(key, { finding, sinceMs, seenMs: atMs })
    }
    for (const [key, { finding, seenMs }] of this.#open) {
      if (atMs - seenMs < QUIET_MS) continue
      this.#open.delete(key)
      cleared.push(finding)
    }
    return { raised, cleared }
  }

  /** Drops findings that another node now reports, without counting them as cleared. */
  handOver(kinds: readonly string[]): void {
    for (const [key, { finding }] of this.#open) {
      if (kinds.includes(finding.kind)) this.#open.delete(key)
    }
  }

  /** The findings of the last sample. */
  current(): Guarded<Finding>[] {
    return [...this.#open.values()]
      .filter(({ seenMs }) => seenMs === this.#updatedMs)
      .map(({ finding, sinceMs, seenMs }) => ({ ...finding, durationMs: seenMs - sinceMs }))
  }

  list(): Guarded<Finding>[] {
    return [...this.#open.values()].map(({ finding, sinceMs, seenMs }) => {
      const durationMs = Math.round(seenMs - sinceMs)
      if (seenMs === this.#updatedMs) return { ...finding, durationMs }
      const age = durationText(this.#updatedMs - seenMs)
      const evidence = `Last seen ${age} ago. ${finding.evidence}`
      return { ...finding, durationMs, evidence, severity: 'info' }
    })
  }
}
