/**
 * Repository rules that the compiler cannot enforce. Every exception is listed here with its
 * reason.
 */
import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join, posix } from 'node:path'

const ROOT = join(import.meta.dirname, '../..')
const LINE_LENGTH_MAX = 100

/**
 * Files, or folders ending in '/', with the globals and Node modules that they may use directly,
 * and the reason. '*' allows everything.
 */
const AMBIENT: readonly (readonly [path: string, names: string, reason: string])[] = [
  ['base/real/', '*', 'implements the real clock, disk and network'],
  ['base/ports.slow.test.ts', 'node:os', 'temporary directories for the real implementations'],
  ['base/sim/scheduler.ts', 'setImmediate process', 'settles promises between events'],
  ['base/sim/world.test.ts', 'process.cpuUsage', 'compares virtual time with real time'],
  ['base/testing/flags.ts', 'node:util process.stderr process.exit', 'parses a command line'],
  ['base/shell-command.ts', '*', 'the platform decides which quotes a command gets'],
  ['base/shell-command.test.ts', '*', 'checks the quoting with a real shell'],
  ['base/testing/skip-without.ts', 'node:child_process', 'looks for a program'],
  ['base/testing/driver.ts', 'setTimeout', 'waits in real time'],
  ['base/testing/compiler-flags.ts', 'node:v8', 'tunes the processes that run tests'],
  ['base/testing/retained-bytes.ts', 'node:v8 node:vm WeakRef', 'measures the real heap'],
  ['base/testing/test-run.ts', 'process.env', 'reads the options of the test runner'],
  ['base/testing/free-ports.ts', 'node:dgram node:events node:net', 'reserves real ports'],
  ['base/testing/free-ports.test.ts', 'node:child_process node:events node:net', 'two processes'],
  ['testing/killed-ports.suite.ts', 'node:diagnostics_channel', 'counts real sockets'],
  ['base/testing/build.ts', '*', 'runs the build'],
  ['base/testing/unchecked.ts', '*', 'reports to the process that runs the checks'],
  ['node/peers/slow-link.suite.ts', '*', 'slows down real connections'],
  ['base/testing/clock-suite.ts', 'Date', 'the reference for the clock under test'],
  ['base/wire/batch/compression.ts', 'node:zlib', 'codecs: synchronous and pure'],
  ['base/wire/batch/libzstd-binary.ts', 'node:fs node:zlib', 'loads the code of a codec'],
  [
    'storage/log/testing/model-driver.ts',
    'setImmediate',
    'runs only in tests: lets promises settle',
  ],
  ['storage/log/testing/model-run.ts', '*', 'the entry point of a long run'],
  ['replication/programming-errors.test.ts', 'process.on', 'observes unhandled rejections'],
  ['kafka/coordinator/share/queue/job-index.ts', 'node:crypto', 'a hash: pure'],
  ['kafka/coordinator/share/queue/cron.ts', 'Date', 'only converts a time that is passed in'],
  ['kafka/coordinator/share/queue/cron.slow.test.ts', 'Date', 'the reference calendar'],
  ['kafka/coordinator/share/queue/jobs.test.ts', 'Date', 'parses fixed times'],
  ['libraries/queue/job.ts', 'Date', 'a time that is passed in'],
  ['libraries/queue/inspection.ts', 'Date', 'only converts a time that a broker returns'],
  ['storage/log/compaction/key-map.ts', 'node:crypto', 'a hash: pure'],
  ['base/wire/', 'node:buffer', 'isUtf8: pure'],
  ['base/json-projection.ts', 'node:buffer', 'isUtf8: pure'],
  ['libraries/schemas/json/validate.test.ts', 'globalThis', 'forbids generated code'],
  ['base/wire/testing/golden.ts', 'node:fs', 'reads test data'],
  ['proto/load.ts', 'node:module node:url', 'loads the .proto files when they are first needed'],
  ['base/security/scram.ts', 'node:crypto', 'digests: pure'],
  ['base/security/scram-exchange.ts', 'node:crypto', 'digests: pure'],
  ['base/security/key-store.ts', 'node:crypto', 'parses keys: pure'],
  ['base/security/tokens.ts', 'Date', 'only converts a time that is passed in'],
  ['base/security/client-identity.ts', 'node:crypto', 'parses keys and certificates: pure'],
  ['base/security/plain.ts', 'node:crypto', 'digests: pure'],
  ['base/security/static-plain.ts', 'node:crypto', 'digests: pure'],
  ['base/pem.ts', 'node:crypto', 'parses certificates: pure'],
  ['base/security/quotas.ts', 'node:net', 'parses IP addresses: pure'],
  ['base/security/tls.test.ts', 'node:net node:tls', 'TLS and plaintext test clients'],
  ['base/security/network-threads.slow.test.ts', '*', 'real threads and sockets'],
  ['base/security/salt-shapes.ts', 'node:crypto', 'digests: pure'],
  ['base/security/scram-client.ts', 'node:crypto', 'digests: pure'],
  ['base/security/vault.ts', 'node:crypto', 'ciphers: pure, nonces derive from the plaintext'],
  [
    'base/security/certificate-maker.ts',
    'node:crypto Date',
    'generates keys; formats a time that is passed in',
  ],
  ['proto/rpc.ts', 'node:http2', "the type of gRPC's servers"],
  ['proto/rpc.test.ts', 'node:http2', "reads the server's flow-control windows"],
  ['proto/mixed-links.ts', 'node:net', 'connects again without TLS'],
  ['proto/bulk-sockets.ts', 'node:net node:crypto', 'opens the sockets that carry records'],
  ['proto/bulk-sockets.test.ts', 'node:net', 'drops and silences connections'],
  ['proto/link-certificates.ts', 'node:tls', 'describes a TLS context'],
  ['proto/listener.ts', 'node:net node:dns/promises', 'accepts the connections of real gRPC'],
  ['proto/listener.test.ts', 'node:net node:events', 'opens idle connections'],
  ['proto/certificates.slow.test.ts', 'Date', 'parses the validity of certificates: pure'],
  ['proto/certificates.ts', 'node:crypto Date', 'reads certificates and keys: pure'],
  ['proto/testing/', 'node:os', 'temporary directories for certificates'],
  ['node/node.test.ts', 'node:os', 'temporary directories for a real node'],
  ['node/fuzz.slow.test.ts', 'node:os', 'temporary directories for a real node'],
  ['http/scrapes.test.ts', 'node:os', 'temporary directories for a real node'],
  ['http/cluster/restricted-users.test.ts', 'node:os', 'a temporary object store'],
  ['http/named-users.slow.test.ts', 'node:os node:stream/consumers', 'a key file, and downloads'],
  ['node/health/samples/group-census.ts', 'node:v8', 'limits that no simulation reaches'],
  ['node/metrics/node.ts', 'node:v8', 'the process limit, which simulated nodes never read'],
  ['node/metrics/source.ts', 'performance', 'the process load, which simulated nodes never read'],
  ['kafka/api/testing/fuzz-run.ts', '*', 'the entry point of a long run'],
  ['node/version.ts', 'node:fs', 'reads files from its own package'],
  ['http/decoder/', '*', 'a child process, and the code that starts it'],
  ['libraries/client/record-json.ts', 'node:buffer', 'isUtf8: pure'],
  ['libraries/schemas/', 'node:buffer node:util', 'isUtf8 and isDeepStrictEqual: pure'],
  ['http/records/records.slow.test.ts', 'node:stream/consumers', 'reads a download'],
  ['testing/start-cluster.ts', '*', 'runs real nodes'],
  ['testing/registry.slow.test.ts', '*', 'sends HTTP requests to real nodes'],
  ['http/testing/', '*', 'runs real nodes and sends them HTTP requests'],
  ['libraries/schemas/http-transport.ts', 'node:http node:https', 'HTTP is not simulated'],
  ['libraries/schemas/times.ts', 'Date', 'converts times that are passed in'],
  ['libraries/schemas/json/comparisons.ts', 'node:crypto', 'digests: pure'],
  ['kafka/registry/identity.ts', 'node:crypto', 'digests: pure'],
  ['http/registry/', '*', 'HTTP is not simulated'],
  ['http/server/', '*', 'HTTP is not simulated'],
  ['http/cluster/offset-reset.ts', 'Date', 'formats a time that is passed in'],
  ['http/console/', '*', 'runs in a browser, which is not simulated'],
  ['cli/', '*', 'commands: each is an entry point'],
  ['libraries/client/options/config-file.ts', '*', 'reads the settings of an application'],
  ['libraries/schemas/file-credentials.ts', '*', 'requests tokens for an application'],
  ['libraries/client/topics/', 'Date', 'a type that JSON does not preserve'],
  ['libraries/streams/tasks/rule.test.ts', 'Date', 'a type that JSON does not preserve'],
  ['libraries/streams/flow/tables/table.ts', 'node:buffer', 'isUtf8: pure'],
  ['libraries/streams/flow/flow.test.ts', 'Date', 'a type that JSON does not preserve'],
  ['libraries/streams/flow/calls/each.test.ts', 'Date', 'a type that JSON does not preserve'],
  ['libraries/streams/tasks/table-gap.ts', 'Date', 'parses the time in an entry of accept'],
  ['libraries/streams/flow/source-options.ts', 'Date', 'the type of an option'],
  ['base/crc32c.ts', 'node:zlib', 'synchronous and pure'],
  ['libraries/client/group/metadata-json.ts', 'node:zlib', 'synchronous and pure'],
  ['libraries/schemas/json/matcher.ts', 'node:vm', 'interrupts a pattern that backtracks'],
  ['libraries/schemas/json/matcher.test.ts', 'node:vm', 'observes whether a timer starts'],
  ['libraries/streams/stores/pending.ts', 'node:v8', 'serializes values that have no codec'],
  ['libraries/streams/run/process.ts', '*', 'the host name and the cache directory'],
  ['libraries/client/options/signals.ts', '*', 'handles process signals'],
  ['libraries/client/consume/attempt.ts', 'node:async_hooks', 'finds the running attempt: no I/O'],
  ['libraries/client/consume/handled-value.ts', 'node:async_hooks', 'finds a value: no I/O'],
  [
    'libraries/client/produce/transactions.ts',
    'node:async_hooks',
    'only detects a nested transaction',
  ],
  ['libraries/client/options/connection-options.ts', 'node:tls', 'the types of its options'],
  ['libraries/client/options/host.ts', 'process.stderr', 'the default log'],
  ['libraries/client/observe/channels.ts', 'node:diagnostics_channel', 'only publishes events'],
  ['libraries/client/produce/sender.test.ts', 'process.on node:timers/promises', 'a rejection'],
  ['libraries/client/types.ts', 'Date', 'a time that is passed in'],
  ['libraries/client/admin/types.ts', 'Date', 'a time that is passed in'],
  ['libraries/client/keep-alive/keep-alive.ts', '*', 'threads are not simulated'],
  ['libraries/client/keep-alive/thread.ts', '*', 'the entry point of a thread'],
  ['libraries/streams/state/', 'node:os', 'tests of real stores: temporary directories'],
  ['docs/examples/', 'process.argv', 'programs that take the brokers as an argument'],
  ['tools/', '*', 'programs that build, test and check the repository'],
  ['testing/cluster.test.ts', 'node:os', 'temporary directories for real nodes'],
  ['testing/options.slow.test.ts', 'node:child_process node:test', 'a process with fake timers'],
  ['chaos-tests/', '*', 'drives real processes'],
]

