/** Sums up what one or more runs injected and checked, and formats that for a terminal. */
import {
  type CheckedGuarantee,
  checkedGuarantees,
  type Evidence,
  statusOf,
} from '../checkers/guarantees.ts'
import { type WriteCounts, writesOf } from '../checkers/writes.ts'
import { faultsOf } from './faults.ts'
import { number } from './format.ts'

export interface Summary {
  readonly writes: WriteCounts
  /** The number of faults of each kind. */
  readonly faults: Readonly<Record<string, number>>
  readonly actions: Readonly<Record<string, number>>
  readonly guarantees: readonly CheckedGuarantee[]
}

const COLUMNS = 100
const STATUSES = ['violated', 'held', 'not exercised']

export function summarize(evidence: Evidence): Summary {
  const writes = writesOf(evidence.history).counts
  const { faults, actions } = faultsOf(evidence.history)
  const guarantees = checkedGuarantees(evidence, writes)
  return { writes, faults: byKind(faults), actions: byKind(actions), guarantees }
}

function byKind(faults: readonly { readonly name: string }[]): Record<string, number> {
  const counts: Record<string, number> = {}
  for (const { name } of faults) counts[name] = (counts[name] ?? 0) + 1
  return counts
}

export function combine(a: Summary, b: Summary): Summary {
  const guarantees = new Map(a.guarantees.map((one) => [one.text, one]))
  for (const one of b.guarantees) {
    const { checked = 0, violations = 0 } = guarantees.get(one.text) ?? {}
    const sums = { checked: checked + one.checked, violations: violations + one.violations }
    guarantees.set(one.text, { ...one, ...sums })
  }
  return {
    writes: added(a.writes, b.writes),
    faults: added(a.faults, b.faults),
    actions: added(a.actions, b.actions),
    guarantees: [...guarantees.values()],
  }
}

function added<T extends Record<string, number>>(a: T, b: T): T {
  const sums = Object.entries(b).map(([key, count]) => [key, count + (a[key] ?? 0)])
  return { ...a, ...Object.fromEntries(sums) }
}

export const totalOf = (counts: Readonly<Record<string, number>>): number =>
  Object.values(counts).reduce((sum, count) => sum + count, 0)

/** Puts the violated guarantees first, and those that were not exercised last. */
export const byStatus = (guarantees: readonly CheckedGuarantee[]): CheckedGuarantee[] =>
  guarantees.toSorted((a, b) => STATUSES.indexOf(statusOf(a)) - STATUSES.indexOf(statusOf(b)))

/** Accounts for the acknowledged records that were not checked for loss. */
export function uncheckedOf({ unread, deleted, unreplicated, unplaced }: WriteCounts): string[] {
  return Object.entries({
    'not read back': unread,
    'deleted on purpose': deleted,
    'sent with acks=0 or 1': unreplicated,
    'without a known offset': unplaced,
  }).flatMap(([reason, count]) => (count > 0 ? `${number(count)} ${reason}` : []))
}

export function summaryText({ writes, faults, actions, guarantees }: Summary): string {
  const width = Math.max(...guarantees.map(({ text }) => text.length))
  const rows = byStatus(guarantees).map((one) => {
    const status = one.violations > 0 ? 'VIOLATED' : statusOf(one)
    const count = one.checked === 0 ? '' : `${number(one.checked).padStart(10)} ${one.unit}`
    return `  ${status.padEnd(15)}${one.text.padEnd(width)} ${count}`.trimEnd()
  })
  const basis = ` of ${number(writes.verified)} checked`
  const counts = (
    ['attempted', 'acknowledged', 'rejected', 'indeterminate', 'lost', 'duplicated'] as const
  ).map((name) => `${number(writes[name])} ${name}${name === 'lost' ? basis : ''}`)
  const unchecked = uncheckedOf(writes).map((part) => `  Not checked for loss: ${part}`)
  const sections = [
    kindLines('Faults injected', faults),
    ...(totalOf(actions) > 0 ? [kindLines('Operator actions', actions)] : []),
    ['Guarantees, and the operations that each was checked on:', ...rows],
    ['Records written:', `  ${counts.join(', ')}`, ...unchecked],
  ]
  return sections.map((lines) => `\n${lines.join('\n')}\n`).join('')
}

/** Lays out the kinds in columns, with the most frequent first. */
function kindLines(title: string, counts: Readonly<Record<string, number>>): string[] {
  const cells = Object.entries(counts)
    .sort(([a, aCount], [b, bCount]) => bCount - aCount || a.localeCompare(b))
    .map(([name, count]) => `${number(count).padStart(5)} ${name} `)
  const width = Math.max(...cells.map(({ length }) => length))
  const lines = [`${title}: ${number(totalOf(counts))}`]
  while (cells.length > 0) {
    const row = cells.splice(0, Math.max(1, Math.floor(COLUMNS / width)))
    lines.push(
      row
        .map((cell) => cell.padEnd(width))
        .join('')
        .trimEnd(),
    )
  }
  return lines
}
