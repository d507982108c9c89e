/** Generates docs/reference/log-events.md from the logging calls in the broker's source. */
import { readFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'
import { table } from './markdown.ts'

const FOLDERS = ['base', 'cli', 'http', 'kafka', 'node', 'proto', 'raft', 'replication', 'storage']
/** Tests, and the timeline and audit log, whose events are not log lines. */
const OTHER = /\.(test|suite)\.ts$|\/testing\/|^base\/sim\/|\/timeline(\/|\.ts$)/
const EVENT = /\bevent: '([a-z_]+\.[a-z_.]+)'/g
/** A logging call. Its level is unknown if it is computed, as in `logger[level](`. */
const CALL = /(?:\.#?(debug|info|warn|error)|\blogger\[[^\]]+\])\(/g
/** A log message is a string literal that starts as a sentence does. */
const MESSAGE = /(['"`])([A-Z][A-Za-z]*(?:[ -](?:(?!\1).)+)?)\1(?: \+\s+(['"`])((?:(?!\3).)+)\3)?/g
/** How far the level and the message may be from their event, in characters. */
const NEARBY = 420

export function eventsPage(): string {
  const rows = new Map<string, string[]>()
  const paths = FOLDERS.flatMap((folder) => filesBelow(join(ROOT, folder), '.ts'))
  for (const path of paths.map((one) => relative(ROOT, one).replaceAll('\\', '/')).sort()) {
    if (OTHER.test(path)) continue
    const source = readFileSync(join(ROOT, path), 'utf8')
    let from = 0
    for (const { 0: text, 1: event, index } of source.matchAll(EVENT)) {
      const before = source.slice(Math.max(from, index - NEARBY), index)
      from = index + text.length
      const [level = '', message = ''] = callOf(before, source.slice(from, from + NEARBY))
      if (!rows.get(event!)?.[2]) rows.set(event!, [`\`${event}\``, level, message])
    }
  }
  const sorted = [...rows.keys()].sort().map((event) => rows.get(event)!)
  return `# Log events

Each log line of a node has an \`event\` field, which stays the same across releases. Search and
alert by that field, because the wording of a message may change.
[The runbooks](../operate/runbooks.md) explain what to do about the common events.
An empty cell means that the level or the message depends on the case.
The page is generated from the source by \`npm run docs:write\`.

${table(['Event', 'Level', 'Message'], sorted)}
`
}

/** Finds the level and message of the call that an event belongs to, from the text around it. */
function callOf(before: string, after: string): [level?: string | undefined, message?: string] {
  const own = /^,\s+message:\s+(.*)/.exec(after)?.[1]
  if (own !== undefined) return [undefined, messageOf(own)]
  const call = [...before.matchAll(CALL)].at(-1)
  const first = call && before.slice(call.index + call[0].length).trimStart()
  if (first === undefined || /\}\)\n/.test(first)) return []
  const name = /^\w+(?=,)/.exec(first)?.[0]
  const declared = name && new RegExp(`const ${name} =\\s+([^]*)`).exec(before)?.[1]
  return [call![1], messageOf(declared || first)]
}

function messageOf(expression: string): string {
  const [found] = expression.matchAll(MESSAGE)
  return found?.index === 0 ? `${found[2]}${found[4] ?? ''}`.replace(/\$\{[^}]*\}/g, '…') : ''
}