/** The globals and Node modules that every test may use. */
const AMBIENT_IN_TESTS: Readonly<Record<string, string>> = {
  'node:fs': 'test data',
  'node:module': 'the reference implementation of a codec',
  'node:zlib': 'the reference implementation of a codec',
  'node:crypto': 'digests of expected bytes',
  'node:path': 'test data',
  'node:url': 'test data',
  setImmediate: 'promises settle',
  'process.memoryUsage': 'checks memory limits',
  'process.env': 'the seed of a run to repeat',
}

/** npm packages, and the only files that may import them. */
const DOORS: Readonly<Record<string, readonly string[]>> = {
  level: ['base/real/kv.ts'],
  'node-gyp-build': ['base/real/kv.ts'], // of level
  '@aws-sdk/credential-provider-http': ['base/real/aws-providers.ts', 'base/real/aws-roles.ts'],
  '@aws-sdk/credential-provider-web-identity': [
    'base/real/aws-providers.ts',
    'base/real/aws-roles.ts',
  ],
  '@smithy/credential-provider-imds': ['base/real/aws-providers.ts', 'base/real/aws-roles.ts'],
  aws4: ['base/real/s3-store.ts', 'base/real/s3-store.test.ts'],
  pino: ['base/real/logger.ts'],
  ajv: ['.test.ts', 'tools/bench/wide/'],
  avsc: ['.test.ts', 'tools/bench/wide/'],
  protobufjs: ['.test.ts', 'tools/bench/wide/'],
  'lossless-json': ['http/decoder/', 'libraries/schemas/json-text.ts'],
  '@seriousme/openapi-schema-validator': ['http/server/openapi.test.ts'],
  croner: ['kafka/coordinator/share/queue/cron.ts'],
  re2js: ['base/pattern.ts', 'libraries/schemas/json/matcher.ts'],
  '@grpc/grpc-js': [
    'proto/rpc.ts',
    'proto/authentication.ts',
    'proto/link-certificates.ts',
    'proto/mixed-links.ts',
    'proto/name-resolver.ts',
    'proto/sockets.ts',
  ],
  '@grpc/proto-loader': ['proto/load.ts'],
  'prom-client': ['base/real/exposition.ts'],
  snappy: ['base/wire/batch/compression.ts', 'base/wire/batch/compression.test.ts'],
  'lz4-napi': ['base/wire/batch/compression.ts'],
  'node-forge': ['base/security/key-store.ts'],
  jose: [
    'base/security/tokens.ts',
    'base/security/issuer-keys.ts',
    'base/security/tokens.test.ts',
    'tools/compat/',
  ],
  odradek: ['docs/examples/'],
  '@duckdb/node-api': ['cli/sql/'],
  commander: ['cli/', 'tools/docs/commands-page.ts'],
  '@exodus/bytes': ['base/text.ts'],
  'dot-properties': ['base/properties.ts'],
  yaml: ['kafka/cluster-file/parse.ts', 'cli/output.ts', 'cli/output.test.ts'],
  nanotar: ['cli/commands/support/debug.ts'],
  'fast-check': ['.test.ts', 'tools/test/', 'testing/', 'chaos-tests/streams/compared/'],
  valibot: ['.test.ts', '.suite.ts'],
  preact: ['http/console/'],
  '@preact/signals': ['http/console/'],
  uplot: ['http/console/ui/chart.tsx'],
  'playwright-core': [
    'http/console/testing/',
    'http/console/console.suite.ts',
    'tools/docs/chat.suite.ts',
  ],
  'axe-core': ['http/console/testing/'],
  kafkajs: [
    'http/console/testing/',
    'libraries/client/partitioner.test.ts',
    'chaos-tests/',
    'tools/compat/',
    'cli/dev/dev-secure.slow.test.ts',
    'testing/cluster.test.ts',
    'testing/options.slow.test.ts',
  ],
  '@confluentinc/kafka-javascript': ['tools/compat/pasted.ts'],
  '@platformatic/kafka': ['tools/compat/pasted.ts'],
  mocha: ['tools/test/run.ts'],
  publint: ['tools/deploy/package.ts'],
  esbuild: [
    'tools/docs/program.ts',
    'tools/platforms/others.suite.ts',
    'tools/release/esbuild-options.ts',
    'tools/release/libraries.ts',
    'tools/release/program.ts',
    'tools/release/streams.test.ts',
    'tools/release/bundling.slow.test.ts',
    'chaos-tests/sim/bugs.test.ts',
  ],
}

