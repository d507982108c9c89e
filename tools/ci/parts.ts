/**
 * The parts of `.ci/long`, which decides whether a commit can be released, and of `.ci/search`,
 * which looks for new faults. `parts.slow.test.ts` fails if a suite or a program is in neither.
 */
import { relative } from 'node:path'
import { filesBelow, ROOT } from '../test/files.ts'

export interface Part {
  readonly name: string
  readonly description: string
  /** Shell commands, which run in the repository's root. */
  readonly commands: readonly string[]
}

interface Definition {
  readonly name: string
  readonly description: string
  /** Selects `*.suite.ts` files by path. A suite belongs to the first match, `SEARCHED` first. */
  readonly suites?: RegExp
  /** These run after the suites. `$SEED` is 1 in `.ci/long`, and fresh in `.ci/search`. */
  readonly commands?: readonly string[]
}

/** Gives network threads to the real nodes of a command, as a machine with four cores would. */
const THREADS = 'ODRADEK_NUM_NETWORK_THREADS=2'

/** At most 12 parts, each of at most 20 minutes on two idle cores, and three hours in all. */
const CHECKED: readonly Definition[] = [
  {
    name: 'tests',
    description: 'Lint, and the quick and the slow tests',
    commands: ['npm run lint', 'npm test -- --tier all'],
  },
  {
    name: 'simulation',
    description: "The simulation's stored plans, scenarios and default seeds",
    suites: /^chaos-tests\/sim\/(?!share)/,
    commands: ['npm run chaos -- --from $SEED'],
  },
  {
    name: 'durability',
    description: 'Real nodes under kills, power cuts, full disks, flipped bits and failed links',
    suites: /^chaos-tests\/(durability|cluster)\//,
    commands: [
      'node chaos-tests/durability/kill.ts --kills 10 --seed $SEED',
      `${THREADS} node chaos-tests/durability/kill.ts --kills 10 --seed $SEED`,
      'node chaos-tests/durability/copies.ts --kills 2 --records 20000 --seed $SEED',
      'node chaos-tests/durability/flips.ts --flips 200 --seed $SEED',
      'node chaos-tests/durability/cluster-flips.ts --flips 400 --minutes 5 --seed $SEED',
    ],
  },
  {
    name: 'operations',
    description: 'Operating procedures on real clusters, and services that stop responding',
    suites: /^chaos-tests\/(operations|teams|hangs)\//,
  },
  {
    name: 'upgrades',
    description: 'Upgrades from the previous release, and moving in from Apache Kafka and back',
    suites: /^chaos-tests\/(upgrade|mirror)\//,
  },
  {
    name: 'clients',
    description: 'Real clients against three nodes, and the same year and requests on Apache Kafka',
    commands: [
      `${THREADS} npm run interop -- --nodes 3`,
      'npm run interop -- --differential',
      'node tools/compat/year/run.ts --peer both',
    ],
  },
  {
    name: 'streams',
    description: 'Stream processing, also on Apache Kafka and compared with Kafka Streams',
    suites: /^chaos-tests\/streams\//,
    commands: [
      'npm test -- --long chaos-tests/streams/model.test.ts',
      'npm test -- --long chaos-tests/streams/history.slow.test.ts',
    ],
  },
  {
    name: 'queues',
    description: "Job queues, the client library and the schema registry's clients",
    suites: /^(chaos-tests\/(queue|client|sim\/share)|tools\/compat)\//,
  },
  {
    name: 'alerts',
    description: 'The rules and dashboards, and incidents of real nodes with Prometheus',
    commands: ['node tools/deploy/run.ts files grafana', 'node chaos-tests/drills/run.ts nodes'],
  },
  {
    name: 'interfaces',
    description: "The console, the commands, the manual's examples and site, and all other suites",
    suites: /./,
    commands: ['node tools/docs/site.ts'],
  },
  {
    name: 'package',
    description: 'The installed package, the systemd unit, the image, Compose and the chart',
    commands: ['node tools/deploy/run.ts --except files grafana kubernetes'],
  },
  {
    name: 'kubernetes',
    description: 'The chart and its operator on a real Kubernetes',
    commands: ['node tools/deploy/run.ts kubernetes'],
  },
]

const SIMULATE = 'npm run chaos -- --twice --from $SEED'
const BUG_SHARDS = 2

