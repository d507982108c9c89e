/** Renders the report of a simulated or a real run as one HTML file that loads nothing else. */
import {
  endOfLoad,
  type Gap,
  gapsOf,
  lengthOf,
  longestOf,
  overlapOf,
  type Write,
  writesByPartition,
} from '../checkers/gaps.ts'
import {
  type CheckedGuarantee,
  checkedGuarantees,
  type Evidence,
  guaranteeOf,
  statusOf,
} from '../checkers/guarantees.ts'
import { entriesOf, type History } from '../checkers/history.ts'
import { type WriteCounts, writesOf } from '../checkers/writes.ts'
import { effectOf, type FaultSpan, faultsOf, interruptionMsOf, latenciesOf } from './faults.ts'
import { counted, duration, escaped, instant, number } from './format.ts'
import { relatedOperations } from './related-operations.ts'
import { STYLE } from './style.ts'
import { byStatus, uncheckedOf } from './summary.ts'
import { timelineSvg } from './timeline.ts'

/** The number of violations that are shown for each guarantee. */
const SHOWN_MAX = 2

export interface ReportOptions extends Evidence {
  /** Names the cluster, the seed and the commit. */
  readonly title: string
  /** The command that repeats the run. */
  readonly command: string
  /** The length of the whole run. The timeline ends earlier, with the load. */
  readonly durationMs: number
  /** The history as it was recorded, if the checkers were given an amended one. */
  readonly recorded?: History
}

export function reportPage(options: ReportOptions): string {
  const { title, command, durationMs, history, recorded = history } = options
  const { counts, anomalies } = writesOf(history)
  const guarantees = byStatus(checkedGuarantees(options, counts))
  const { faults, actions } = faultsOf(recorded)
  const endMs = Math.max(1, endOfLoad(recorded))
  const partitions = [...writesByPartition(recorded)].sort(([a], [b]) =>
    a.localeCompare(b, 'en', { numeric: true }),
  )
  const gaps = new Map(partitions.map(([name, own]) => [name, gapsOf(own, endMs)]))
  const allGaps = [...gaps.values()]
  const writes = partitions.flatMap(([, own]) => own)
  const leaders = entriesOf(recorded, 'leader')
  const interruptionMs = interruptionMsOf(writes)
  const healMs = entriesOf(recorded, 'fault').find(({ name }) => name === 'faults end')?.atMs
  const timeline = timelineSvg({
    endMs,
    healMs,
    interruptionMs,
    faults,
    actions,
    writes,
    leaders,
    gaps,
    anomalies,
  })
  return `<!doctype html>
<html lang="en"><head><meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<title>Odradek chaos test: ${escaped(title)}</title><style>${STYLE}</style></head><body>
<h1>${verdict(guarantees)} under ${counted(faults.length, 'fault')} in ${duration(durationMs)}</h1>
<p>${escaped(title)} · <code>${escaped(command)}</code></p>
${countTiles(counts, longestOf(allGaps.flat()))}
${violationList(options)}
<div class="scroll">${timeline}</div>
${guaranteeTable(guarantees)}
${faultTable(faults, allGaps, interruptionMs)}
${partitionTable(partitions, gaps)}
</body></html>
`
}

function verdict(guarantees: readonly CheckedGuarantee[]): string {
  const isFailed = guarantees.some(({ violations }) => violations > 0)
  const status = isFailed ? 'violated' : 'held'
  const { length } = guarantees.filter((one) => statusOf(one) === status)
  const badge = isFailed ? '<span class="verdict failed">FAILED' : '<span class="verdict">PASSED'
  return `${badge}</span> ${counted(length, 'guarantee')} ${status}`
}

function countTiles(counts: WriteCounts, gap: Gap | undefined): string {
  const { attempted, acknowledged, rejected, recovered, verified, unread, lost, duplicated } =
    counts
  const tile = (name: string, value: string, note: string, style = '') =>
    `<div class="${style}"><dt>${name}</dt><dd>${value}</dd><dd>${note}</dd></div>`
  const anomaly = (name: string, count: number, note: string) => {
    if (count > 0) return tile(name, number(count), note, 'violated')
    return unread > 0 || verified === 0
      ? tile(name, 'unknown', note)
      : tile(name, '0', note, 'held')
  }
  const percent = Math.floor((1000 * acknowledged) / Math.max(1, attempted)) / 10
  const basis = [`of ${number(verified)} checked`, ...uncheckedOf(counts)].join('<br>')
  const tiles = [
    tile('Attempted', number(attempted), `records, ${number(rejected)} rejected`),
    tile('Acknowledged', number(acknowledged), `${percent}% of those attempted`),
    tile('Indeterminate', number(counts.indeterminate), `${number(recovered)} found in the log`),
    anomaly('Lost', lost, basis),
    anomaly('Duplicated', duplicated, 'by idempotent producers'),
    gap &&
      tile('Longest gap', duration(lengthOf(gap)), `of a partition, at ${instant(gap.fromMs)}`),
  ]
  return `<dl class="counts">${tiles.join('\n')}</dl>`
}