/**
 * The parts of the product, by folder, and the parts that each may import, by the last name of
 * their folders. The references in each tsconfig.json must match.
 */
const GRAPH: Readonly<Record<string, string>> = {
  base: '',
  'base/wire': 'base',
  'base/security': 'base',
  proto: 'base security',
  raft: 'base',
  'storage/log': 'base wire',
  'storage/tier': 'base wire log',
  replication: 'base wire log tier',
  'libraries/client': 'base wire security',
  'libraries/streams': 'base wire security client',
  'libraries/queue': 'base wire security client',
  'libraries/schemas': 'base client',
  kafka: 'base wire security log',
  // The client's tests, which the client's own project excludes.
  'libraries/client/testing/brokers': 'base wire security client kafka',
  'kafka/config': 'base wire security log',
  'kafka/metadata': 'base wire security raft log tier kafka config',
  'kafka/coordinator': 'base wire log kafka',
  'kafka/registry': 'base wire schemas kafka coordinator',
  'kafka/cluster-file': 'base wire security client schemas config',
  node:
    'base wire security proto raft log tier ' +
    'replication client kafka config metadata coordinator registry',
  http:
    'base wire security proto log tier replication ' +
    'client schemas kafka config metadata coordinator registry node',
  'http/console': 'base wire http',
  testing: 'base wire security proto client kafka config metadata registry cluster-file node http',
  cli:
    'base wire security proto tier client streams schemas kafka config metadata registry ' +
    'cluster-file node http testing',
  'tools/rig': 'base wire client',
}

