/**
 * The manual's deployment: three machines, each a network namespace with a disk of its own. This
 * process is a fourth machine, on which the clients, the commands and Prometheus run.
 */
import assert from 'node:assert/strict'
import { type ChildProcess, execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, mkdtempSync, openSync, readFileSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { type Output, run } from '../../tools/rig/toolchains.ts'

export const ROOT = join(import.meta.dirname, '../../')
export const IDS = [1, 2, 3]
export const CLIENT_HOST = '10.0.0.100'
export const BOOTSTRAP = IDS.map((id) => `10.0.0.${id}:9092`).join()
export const DISK_SIZE = '16g'
const OPEN_FILES = 4096

export const read = (path: string): string => readFileSync(join(ROOT, path), 'utf8')
export const shell = (script: string, cwd?: string): string =>
  execFileSync('sh', ['-ec', script], { cwd, encoding: 'utf8', stdio: 'pipe' })

export async function end(child: ChildProcess, signal: NodeJS.Signals = 'SIGTERM'): Promise<void> {
  if (child.kill(signal)) await once(child, 'exit')
}

export interface NodeOptions {
  /** Further lines of the properties file, which replace those of the manual. */
  readonly settings?: readonly string[]
  /** The arguments of `node` that precede `start`. */
  readonly program?: readonly string[]
}

export class Site {
  readonly directory = mkdtempSync(join(tmpdir(), 'odradek-drills-'))
  readonly nodes = new Map<number, ChildProcess>()
  readonly env: NodeJS.ProcessEnv = { ...process.env, ODRADEK_BOOTSTRAP: BOOTSTRAP }

  /** The process must have network, mount and PID namespaces of its own. */
  constructor() {
    assert.equal(process.pid, 1)
    shell(`mount -t tmpfs none /run; ip link set lo up; ip link add lan up type bridge
      ip address add ${CLIENT_HOST}/24 dev lan; ip link set lan address 02:00:00:00:00:64`)
    for (const id of IDS) {
      mkdirSync(this.diskOf(id))
      shell(`mount -t tmpfs -o size=${DISK_SIZE} none ${this.diskOf(id)}; ip netns add n${id}
        ip link add v${id} up master lan type veth peer name eth0 netns n${id}
        ip -n n${id} address add 10.0.0.${id}/24 dev eth0
        ip -n n${id} link set eth0 up; ip -n n${id} link set lo up`)
    }
  }

  diskOf(id: number): string {
    return join(this.directory, `disk-${id}`)
  }

  resizeDisk(id: number, size: string): void {
    shell(`mount -o remount,size=${size} ${this.diskOf(id)}`)
  }

  write(name: string, text: string): string {
    writeFileSync(join(this.directory, name), text)
    return join(this.directory, name)
  }

  /** The process logs to the site's directory, and ends with the PID namespace at the latest. */
  spawn(name: string, [command, ...words]: readonly string[]): ChildProcess {
    const log = openSync(join(this.directory, `${name}.log`), 'a')
    // A session of its own gets its own share of the CPU, as a separate machine would.
    return spawn(command!, words, {
      cwd: this.directory,
      detached: true,
      stdio: ['pipe', log, log],
    })
  }

  async start(id: number, { settings = [], program = [PROGRAM] }: NodeOptions = {}): Promise<void> {
    const printed = /```properties\n([^`]+)\n```/
      .exec(read('docs/operate/deploy.md'))![1]!
      .split('\n')
    const lines = [
      ...printed,
      `node.id=${id}`,
      `listeners=PLAINTEXT://10.0.0.${id}:9092,CONTROLLER://10.0.0.${id}:9093`,
      `log.dirs=${this.diskOf(id)}/data`,
      'log.retention.check.interval.ms=5000',
      'leader.imbalance.check.interval.seconds=5',
      'offsets.topic.num.partitions=6',
      'transaction.state.log.num.partitions=6',
      'share.coordinator.state.topic.num.partitions=6',
      // A busy test machine must not make a node count as slow.
      'broker.slow.threshold.ms=1000',
      ...settings,
    ]
    const distinct = new Map(lines.map((line) => [line.split('=')[0], line]))
    const file = this.write(`node-${id}.properties`, [...distinct.values()].join('\n'))
    const command = [
      'prlimit',
      `--nofile=${OPEN_FILES}`,
      process.execPath,
      ...program,
      'start',
      file,
    ]
    this.nodes.set(id, this.spawn(`node-${id}`, ['ip', 'netns', 'exec', `n${id}`, ...command]))
    await this.untilReady(id)
  }

  untilReady(id: number): Promise<void> {
    const isReady = () =>
      fetch(`http://10.0.0.${id}:9644/readyz`).then(
        ({ ok }) => ok,
        () => false,
      )
    return until(`node ${id} is ready`, isReady, { intervalMs: 500, timeoutMs: 240_000 })
  }

  async restart(id: number, options?: NodeOptions): Promise<void> {
    await end(this.nodes.get(id)!)
    await this.start(id, options)
  }

  /** Replaces the nftables rules for the packets that arrive at a node. */
  filter(id: number, rules = ''): void {
    const table = `table inet drill { chain c { type filter hook input priority 0; ${rules} }; }`
    shell(`ip netns exec n${id} nft 'flush ruleset; ${table}'`)
  }

  /** Runs a command here or on a node. Returns its output, unless it has another exit code. */
  async odradek(words: string, { on, codes = [0] }: CommandOptions = {}): Promise<string> {
    const place = on === undefined ? [] : ['ip', 'netns', 'exec', `n${on}`]
    const [command, ...rest] = [...place, process.execPath, PROGRAM, ...words.split(' ')]
    const { code, stdout, stderr }: Output = await run(command!, rest, {
      cwd: this.directory,
      env: this.env,
    })
    assert.ok(codes.includes(code!), `odradek ${words} exited with ${code}:\n${stdout}${stderr}`)
    return stdout + stderr
  }

  /**
   * Runs every command of a runbook as it is printed, with `values` for its placeholders. A check
   * may report that the cluster is unhealthy. Returns the output of all commands.
   */
  async follow(
    alert: string,
    values: Record<string, string> = {},
    options: CommandOptions = {},
  ): Promise<string> {
    const section = read('docs/operate/runbooks.md').split(`### ${alert}\n`)[1]!.split('\n#')[0]!
    const commands = [...section.matchAll(/(?:`|^)odradek ([^`\n]+)/gm)].map(([, words]) => words!)
    assert.ok(commands.length > 0, `the runbook of ${alert} has a command`)
    let output = ''
    for (const printed of commands) {
      const words = printed.replace(/\b[A-Z]{2,}\b/g, (name) => values[name] ?? assert.fail(name))
      const codes = /^(doctor|cluster (health|verify))/.test(words) ? [0, 7] : [0]
      const on = words === 'node drain' ? options.on : undefined
      const confirmation = words.startsWith('topic alter') ? ' --yes' : ''
      output += await this.odradek(words + confirmation, { codes, on })
    }
    return output
  }
}

interface CommandOptions {
  readonly on?: number | undefined
  readonly codes?: readonly number[]
}
