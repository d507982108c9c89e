/**
 * Blocks one or two of the six directions between three real nodes with nftables, and requires
 * progress from every kind of client meanwhile. In the output, node 1 is the initial controller.
 *
 * The program runs itself in a temporary network namespace. Each node has a group ID of its own, by
 * which the rules recognize its connections.
 */
import assert from 'node:assert/strict'
import { execFileSync, fork, spawnSync } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parseArgs } from 'node:util'
import { messageOf } from '../../base/errors.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import { until } from '../../base/testing/until.ts'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { ServerGroup } from '../../tools/rig/server-group.ts'
import { whyNot } from '../cluster/machine.ts'
import { type Direction, directionsOf, nameOf, subsetsOf } from '../sim/faults/link-graphs.ts'

const RULES = [
  { name: 'drop', verdict: 'drop', cause: 'timeout' },
  { name: 'reset', verdict: 'reject with tcp reset', cause: 'refused' },
] as const
const IDS = [1, 2, 3]
const INSIDE = 'FIREWALLS_IN_NAMESPACE'
const GROUP_ID = 64_000
const REGISTRY_PORT = 8080
const FAULT_MS = 11_000
const PAUSE_MS_MAX = 10_000
const WAIT = { timeoutMs: 90_000, intervalMs: 500 }

const print = (line: string) => process.stdout.write(`${line}\n`)
const nft = (rules: string) => execFileSync('nft', [rules])
const repair = () => nft('add table inet faults; delete table inet faults')
const get = (node: ServerProcess, path: string) =>
  fetch(`http://127.0.0.1:${node.ports.http}${path}`)

/** Returns the failed links that the metrics name, as `FROM>TO CAUSE`. */
async function reportedLinks({ nodes }: ServerGroup): Promise<string[]> {
  const pages = await Promise.all(nodes.map(async (node) => (await get(node, '/metrics')).text()))
  const found = pages
    .join('')
    .matchAll(/^odradek_link_down\{.*from="(\d)",to="(\d)",cause="(\w+)"/gm)
  return [...new Set([...found].map(([, from, to, cause]) => `${from}>${to} ${cause}`))].sort()
}

async function prepareNodes(): Promise<ServerGroup> {
  const group = await ServerGroup.prepare({
    peer: 'odradek',
    count: IDS.length,
    node: './node',
    propertiesOf: (at) => ({
      'schema.registry.address': `127.0.0.1:${REGISTRY_PORT + at + 1}`,
      'offsets.topic.num.partitions': '3',
      'transaction.state.log.num.partitions': '3',
      'share.coordinator.state.topic.num.partitions': '3',
      'group.initial.rebalance.delay.ms': '0',
    }),
  })
  for (const [at, { directory }] of group.nodes.entries()) {
    const command = `setpriv --regid ${GROUP_ID + at + 1} --keep-groups '${process.execPath}'`
    writeFileSync(join(directory, 'node'), `#!/bin/sh\nexec ${command} "$@"\n`, { mode: 0o755 })
  }
  return group
}

/** Returns a description of the longest pause. */
async function check(
  group: ServerGroup,
  graph: readonly Direction[],
  rule: (typeof RULES)[number],
): Promise<string> {
  const registries = IDS.map((id) => `127.0.0.1:${REGISTRY_PORT + id}`).join()
  const program = join(import.meta.dirname, 'clients.ts')
  const clients = fork(program, [group.bootstrap, registries], { cwd: group.nodes[0]!.directory })
  const progressMs = new Map<string, number>()
  let names: readonly string[] | undefined
  let longest = { name: '', pauseMs: 0 }
  const note = (name: string) => {
    const nowMs = performance.now()
    const pauseMs = nowMs - (progressMs.get(name) ?? nowMs)
    if (pauseMs > longest.pauseMs) longest = { name, pauseMs }
    progressMs.set(name, nowMs)
  }
  clients.on('message', (message: string | string[]) => {
    if (typeof message === 'string') note(message)
    else names = message
  })
  const everyClient = (when: string) => {
    const sinceMs = performance.now()
    const hasProgressed = (name: string) => (progressMs.get(name) ?? 0) > sinceMs
    return until(
      `every client makes progress ${when}`,
      () => names?.every(hasProgressed) === true,
      WAIT,
    )
  }
  try {
    await everyClient('before the fault')
    const { leader } = (await (await get(group.nodes[0]!, '/api/v1/quorum')).json()) as {
      leader: number
    }
    const ids = [leader, ...IDS.filter((id) => id !== leader)]
    const blocked = graph.map(([from, to]) => [ids[from - 1]!, ids[to - 1]!] as const)
    const rules = blocked.map(([from, to]) => {
      const port = group.nodes[to - 1]!.ports.controller
      return `meta skgid ${GROUP_ID + from} tcp dport ${port} ${rule.verdict};`
    })
    nft(`table inet faults { chain c { type filter hook output priority 0; ${rules.join(' ')} }; }`)
    longest = { name: '', pauseMs: 0 }
    await sleep(FAULT_MS)
    await everyClient('during the fault')
    const result = `the longest pause was ${Math.round(longest.pauseMs)} ms (${longest.name})`
    assert.ok(longest.pauseMs < PAUSE_MS_MAX, result)
    assert.deepEqual(
      await reportedLinks(group),
      blocked.map((one) => `${nameOf([one])} ${rule.cause}`).sort(),
    )
    repair()
    await everyClient('after the repair')
    return result
  } finally {
    clients.kill('SIGKILL')
    repair()
  }
}

async function checkAll(only: RegExp): Promise<void> {
  const graphs = subsetsOf(directionsOf(IDS)).filter(({ length }) => length === 1 || length === 2)
  for (const rule of RULES) {
    for (const graph of graphs) {
      const name = `${rule.name} ${nameOf(graph)}`
      if (!only.test(name)) continue
      const group = await prepareNodes()
      try {
        await group.start()
        print(`ok    ${name}: ${await check(group, graph, rule)}`)
        await group.remove()
      } catch (error) {
        process.exitCode = 1
        print(`FAIL  ${name}: ${messageOf(error)}`)
        for (const { logFile } of group.nodes) print(`      ${logFile}`)
        await group.stop()
      }
    }
  }
}

const { values } = parseArgs({ options: { only: { type: 'string', default: '' } } })
const obstacle = whyNot('packets')
if (obstacle !== undefined) printUnchecked(`firewalls: ${obstacle}`)
else if (process.env[INSIDE] === '1') await checkAll(new RegExp(values.only))
else {
  const script = ['sh', '-c', 'ip link set lo up && exec "$@"', 'sh', ...process.argv]
  const env = { ...process.env, [INSIDE]: '1' }
  process.exitCode =
    spawnSync('unshare', ['--net', ...script], { stdio: 'inherit', env }).status ?? 1
}
