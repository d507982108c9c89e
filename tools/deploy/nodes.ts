/**
 * Runs three nodes as local processes, restarts them one by one under load, and monitors them with
 * a real Prometheus. This needs no containers.
 */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { DevNode, planNodes } from '../../cli/dev/dev-node.ts'
import { freeDevPort } from '../../cli/dev/testing/free-port.ts'
import type { Report } from './report.ts'
import { rollingRestart } from './rolling.ts'
import { find } from './tools.ts'
import { checkWatched } from './watch.ts'

const READY_MS = 60_000
const COUNT = 3
const LAST = COUNT - 1

export async function checkNodes(report: Report): Promise<void> {
  const root = mkdtempSync(join(tmpdir(), 'odradek-watched-'))
  const plans = planNodes(root, COUNT, await freeDevPort(COUNT))
  const start = (k: number) => new DevNode(root, plans[k]!, plans, [])
  const nodes = plans.map((_plan, k) => start(k))
  const isReady = (node: DevNode) => node.ready(READY_MS)
  try {
    const areReady = await report.check('nodes: three are ready', async () => {
      if ((await Promise.all(nodes.map(isReady))).includes(undefined))
        throw new Error('a node exited')
      return undefined
    })
    if (!areReady) return
    await report.check('nodes: rolling restart under load', () =>
      rollingRestart(plans.map(({ kafka }) => kafka).join(','), async (k) => {
        nodes[k]!.stop()
        const { code, how } = await nodes[k]!.gone
        if (code !== 0) throw new Error(`node ${k + 1} exited with ${how}`)
        nodes[k] = start(k)
        await isReady(nodes[k])
      }),
    )
    if (find('prometheus') === undefined) {
      report.skip('nodes: monitored by Prometheus', 'prometheus is not installed')
      return
    }
    await checkWatched(report, 'nodes', {
      bootstrap: plans.map(({ kafka }) => kafka).join(','),
      httpPorts: plans.map(({ httpPort }) => httpPort),
      async kill() {
        nodes[LAST]!.kill()
        await nodes[LAST]!.gone
      },
      async restart() {
        nodes[LAST] = start(LAST)
        await isReady(nodes[LAST])
      },
    })
  } finally {
    for (const node of nodes) node.stop()
    await Promise.all(nodes.map(({ gone }) => gone))
    rmSync(root, { recursive: true, force: true })
  }
}