/**
 * The layers of storage/log/, from the bottom up. A file may import only its own layer and lower
 * ones. Tests are exempt.
 */
const LOG_LAYERS: readonly string[] = [
  'concurrency.ts config.ts probe.ts retention.ts shortage.ts',
  'files',
  'producers',
  'segment',
  'compaction',
  'integrity',
  'state',
  'read',
  'write',
  'recovery',
  'repair',
  'partition-log.ts',
  'journal',
  'store',
]

/** The same for node/health/. Its other files apply the rules to the samples. */
const HEALTH_LAYERS: readonly string[] = [
  'findings',
  'samples',
  'rules',
  'verdict.ts',
  'monitor.ts trend-monitor.ts',
]

/** Folders that may import every part of the product. */
const OUTERMOST: readonly string[] = ['chaos-tests', 'tools/compat', 'tools/bench', 'tools']

/** Runtime dependencies that have an install script, which `ignore-scripts` disables. */
const INSTALL_SCRIPTS: Readonly<Record<string, string>> = {
  'classic-level':
    'looks for the prebuilt binary that is in the package, or compiles one: optional',
  protobufjs: 'only warns about the version range of a package that depends on it',
}

const AMBIENT_NAMES = new RegExp(
  String.raw`(?<![\w.#'])(?:(Date|performance|setTimeout|setInterval|setImmediate|WeakRef)\b` +
    String.raw`|(FinalizationRegistry|globalThis)\b|(Math\.random|Temporal\.Now)\b` +
    String.raw`|(process\.(?:env|nextTick|hrtime|argv|stdin|stdout|stderr|exit|abort|kill|on|once` +
    String.raw`|memoryUsage|cpuUsage|uptime))\b)(?!\s*:)`,
  'g',
)
const IMPORTED =
  /(?:\bfrom |\bimport |\bimport\(|\bload\(|\b(?:create|own)Require\([^)]*\)\()'([@.\w][\w./:-]*)'/g
const PURE_BUILTINS: ReadonlySet<string> = new Set(['node:assert', 'node:assert/strict'])
/** The formatter keeps an import of one name on one line, however long it is. */
const SINGLE_IMPORT = /^import (type )?\{ \w+( as \w+)? \} from /
const LOG_CALL = /[lL]ogger\??\.(?:debug|info|warn|error)\(/g
const FILE_NAME = /^[a-z0-9]+(-[a-z0-9]+)*(\.(test|slow\.test|suite))?\.tsx?$/
// The words are split so that this file does not violate the rule itself.
const UNFINISHED = new RegExp(`\\b(${['TO' + 'DO', 'FIX' + 'ME', 'XX' + 'X'].join('|')})\\b`)
const ONLY = new RegExp(`\\b(describe|it|context)\\.${'only'}\\(`)

interface SourceFile {
  readonly path: string
  readonly lines: readonly string[]
  /** The source without comments and string contents. */
  readonly code: string
  /** The source without comments. */
  readonly uncommented: string
}

function sources(): SourceFile[] {
  return trackedFiles()
    .filter((path) => /\.tsx?$/.test(path) && existsSync(join(ROOT, path)))
    .map((path) => {
      const text = readFileSync(join(ROOT, path), 'utf8')
      const uncommented = blanked(text, false)
      return { path, lines: text.split('\n'), code: blanked(text, true), uncommented }
    })
}

/** Returns the files tracked by git, or all files outside a git checkout. */
function trackedFiles(): string[] {
  const git = spawnSync('git', ['ls-files', '-z'], { cwd: ROOT, encoding: 'utf8' })
  if (git.status === 0) return git.stdout.split('\0').filter((path) => path !== '')
  return walk('').sort()
}

function walk(directory: string): string[] {
  const found: string[] = []
  for (const entry of readdirSync(join(ROOT, directory), { withFileTypes: true })) {
    if (['node_modules', 'dist', 'coverage'].includes(entry.name)) continue
    const path = posix.join(directory, entry.name)
    if (entry.isDirectory()) found.push(...walk(path))
    else found.push(path)
  }
  return found
}

/** Replaces comments, and optionally strings, with spaces. Line numbers are preserved. */
function blanked(text: string, withStrings: boolean): string {
  const token =
    /\/\/[^\n]*|\/\*[\s\S]*?\*\/|'(?:[^'\\\n]|\\.)*'|"(?:[^"\\\n]|\\.)*"|`(?:[^`\\]|\\[\s\S])*`/g
  return text.replace(token, (match) => {
    const isComment = match.startsWith('//') || match.startsWith('/*')
    return isComment || withStrings ? match.replace(/[^\n]/g, ' ') : match
  })
}

function isTest(path: string): boolean {
  return path.endsWith('.test.ts') || /(^|\/)testing\//.test(path)
}

function lineOf(text: string, index: number): number {
  return text.slice(0, index).split('\n').length
}

function mayReach(path: string, name: string): boolean {
  if (isTest(path) && name in AMBIENT_IN_TESTS) return true
  return AMBIENT.some(([where, names]) => {
    const isThere = where.endsWith('/') ? path.startsWith(where) : path === where
    return isThere && (names === '*' || names.split(' ').includes(name))
  })
}

function imports({ uncommented }: SourceFile): { name: string; line: number }[] {
  return [...uncommented.matchAll(IMPORTED)].map((match) => {
    return { name: match[1]!, line: lineOf(uncommented, match.index) }
  })
}

function assertNone(findings: readonly string[]): void {
  assert.equal(findings.length, 0, `\n${findings.join('\n')}`)
}

describe('tools/checks/tidy', () => {
  let files: readonly SourceFile[] = []
  before(() => {
    files = sources()
  })
  const findings = (look: (file: SourceFile) => string[]) => assertNone(files.flatMap(look))

  codeTests(findings)
  importTests(findings, () => files)
  shapeTests(findings)
  packageTests()
})

type Findings = (look: (file: SourceFile) => string[]) => void

/** Returns the text of the call whose arguments begin at `start`. */
function argumentsAt(code: string, start: number): string {
  let end = start
  for (let depth = 1; depth > 0 && end < code.length; end++) {
    if (code[end] === '(') depth++
    else if (code[end] === ')') depth--
  }
  return code.slice(start, end)
}

/** Returns each cycle of static imports as the chain of its files. Type-only imports count. */
function importCycles(files: readonly SourceFile[]): string[] {
  const targets = new Map(
    files.map((file) => {
      const isStatic = (name: string) => !file.uncommented.includes(`import('${name}')`)
      const names = imports(file).filter(({ name }) => name.startsWith('.') && isStatic(name))
      return [file.path, names.map(({ name }) => posix.join(posix.dirname(file.path), name))]
    }),
  )
  return cyclesIn(targets)
}

/**
 * Returns the cycles among the files and subfolders of each folder under `root`. A subfolder stands
 * for all its files. Type-only and dynamic imports count, and tests do not.
 */
function folderCycles(files: readonly SourceFile[], root: string): string[] {
  const targets = new Map<string, string[]>()
  for (const file of files.filter(({ path }) => path.startsWith(root) && !isTest(path))) {
    for (const { name } of imports(file).filter(({ name }) => name.startsWith('.'))) {
      const from = file.path.split('/')
      const to = posix.join(posix.dirname(file.path), name).split('/')
      const depth = from.findIndex((part, at) => part !== to[at]) + 1
      // Migrations concern every layer, so each of their files counts separately.
      const nodeOf = (parts: string[]) =>
        parts.slice(0, parts.includes('migrations') ? undefined : depth).join('/')
      const [entry, target] = [nodeOf(from), nodeOf(to)]
      targets.set(entry, [...new Set([...(targets.get(entry) ?? []), target])])
    }
  }
  return cyclesIn(targets)
}

function cyclesIn(targets: ReadonlyMap<string, readonly string[]>): string[] {
  const cycles: string[] = []
  const done = new Set<string>()
  const visit = (path: string, chain: readonly string[]) => {
    if (chain.includes(path)) cycles.push([...chain.slice(chain.indexOf(path)), path].join(' > '))
    else if (!done.has(path)) {
      for (const target of targets.get(path) ?? []) visit(target, [...chain, path])
      done.add(path)
    }
  }
  for (const path of targets.keys()) visit(path, [])
  return cycles
}

function codeTests(findings: Findings): void {
  it('gives every log line an event', () => {
    findings(({ path, code }) => {
      // PartitionLines passes on the lines of other modules.
      if (isTest(path) || path === 'base/partition-lines.ts') return []
      return [...code.matchAll(LOG_CALL)]
        .filter((match) => !/\bevent\b/.test(argumentsAt(code, match.index + match[0].length)))
        .map((match) => `${path}:${lineOf(code, match.index)}: no event`)
    })
  })

  it('receives time, randomness and I/O through constructors', () => {
    findings((file) => {
      const { path, code } = file
      const used = [...code.matchAll(AMBIENT_NAMES)].map((match) => {
        const name = match.slice(1).find((group) => group !== undefined)!
        return { name, line: lineOf(code, match.index) }
      })
      const builtins = imports(file).filter(({ name }) => name.startsWith('node:'))
      return [...used, ...builtins]
        .filter(({ name }) => !PURE_BUILTINS.has(name) && !mayReach(path, name))
        .map(({ name, line }) => `${path}:${line}: get ${name} from World`)
    })
  })

  it('has no unfinished work and runs all tests', () => {
    findings(({ path, lines }) =>
      lines.flatMap((line, index) =>
        UNFINISHED.test(line) || ONLY.test(line) ? [`${path}:${index + 1}: ${line.trim()}`] : [],
      ),
    )
  })

  it('gives the reason for each fixed sleep in a test', () => {
    const sleep = /^ *await (sleep\(|setTimeout\(|delay\(realClock, )[\d_]+\)$/
    findings(({ path, lines }) => {
      if (!/\.(test|suite)\.ts$/.test(path)) return []
      return lines.flatMap((line, index) =>
        sleep.test(line) && !/^ *\/\//.test(lines[index - 1]!)
          ? [`${path}:${index + 1}: wait with \`until\`, or say in a comment why time must pass`]
          : [],
      )
    })
  })

  it('generates the cases of a test from the seed of the run', () => {
    const fixedSeed = /random = new SimRandom\(('.*'|\d+)\)|const (seed|SEED) = \d/
    findings(({ path, lines }) => {
      if (!/\.(test|suite)\.ts$/.test(path)) return []
      return lines.flatMap((line, index) =>
        fixedSeed.test(line) && !/^ *\/\//.test(lines[index - 1]!)
          ? [`${path}:${index + 1}: use SEED, or say in a comment why the seed is fixed`]
          : [],
      )
    })
  })

  it('awaits each property, which could not fail its test otherwise', () => {
    findings(({ path, lines }) =>
      lines.flatMap((line, index) =>
        /^ *fc\.assert\(/.test(line) && !lines[index - 1]!.endsWith('=>')
          ? [`${path}:${index + 1}: await fc.assert`]
          : [],
      ),
    )
  })

  it('uses only named exports', () => {
    findings(({ path, code }) => {
      const isAllowed = path === 'tools/test/reporter.ts' // mocha requires a default export
      return /\bexport default\b/.test(code) && !isAllowed ? [`${path}: a default export`] : []
    })
  })
}

function importTests(findings: Findings, files: () => readonly SourceFile[]): void {
  it('has no import cycles', () => assertNone(importCycles(files())))

  it('has no cycles among the files and subfolders of the streams library', () => {
    assertNone(folderCycles(files(), 'libraries/streams/'))
  })

  it('imports npm packages only in the designated files', () => {
    findings((file) => {
      const { path } = file
      return imports(file).flatMap(({ name, line }) => {
        if (name.startsWith('.') || name.startsWith('node:')) return []
        const parts = name.split('/')
        const packageName = name.startsWith('@') ? parts.slice(0, 2).join('/') : parts[0]!
        const doors = DOORS[packageName]
        if (doors === undefined) return [`${path}:${line}: ${packageName} is not allowed here`]
        const isOpen = doors.some((door) => path.startsWith(door) || path.endsWith(door))
        const isOpenFolder = doors.some((door) => door === 'testing/' && path.includes('/testing/'))
        return isOpen || isOpenFolder ? [] : [`${path}:${line}: ${packageName} is for ${doors}`]
      })
    })
  })

  it('writes relative imports with .ts', () => {
    findings((file) =>
      imports(file)
        .filter(({ name }) => name.startsWith('.') && !/\.(tsx?|json)$/.test(name))
        .map(({ name, line }) => `${file.path}:${line}: ${name}`),
    )
  })

  it('imports only existing files in the scripts that the compiler does not check', () => {
    const missing = trackedFiles()
      .filter((path) => /\.[cm]?js$/.test(path))
      .flatMap((path) =>
        [...readFileSync(join(ROOT, path), 'utf8').matchAll(IMPORTED)]
          .map((match) => match[1]!)
          .filter((name) => name.startsWith('.') && !existsSync(join(ROOT, path, '..', name)))
          .map((name) => `${path}: ${name}`),
      )
    assertNone(missing)
  })

  it('declares the import graph in each tsconfig.json', () => {
    const parts = trackedFiles()
      .filter((path) => path.endsWith('/tsconfig.json'))
      .map((path) => posix.dirname(path))
    assert.deepEqual(parts.sort(), [...Object.keys(GRAPH), ...OUTERMOST].sort())
    for (const [folder, allowed] of Object.entries(GRAPH)) {
      const config = JSON.parse(readFileSync(join(ROOT, folder, 'tsconfig.json'), 'utf8'))
      const references: string[] = config.references.map(({ path }: { path: string }) =>
        posix.basename(posix.join(folder, path)),
      )
      assert.equal(references.join(' '), allowed, folder)
    }
  })

  it("sends the command line's admin requests through the client", () => {
    const schema = /^import (?!type )[^']*'[./]+base\/wire\/messages\/\d/gm
    findings(({ path, uncommented }) => {
      if (!path.startsWith('cli/') || isTest(path) || path.endsWith('.suite.ts')) return []
      const lines = [...uncommented.matchAll(schema)].map((one) => lineOf(uncommented, one.index))
      return lines.map((line) => `${path}:${line}: add an operation to libraries/client/admin`)
    })
  })

  it('keeps the libraries away from the broker', () => {
    findings((file) => {
      if (!file.path.startsWith('libraries/')) return []
      if (file.path.startsWith('libraries/client/testing/brokers/')) return []
      return imports(file).flatMap(({ name, line }) => {
        const target = posix.join(posix.dirname(file.path), name)
        return /^(base|libraries)\//.test(target) ? [] : [`${file.path}:${line}: ${target}`]
      })
    })
  })

  it('keeps the tools away from the chaos tests, which use them', () => {
    findings((file) => {
      if (!file.path.startsWith('tools/')) return []
      return imports(file)
        .filter(({ name }) => name.includes('/chaos-tests/'))
        .map(({ name, line }) => `${file.path}:${line}: ${name}`)
    })
  })

  for (const [folder, layers] of [
    ['storage/log/', LOG_LAYERS],
    ['node/health/', HEALTH_LAYERS],
  ] as const) {
    it(`imports only downward in the layers of ${folder}`, () => {
      const layerOf = (path: string) => {
        return layers.findIndex((layer) => layer.split(' ').includes(path.split('/')[2]!))
      }
      findings((file) => {
        const { path } = file
        if (!path.startsWith(folder) || isTest(path) || path.endsWith('.suite.ts')) return []
        if (layerOf(path) < 0) return [`${path}: belongs to no layer`]
        return imports(file).flatMap(({ name, line }) => {
          const target = posix.join(posix.dirname(path), name)
          const isUpward = target.startsWith(folder) && layerOf(target) > layerOf(path)
          return isUpward ? [`${path}:${line}: ${target} is in a higher layer`] : []
        })
      })
    })
  }

  it('keeps metadata and coordinator away from sockets', () => {
    const sockets = /^(base\/(real\/|network)|kafka\/server\/)/
    findings((file) => {
      if (!/^kafka\/(metadata|coordinator)\//.test(file.path)) return []
      return imports(file).flatMap(({ name, line }) => {
        const target = posix.join(posix.dirname(file.path), name)
        return sockets.test(target) ? [`${file.path}:${line}: ${target}`] : []
      })
    })
  })
}

function shapeTests(findings: Findings): void {
  it('names files in kebab-case, and has no barrels', () => {
    findings(({ path }) => {
      const name = posix.basename(path)
      if (name === 'index.ts') return [`${path}: import from the defining file`]
      return FILE_NAME.test(name) ? [] : [path]
    })
  })

  it('wraps the comments and strings that the formatter leaves too long', () => {
    findings(({ path, lines }) =>
      lines.flatMap((line, index) => {
        const { length } = [...line]
        const isLong = length > LINE_LENGTH_MAX && !SINGLE_IMPORT.test(line)
        return isLong ? [`${path}:${index + 1}: ${length} columns`] : []
      }),
    )
  })

  it('inserts values into a printed command only with commandOf', () => {
    const product = /^(base|cli|http|kafka|libraries|node|raft|replication|storage|testing)\//
    const command =
      /(?<!commandOf\(\s*`)\b(odradek|kubectl|systemctl|kcat|npm|\.sh) [^`'\n,;]*\$\{/g
    findings(({ path, uncommented }) => {
      if (!product.test(path) || /\.(test|suite)\.|\/testing\//.test(path)) return []
      const joined = uncommented.replace(/['`"] \+\s+['`"]/g, '')
      return [...joined.matchAll(command)].map(([text]) => `${path}: ${text}`)
    })
  })

  it('does not spread an object literal to pack fields into a line', () => {
    findings(({ path, code }) =>
      [...code.matchAll(/ \.\.\.\{/g)].map(
        (match) => `${path}:${lineOf(code, match.index)}: list the fields in the outer object`,
      ),
    )
  })
}

function packageTests(): void {
  interface LockedPackage {
    readonly dev?: boolean
    readonly hasInstallScript?: boolean
  }

  it('depends on no package that needs its install script', () => {
    const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
    // `prepare` is allowed: it runs only before `npm pack` and for installs from a git URL.
    for (const script of ['preinstall', 'install', 'postinstall']) {
      assert.equal(manifest.scripts[script], undefined, `our own ${script}`)
    }
    const lock = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
    const packages = Object.entries<LockedPackage>(lock.packages)
    const scripted = packages
      .filter(([path, entry]) => path !== '' && !entry.dev && entry.hasInstallScript === true)
      .map(([path]) => path.slice(path.lastIndexOf('node_modules/') + 'node_modules/'.length))
    assert.deepEqual(scripted.sort(), Object.keys(INSTALL_SCRIPTS).sort())
    // The package is optional, so that a failure to compile it does not fail the installation.
    assert.equal(lock.packages['node_modules/classic-level'].optional, true)
    assert.match(readFileSync(join(ROOT, '.npmrc'), 'utf8'), /^ignore-scripts=true$/m)
  })

  it('puts the .proto files into the package', () => {
    const manifest = JSON.parse(readFileSync(join(ROOT, 'package.json'), 'utf8'))
    const hasProto = readdirSync(join(ROOT, 'proto')).some((name) => name.endsWith('.proto'))
    if (hasProto) assert.ok(manifest.files.includes('proto/*.proto'), 'package.json "files"')
  })
}
