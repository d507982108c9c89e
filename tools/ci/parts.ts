/**
 * The parts of `.ci/long`. Each part is meant to take less than 30 minutes on two idle cores.
 * `parts.slow.test.ts` fails if a suite, a check script or a test program belongs to no part.
 */
import { relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'

export interface Part {
  readonly name: string
  readonly description: string
  /** Selects `*.suite.ts` files by their paths. A suite belongs to the first part that matches. */
  readonly suites?: RegExp
  /** Shell commands, run in the repository's root after the suites. `$SEED` is a fresh seed. */
  readonly commands?: readonly string[]
}

const BUG_SHARDS = 4
const SIMULATE = 'npm run chaos -- --twice'

export const PARTS: readonly Part[] = [
  {
    name: 'unit',
    description: 'Lint, and the long form of all tests with a fresh seed',
    commands: ['npm run lint', 'npm run test:all -- --long --seed $SEED'],
  },
  {
    name: 'latest-node',
    description: 'Both tiers of tests on the latest release of Node',
    commands: ['.ci/with-node latest tools/test/run.ts --tier all --seed $SEED'],
  },
  {
    name: 'models',
    description: 'The model tests of the log, and the request fuzzer',
    commands: [
      'node storage/log/testing/model-run.ts --seeds 1000 --from $SEED',
      'node storage/log/testing/model-run.ts --seeds 300 --store --from $SEED',
      'node kafka/api/testing/fuzz-run.ts --minutes 5 --seed $SEED',
    ],
  },
  {
    name: 'sim-links',
    description: 'Every kind of client, in every graph of failed links between three nodes',
    suites: /^chaos-tests\/sim\/scenarios\/link-graphs/,
  },
  {
    name: 'sim-suites',
    description: "The simulation's stored plans, coverage goals and scenarios",
    suites: /^chaos-tests\/sim\//,
    commands: [
      'npm test -- --seed $SEED --seeds 100 chaos-tests/sim/scenarios/tier.slow.test.ts',
      'npm test -- --seed $SEED --seeds 8 chaos-tests/sim/weeks',
    ],
  },
  {
    name: 'sim-fresh',
    description: 'The simulation with its default seeds, and with fresh ones',
    commands: ['npm run chaos', 'npm run chaos -- --from $SEED'],
  },
  {
    name: 'sim-crowded',
    description: 'One simulated hour of heavy load with faults, with fresh seeds',
    commands: [`${SIMULATE} --pace crowded --hours 1 --from $SEED`],
  },
  {
    name: 'sim-quiet',
    description: 'Simulations of small clusters, of operator actions and of hours of light load',
    commands: [
      `${SIMULATE} --pace small --seeds 20`,
      `${SIMULATE} --pace operated --seeds 40`,
      `${SIMULATE} --pace stored --seeds 30`,
      `${SIMULATE} --pace hour --seeds 6`,
    ],
  },
  ...Array.from({ length: BUG_SHARDS }, (_, index) => ({
    name: `bugs-${index + 1}`,
    description: `Mutation testing, shard ${index + 1} of ${BUG_SHARDS}`,
    commands: [`npm run chaos:bugs -- --shard ${index + 1} --shards ${BUG_SHARDS}`],
  })),
  {
    name: 'cluster',
    description: 'Real clusters under every fault that this machine supports',
    suites: /^chaos-tests\/cluster\//,
    commands: ['npm run chaos:cluster -- --preset short --parallel 2 --seed 81001'],
  },
  {
    name: 'firewalls',
    description: 'Every kind of client, on real nodes with one or two blocked directions',
    commands: ['node chaos-tests/firewalls/run.ts'],
  },
  ...Object.entries({
    nodes: 'nodes',
    upgrade: 'upgrade rejections',
    healthy: 'healthy',
    network: 'network',
    clients: 'applications certificates',
  }).map(([name, stages]) => ({
    name: `drills-${name}`,
    description: 'Incidents on real nodes, with Prometheus, Alertmanager and the runbooks',
    commands: [`node chaos-tests/drills/run.ts ${stages}`],
  })),
  {
    name: 'durability',
    description: 'Real nodes under kills, power cuts, full disks and flipped bits',
    suites: /^chaos-tests\/durability\//,
    commands: [
      'node chaos-tests/durability/kill.ts --kills 10 --seed $SEED',
      'node chaos-tests/durability/copies.ts --kills 2 --records 20000 --seed $SEED',
      'node chaos-tests/durability/flips.ts --flips 200 --seed $SEED',
      'node chaos-tests/durability/cluster-flips.ts --flips 400 --minutes 5 --seed $SEED',
    ],
  },
  {
    // Beside other suites, its nodes would get far less than their twentieth of a core.
    name: 'starved',
    description: 'Nodes that get very little CPU time',
    suites: /^chaos-tests\/operations\/starved/,
  },
  {
    name: 'operations',
    description: 'Operating procedures on real clusters',
    suites: /^chaos-tests\/(operations|teams|upgrade)\//,
    commands: ['node chaos-tests/operations/large-restart.ts --gigabytes 1 --restarts 1'],
  },
  {
    name: 'hangs',
    description: 'Real nodes whose DNS server, log reader or other services stop responding',
    suites: /^chaos-tests\/hangs\//,
  },
  {
    name: 'soak',
    description: 'Memory, descriptors and timers level off while clients and topics come and go',
    suites: /^chaos-tests\/aged\/soak/,
  },
  {
    name: 'churn',
    description: 'Careless clients against a node with a small heap',
    suites: /^chaos-tests\/aged\/churn/,
  },
  {
    name: 'aged-store',
    description: 'The tier and backups with a year of objects',
    suites: /^chaos-tests\/aged\/store/,
  },
  {
    name: 'aged',
    description: 'Every ordinary operation on a cluster with a year of data',
    suites: /^chaos-tests\/aged\//,
  },
  {
    name: 'streams-kafka',
    description: 'Stream processing on Apache Kafka, and compared with Kafka Streams',
    suites: /^chaos-tests\/streams\/(kafka|compared|examples)/,
    commands: ['node chaos-tests/streams/compared/run.ts --cases 10000 --seed $SEED'],
  },
  {
    name: 'streams-state',
    description: 'Stream processing with a large state',
    suites: /^chaos-tests\/streams\/(open-windows|joins|state)/,
  },
  {
    name: 'streams',
    description: 'The other stream processing suites',
    suites: /^chaos-tests\/streams\//,
  },
  {
    name: 'client',
    description: 'The client library on real brokers and broken networks',
    suites: /^chaos-tests\/client\//,
  },
  {
    name: 'mirror',
    description: 'Moving in from Apache Kafka, and back',
    suites: /^chaos-tests\/mirror\//,
  },
  { name: 'queue', description: 'Job queues', suites: /^chaos-tests\/queue\// },
  {
    name: 'engines',
    description: 'The guide to PostgreSQL, and other engines and frameworks, with a killed node',
    suites: /^tools\/(compat\/engines|docs\/postgres)/,
  },
  {
    name: 'replicas',
    description: "The manual's long-running programs as several replicas, through a long outage",
    suites: /^tools\/docs\/replicas/,
  },
  {
    name: 'examples',
    description: "The printed examples, and the manual's site",
    suites: /^tools\/docs\//,
    commands: ['npm run docs:site'],
  },
  {
    name: 'windows',
    description: 'The README in a Windows console, and `npm test`, under Wine',
    suites: /^tools\/platforms\/windows/,
    commands: ['tools/platforms/test-on-windows.sh'],
  },
  {
    name: 'platforms',
    description: 'The README on other runtimes and package managers, and `npm test` as on macOS',
    suites: /^tools\/platforms\//,
    commands: ['tools/platforms/macos.sh npm test', 'tools/platforms/only-node.sh'],
  },
  {
    name: 'suites',
    description: 'Every suite that no other part selects, such as those of the console',
    suites: /./,
  },
  {
    name: 'interop-1',
    description: 'Real clients against one node',
    commands: ['npm run interop'],
  },
  {
    name: 'interop-3',
    description: 'Real clients against three nodes',
    commands: ['npm run interop -- --nodes 3'],
  },
  {
    name: 'differential',
    description: 'The same requests to Apache Kafka and to Odradek',
    commands: ['npm run differential'],
  },
  {
    name: 'benchmarks',
    description: 'Each benchmark for a moment, and some against Apache Kafka',
    commands: [
      'npm run bench -- --short',
      'npm run bench -- --short --peer kafka --only-peer perf-tools-tls keyed-synced service',
      'node tools/bench/streams/compare-builds.ts --short',
    ],
  },
  {
    name: 'package',
    description: 'The package as a user installs it',
    commands: ['npm run package:check'],
  },
  {
    name: 'deploy',
    description: "The unit, the chart's files, the image, Compose, the alerts and the dashboards",
    commands: ['npm run deploy:check -- --except kubernetes'],
  },
  {
    name: 'kubernetes',
    description: 'The chart and its operator on a real Kubernetes',
    commands: ['npm run deploy:check -- kubernetes'],
  },
]

/** Returns the commands of a part, including the one that runs its suites. */
export function commandsOf(part: Part): readonly string[] {
  const suites = filesBelow(ROOT, '.suite.ts')
    .map((path) => relative(ROOT, path).replaceAll('\\', '/'))
    .filter((path) => PARTS.find(({ suites }) => suites?.test(path)) === part)
  const first =
    suites.length === 0 ? [] : [`node tools/test/run.ts --long --seed $SEED ${suites.join(' ')}`]
  return [...first, ...(part.commands ?? [])]
}
