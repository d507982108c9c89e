/** Behaviour depends on codes and types, so that any message can be reworded. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { productSources, ROOT } from '../test/files.ts'

/** The files that read text, with the number of lines that do, and the origin of that text. */
const DECODERS: Readonly<Record<string, readonly [lines: number, origin: string]>> = {
  'base/address.ts': [1, 'gRPC'],
  'base/real/aws-roles.ts': [2, 'the AWS SDK'],
  'base/real/descriptors.ts': [1, 'Linux'],
  'base/real/kv.ts': [2, 'LevelDB'],
  'base/real/thread-pool.ts': [1, 'Linux'],
  'base/real/tls.ts': [2, 'OpenSSL'],
  'cli/client/denials.ts': [1, "Kafka's name of an error code, which is explained where printed"],
  'cli/commands/groups/streams-topics.ts': [1, 'a stored topology'],
  'cli/commands/support/doctor-checks.ts': [1, 'Linux'],
  'cli/deploy/service.ts': [1, 'the code in the status of a systemd unit'],
  'cli/sql/query.ts': [5, 'DuckDB'],
  'cli/sql/sql.ts': [1, 'DuckDB'],
  'http/console/format.ts': [3, 'fields in errors, commands, and typed headers; see text.test.ts'],
  'http/console/ui/resource.tsx': [1, "Kafka's name of an error code, which is shown only once"],
  'kafka/config/load.ts': [2, 'names of settings in our own errors; see joined-lines.test.ts'],
  'kafka/coordinator/share/queue/ticks.ts': [1, 'the cron parser'],
  'libraries/client/admin/stream-topics.ts': [1, 'a stored topology'],
  'libraries/client/options/connection-errors.ts': [1, 'Node.js and OpenSSL'],
  'libraries/schemas/json-text.ts': [1, 'V8'],
  'libraries/streams/release/topology.ts': [1, 'a stored topology'],
  'node/backup/catalog.ts': [1, 'a stored catalog'],
  'node/health/rules/rebalance-storm.ts': [1, "a client's reason for leaving its group"],
  'proto/mixed-links.ts': [2, 'Node.js and OpenSSL'],
  'proto/rpc.ts': [13, 'gRPC'],
}

/** Words that are stored, or that a released node or command reads. They are a format. */
const FIXED: readonly (readonly [path: string, ...phrases: string[]])[] = [
  ['cli/server/systemd.ts', "'Starting'"],
  [
    'libraries/streams/release/topology.ts',
    '` from $',
    "' and '",
    '`the changes of a table$',
    '` with keys of schema $',
    '`a copy of $',
    '` every $',
    '` with a gap of $',
    "' with JSON keys'",
  ],
  [
    'libraries/streams/stores/store-form.ts',
    '`windows of $',
    '`sliding windows of $',
    "'a join buffer'",
    "'foreign-key subscriptions'",
    "'pending records'",
    "'sessions'",
    "'a table'",
  ],
  ['libraries/streams/stores/foreign-records.ts', "'whole rows'"],
  ['libraries/streams/release/stored-topology.ts', "'a start at the end'"],
  ['libraries/streams/time/calendar.ts', '}s in $'],
  [
    'libraries/streams/flow/derived-tables.ts',
    '`of $',
    '`of table $',
    "'the keys of expiry'",
    '`whose rows expire after $',
  ],
  ['libraries/streams/flow/each-wiring.ts', "'the state of a handler'"],
  [
    'libraries/streams/flow/joins/join-wiring.ts',
    "'counts' : 'aggregates'} of grouped rows`",
    "'leftJoinBy' : 'joinBy'}`",
  ],
  [
    'libraries/streams/flow/stream.ts',
    "'of distinct counts'",
    '`of distinct counts with a grace of $',
    '`the keys of distinct$',
    "' with the results of by'",
    "'of counts'",
    '`of the top $',
  ],
  ['node/backup/catalog.ts', '`Partition $'],
]

const NAMES =
  'message|evidence|reason|action|details|problem|fault|title|' +
  'warning|summary|refusal|rejection|advice|sentence|statusText'
/** An expression whose name suggests a message. */
const PROSE = `(?:${[
  String.raw`(?:${NAMES})(?:s\[\w+\]|'?\))?`,
  String.raw`messageOf\([\w.]+\)|String\((?:error|cause)\)|\.stack`,
].join('|')})`
const METHODS =
  'startsWith|endsWith|includes|indexOf|match|matchAll|search|replace|replaceAll|split'
const SEARCH = String.raw`[?!]?\s*\.(?:${METHODS})\(\s*(?!\w+\[)`
const WORDS = '[a-z]{2} [a-z]{2}'
const RULES = [
  // Neither the first line of a message nor the suffix of a code depends on wording.
  new RegExp(String.raw`(?<!de|fr|comp)${PROSE}(?:\.\w+\(\))?${SEARCH}(?!'\\n'|'-\w+')`, 'gi'),
  new RegExp(String.raw`\.(?:test|exec)\(\s*[\w.?!#]*?${PROSE}(?![\w.])`, 'gi'),
  /(?:\.message|\.evidence|messageOf\(\w+\)) [!=]== ['`](?!'|string')/g,
  new RegExp(`${SEARCH}['\`][^'\`\\n]*${WORDS}`, 'g'),
  // A regular expression that contains a phrase.
  new RegExp(
    String.raw`(?<=[(\[=,!&|?:]\s*|return )/(?![/* >])[^/\n]*${WORDS}[^/\n]*/[a-z]*[.,)\n]`,
    'g',
  ),
]

/** Returns the numbers of the lines that appear to parse a message. */
function parsingLines(source: string): number[] {
  const code = source.replace(/^ *(\/\/|\/?\*[ *]).*| \/\/ .*/gm, '')
  const matches = RULES.flatMap((rule) => [...code.matchAll(rule)])
  return [...new Set(matches.map(({ index }) => code.slice(0, index).split('\n').length))]
}

describe('tools/checks/wording', () => {
  it('recognises the usual ways to parse a message', () => {
    for (const line of [
      "error.action.startsWith('sync')",
      'evidence.endsWith(RISK)',
      'health.problems[0]?.startsWith(NO_LEADER)',
      "pattern.test(error?.message ?? '')",
      'messageOf(error)\n  .includes(name)',
      'FULL.test(String(error))',
      "error.message === 'full'",
      "text.startsWith('no broker')",
      'const IN_USE = /is in use/\n',
    ]) {
      assert.deepEqual(parsingLines(line), [1], line)
    }
  })

  it('keeps the words that other releases read', () => {
    for (const [path, ...phrases] of FIXED) {
      const source = readFileSync(join(ROOT, path), 'utf8')
      for (const words of phrases) assert.ok(source.includes(words), `${path}: ${words}`)
    }
  })

  it('parses text only where it enters from elsewhere', () => {
    const paths = productSources()
    const findings = [...new Set([...paths, ...Object.keys(DECODERS)])].flatMap((path) => {
      const lines = parsingLines(readFileSync(join(ROOT, path), 'utf8'))
      const [allowed = 0] = DECODERS[path] ?? []
      return lines.length === allowed ? [] : [`${path}:${lines} (${allowed} expected)`]
    })
    assert.equal(
      findings.length,
      0,
      `carry a code instead of parsing text:\n${findings.join('\n')}`,
    )
  })
})
