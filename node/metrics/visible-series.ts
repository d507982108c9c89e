/** Removes the series of topics and groups that a user may not describe from rendered metrics. */

import type { Clock } from '../../base/clock.ts'
import { nextTurn } from '../../base/slices.ts'
import type { ClientPermissions } from '../../kafka/client-permissions.ts'

/** A quote inside a label value is escaped, so this cannot match within a value. */
const RESOURCE_LABEL = /[{,](topic|group|consumergroup)="((?:[^"\\]|\\.)*)"/g

const HEALTH_FINDING = /^(odradek_health_finding_seconds\{kind="[^"]*").* (\S+)$/

export interface VisibleSeries {
  readonly pieces: readonly Buffer[]
  /** The number of series that were removed. */
  readonly hidden: number
}

/**
 * Concurrent scrapes share one rendering, so it is filtered afterwards. Each piece consists of
 * whole lines, and other events are handled between pieces.
 */
export async function visibleSeries(
  rendered: readonly Buffer[],
  permissions: ClientPermissions,
  clock: Clock,
): Promise<VisibleSeries> {
  const decisions = new Map<string, boolean>()
  const isVisible = (line: string) => {
    for (const [label, name, escaped = ''] of line.matchAll(RESOURCE_LABEL)) {
      let isAllowed = decisions.get(label)
      if (isAllowed === undefined) {
        const value = escaped.replace(/\\(.)/g, (_all, one: string) => (one === 'n' ? '\n' : one))
        isAllowed = permissions.allows('describe', name === 'topic' ? 'topic' : 'group', value)
        decisions.set(label, isAllowed)
      }
      if (!isAllowed) return false
    }
    return true
  }
  const pieces: Buffer[] = []
  let hidden = 0
  const hiddenKinds = new Set<string>()
  /** One series without a name remains of each kind of health finding, so that its alert fires. */
  const hide = (line: string) => {
    hidden++
    const [, head, value] = HEALTH_FINDING.exec(line) ?? []
    if (head === undefined || hiddenKinds.has(head)) return []
    hiddenKinds.add(head)
    return `${head},resource="a hidden partition"} ${value}`
  }
  for (const piece of rendered) {
    const lines = piece.toString().split('\n')
    const before = hidden
    const visible = lines.flatMap((line) => (isVisible(line) ? line : hide(line)))
    pieces.push(hidden === before ? piece : Buffer.from(visible.join('\n')))
    await nextTurn(clock)
  }
  return { pieces, hidden }
}