/** The search also repeats each part of `CHECKED` that takes a seed. */
const SEARCHED: readonly Definition[] = [
  {
    name: 'latest-node',
    description: 'The long form of the quick and the slow tests, on the latest release of Node',
    commands: ['.ci/with-node latest tools/test/run.ts --tier all --long --seed $SEED'],
  },
  {
    name: 'models',
    description: 'The model tests of the log and of streams, and the request fuzzer',
    commands: [
      'node storage/log/testing/model-run.ts --seeds 1000 --from $SEED',
      'node storage/log/testing/model-run.ts --seeds 300 --store --from $SEED',
      'node kafka/api/testing/fuzz-run.ts --minutes 5 --seed $SEED',
      'node chaos-tests/streams/compared/run.ts --cases 10000 --seed $SEED',
    ],
  },
  {
    name: 'sim-crowded',
    description: "One simulated hour of heavy load, and the simulation's coverage goals",
    suites: /^chaos-tests\/sim\/coverage/,
    commands: [`${SIMULATE} --pace crowded --hours 1`],
  },
  {
    name: 'sim-quiet',
    description:
      'Simulations of small clusters, operator actions, the tier and weeks of light load',
    commands: [
      `${SIMULATE} --pace small --seeds 20`,
      `${SIMULATE} --pace operated --seeds 40`,
      `${SIMULATE} --pace stored --seeds 30`,
      `${SIMULATE} --pace hour --seeds 6`,
      'npm test -- --seed $SEED --seeds 100 chaos-tests/sim/scenarios/tier.suite.ts',
      'npm test -- --seed $SEED --seeds 8 chaos-tests/sim/weeks/simulation.suite.ts',
    ],
  },
  {
    name: 'links',
    description: 'Every kind of client in every graph of failed links, and behind real firewalls',
    suites: /^chaos-tests\/sim\/scenarios\/link-graphs/,
    commands: ['node chaos-tests/firewalls/run.ts'],
  },
  {
    name: 'cluster',
    description: 'Real clusters under every fault that this machine supports',
    commands: ['npm run chaos:cluster -- --preset short --parallel 2 --seed $SEED'],
  },
  ...Array.from({ length: BUG_SHARDS }, (_, index) => ({
    name: `bugs-${index + 1}`,
    description: `Each deliberate bug is still caught, shard ${index + 1} of ${BUG_SHARDS}`,
    commands: [`node chaos-tests/sim/mutate.ts --shard ${index + 1} --shards ${BUG_SHARDS}`],
  })),
  {
    name: 'drills',
    description: 'The other incidents, and healthy workloads, with Prometheus and the runbooks',
    commands: [
      'node chaos-tests/drills/run.ts network upgrade rejections applications certificates healthy',
    ],
  },
  {
    // Beside other suites, its nodes would get far less than their twentieth of a core.
    name: 'starved',
    description: 'Nodes that get very little CPU time',
    suites: /^chaos-tests\/operations\/starved/,
  },
  {
    name: 'soak',
    description: 'Memory, descriptors and timers level off while clients and topics come and go',
    suites: /^chaos-tests\/aged\/(soak|churn)/,
  },
  {
    name: 'aged',
    description: 'Every ordinary operation, the tier and backups with a year of data',
    suites: /^chaos-tests\/aged\//,
    commands: ['node chaos-tests/operations/large-restart.ts --gigabytes 1 --restarts 1'],
  },
  {
    name: 'streams-state',
    description: 'Stream processing with a large state',
    suites: /^chaos-tests\/streams\/(open-windows|joins|state)/,
  },
  {
    name: 'replicas',
    description: "The manual's long-running programs as several replicas, through a long outage",
    suites: /^tools\/docs\/replicas/,
  },
  {
    name: 'engines',
    description: 'The guide to PostgreSQL, and other engines and frameworks, with a killed node',
    suites: /^tools\/(compat\/engines|docs\/postgres)/,
  },
  {
    name: 'one-node',
    description: 'Real clients against one node',
    commands: ['npm run interop'],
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
    name: 'benchmarks',
    description: 'Each benchmark for a moment, and some against Apache Kafka',
    commands: [
      'npm run bench -- --short',
      'npm run bench -- --short --peer kafka --only-peer perf-tools-tls keyed-synced service',
      'node tools/bench/streams/compare-builds.ts --short',
    ],
  },
]

const DEFINITIONS = [...SEARCHED, ...CHECKED]
const SUITES = Map.groupBy(
  filesBelow(ROOT, '.suite.ts').map((path) => relative(ROOT, path).replaceAll('\\', '/')),
  (path) => DEFINITIONS.find(({ suites }) => suites?.test(path)),
)

function partOf(definition: Definition, testCommand: string, seed: string): Part {
  const { name, description, commands = [] } = definition
  const suites = SUITES.get(definition)
  const first = suites === undefined ? [] : [`${testCommand} ${suites.join(' ')}`]
  const seeded = [...first, ...commands].map((command) => command.replaceAll('$SEED', seed))
  return { name, description, commands: seeded }
}

/** The parts of `.ci/long`. The suites run in their short form, with their own seeds. */
export const PARTS: readonly Part[] = CHECKED.map((one) => partOf(one, 'npm test --', '1'))

/** Returns the parts of `.ci/search`. The suites run in their long form. */
export function searchParts(seed: number): Part[] {
  const search = (one: Definition) => partOf(one, 'npm test -- --long --seed $SEED', String(seed))
  const repeated = CHECKED.map((one, index) => {
    const { name, commands } = search(one)
    const seeded = commands.filter((command) => !PARTS[index]!.commands.includes(command))
    return { name, description: 'That part of .ci/long, with a fresh seed', commands: seeded }
  }).filter(({ commands }) => commands.length > 0)
  return [...repeated, ...SEARCHED.map(search)]
}