function violationList({ history, violations }: Evidence): string {
  const texts = violations.map(({ checker }) => guaranteeOf(checker))
  const sections = [...new Set(texts)].map((text) => {
    const own = violations.filter((_, at) => texts[at] === text)
    const items = own.slice(0, SHOWN_MAX).map((violation) => {
      const [first, ...lines] = violation.message.split('\n')
      lines.push(...relatedOperations(history, violation).map((entry) => JSON.stringify(entry)))
      const summary = `<code>${escaped(violation.checker)}</code> ${escaped(first!)}`
      const details = escaped(lines.join('\n')) || 'No related operation was found.'
      return `<details><summary>${summary}</summary><pre>${details}</pre></details>`
    })
    const more =
      own.length > SHOWN_MAX ? ' <small class="muted">more in violations.txt</small>' : ''
    return `<h3 class="violated">Violated: ${escaped(text)}${more}</h3>${items.join('\n')}`
  })
  return sections.join('\n')
}

function guaranteeTable(guarantees: readonly CheckedGuarantee[]): string {
  const rows = guarantees.map((one) => {
    const status = statusOf(one)
    const result = styled(status === 'not exercised' ? 'muted' : status, status)
    const count = one.checked > 0 ? [number(one.checked), one.unit] : ['', '']
    return [result, escaped(one.text), ...count]
  })
  const headers = ['Result', 'Guarantee', '>Checked on', '']
  const idle = rows.splice(guarantees.filter((one) => statusOf(one) !== 'not exercised').length)
  const summary = `${counted(idle.length, 'guarantee')} not exercised by any operation of this run`
  const details = `<details><summary>${summary}</summary>${table(headers, idle)}</details>`
  return `<h2>Guarantees</h2>${table(headers, rows)}${idle.length > 0 ? details : ''}`
}

function faultTable(
  faults: readonly FaultSpan[],
  gaps: readonly Gap[][],
  interruptionMs: number,
): string {
  const rows = faults.map((fault, at) => {
    const { gapMs, recovery } = effectOf(fault, gaps, interruptionMs)
    const others = faults.filter((other) => other !== fault && overlapOf(other, fault) > 0)
    return [
      `<a href="#fault-${at + 1}">${instant(fault.fromMs)}</a>`,
      escaped(fault.name),
      escaped(fault.target),
      duration(lengthOf(fault)),
      recovery === 'no writes' ? '' : duration(gapMs),
      typeof recovery === 'number'
        ? duration(recovery)
        : styled(recovery === 'never' ? 'violated' : 'muted', recovery),
      others.length === 0 ? '' : styled('muted', `overlaps ${counted(others.length, 'fault')}`),
    ]
  })
  const headers = [
    '>Start',
    'Fault',
    'Target',
    '>Duration',
    '>Longest gap',
    '>Clients recovered after',
    '',
  ]
  return `<h2>Faults</h2>
<p>A gap is a time in which writes to a partition waited and none was acknowledged. Recovery is
measured from the start of a fault until the longest gap of each partition has ended. Gaps under
${duration(interruptionMs)} count as ordinary latency.
Select a start time to mark the fault on the timeline.</p>${table(headers, rows)}`
}

function partitionTable(
  partitions: readonly (readonly [string, readonly Write[]])[],
  gaps: ReadonlyMap<string, readonly Gap[]>,
): string {
  const rows = partitions.map(([name, writes]) => {
    const latencies = latenciesOf(writes)
    const { length } = latencies
    const quantile = (share: number) =>
      length === 0 ? '' : duration(latencies[Math.ceil(share * length) - 1]!)
    const gap = longestOf(gaps.get(name)!)
    const longest = gap === undefined ? ['', ''] : [duration(lengthOf(gap)), instant(gap.fromMs)]
    return [escaped(name), number(length), quantile(0.5), quantile(0.99), ...longest]
  })
  const headers = ['Partition', '>Acknowledged batches', '>Median latency', '>p99 latency']
  return `<h2>Partitions</h2>${table([...headers, '>Longest gap', '>Start of the gap'], rows)}`
}

const styled = (style: string, html: string): string => `<span class="${style}">${html}</span>`

/** The cells are HTML. A header that starts with '>' aligns its column to the right. */
function table(headers: readonly string[], rows: readonly (readonly string[])[]): string {
  const styles = headers.map((header) => (header.startsWith('>') ? ' class="number"' : ''))
  const line = (tag: string, cells: readonly string[]) =>
    `<tr>${cells.map((cell, at) => `<${tag}${styles[at]}>${cell}</${tag}>`).join('')}</tr>\n`
  const names = headers.map((header) => header.replace('>', ''))
  const body = rows.map((row) => line('td', row)).join('')
  return `<div class="scroll"><table>${line('th', names)}${body}</table></div>`
}
