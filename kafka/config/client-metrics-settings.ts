/** The settings of a client metrics subscription (KIP-714). */
import { CLUSTER, int, list, type Setting } from './definition.ts'
import { anyList } from './validators.ts'

export const PUSH_INTERVAL_MS = { min: 100, standard: 300_000, max: 3_600_000 } as const

const SELECTORS: readonly string[] = [
  'client_id',
  'client_instance_id',
  'client_software_name',
  'client_software_version',
  'client_source_address',
  'client_source_port',
]

export const CLIENT_METRICS_SETTINGS: readonly Setting[] = [
  int('interval.ms', PUSH_INTERVAL_MS.standard, null, CLUSTER).is(
    `How often clients push metrics, from ${PUSH_INTERVAL_MS.min} to ${PUSH_INTERVAL_MS.max}.`,
  ),
  list('match', '', anyList('null', 'duplicates'), CLUSTER).is(
    'Conditions of the form `SELECTOR=REGEX`, all of which a client must meet. The selectors are ' +
      `${SELECTORS.map((name) => `\`${name}\``).join(', ')}.`,
  ),
  list('metrics', '', anyList('null', 'duplicates'), CLUSTER).is(
    'The prefixes of the metric names that clients push, or `*` for all metrics.',
  ),
]

/** Splits the value of a list setting. */
export function itemsOf(value: string | undefined): string[] {
  return (value ?? '')
    .split(',')
    .map((item) => item.trim())
    .filter((item) => item !== '')
}

/** Parses one item of `match`. Returns undefined unless it names a known selector. */
export function selectorOf(item: string): { name: string; pattern: string } | undefined {
  const at = item.indexOf('=')
  const name = item.slice(0, at).trim()
  if (at < 0 || !SELECTORS.includes(name)) return undefined
  return { name, pattern: item.slice(at + 1).trim() }
}

/** Returns an error message if a changed setting of a subscription is invalid. */
export function checkSubscription(changes: ReadonlyMap<string, string | null>): string | undefined {
  const { min, max, standard } = PUSH_INTERVAL_MS
  const intervalMs = Number(changes.get('interval.ms') ?? standard)
  if (intervalMs < min || intervalMs > max) {
    return `Invalid value ${intervalMs} for interval.ms: it must be between ${min} and ${max}`
  }
  for (const item of itemsOf(changes.get('match') ?? undefined)) {
    const selector = selectorOf(item)
    if (selector !== undefined && isRegex(selector.pattern)) continue
    const expected = `SELECTOR=REGEX, where the selector is one of ${SELECTORS.join(', ')}`
    return `Invalid client matching pattern ${item}: expected ${expected}`
  }
  return undefined
}

/** Checks only the syntax. Matching uses RE2, which also accepts leading flags such as `(?i)`. */
function isRegex(pattern: string): boolean {
  try {
    new RegExp(pattern.replace(/^\(\?[ims]+\)/, ''))
    return true
  } catch {
    return false
  }
}
