/**
 * Stages incidents on real nodes. Each drill requires the right alert and no unrelated critical
 * one, follows the runbook, and waits for the alert to clear.
 *
 * Usage: run.ts [STAGE...] [--only PATTERN]. Each stage runs in temporary namespaces.
 */

import { spawnSync } from 'node:child_process'
import { rmSync } from 'node:fs'
import { parseArgs } from 'node:util'
import { messageOf } from '../../base/errors.ts'
import { printUnchecked } from '../../base/testing/unchecked.ts'
import { requireCommands, Unavailable } from '../../tools/rig/toolchains.ts'
import { whyNot } from '../cluster/machine.ts'
import { APPLICATIONS } from './applications.ts'
import { CERTIFICATES } from './certificates.ts'
import { consumerCommands } from './consumers.ts'
import { HEALTHY } from './healthy.ts'
import { Monitoring } from './monitoring.ts'
import { NETWORK } from './network.ts'
import { NODES } from './nodes.ts'
import { REJECTIONS } from './rejections.ts'
import { Site, shell } from './site.ts'
import type { Drill, Stage } from './stage.ts'
import { previousProgram, UPGRADE } from './upgrade.ts'

const STAGES: Readonly<Record<string, Stage>> = {
  nodes: NODES,
  network: NETWORK,
  certificates: CERTIFICATES,
  upgrade: UPGRADE,
  applications: APPLICATIONS,
  rejections: REJECTIONS,
  healthy: HEALTHY,
}
const INSIDE = 'DRILLS_IN_NAMESPACE'

const print = (line: string) => process.stdout.write(`${line}\n`)

async function runStage(stage: Stage, only: RegExp): Promise<boolean> {
  const site = new Site()
  const monitoring = new Monitoring(site)
  const drills = (await stage.prepare(site, monitoring)).filter(({ name }) => only.test(name))
  let isRepaired = true
  let hasFailed = false
  const attempt = async ({ name, run }: Drill, critical: readonly string[] = []) => {
    const startedMs = performance.now()
    try {
      isRepaired = false
      await run()
      isRepaired = true
      await monitoring.expectOnly(critical, stage.quiet)
      const fired = stage.isConcurrent
        ? ''
        : `: ${(await monitoring.fired()).join(', ') || 'no alerts'}`
      print(`ok    ${name} (${Math.round((performance.now() - startedMs) / 1000)} s)${fired}`)
    } catch (error) {
      print(`FAIL  ${name}: ${messageOf(error)}`)
      print(`      fired: ${await monitoring.fired()}; the logs are in ${site.directory}`)
      hasFailed = true
    }
  }
  if (stage.isConcurrent) {
    await monitoring.start()
    const critical = drills.flatMap((drill) => drill.critical ?? [])
    await Promise.all(drills.map((one) => attempt(one, critical)))
  } else {
    for (const drill of drills) {
      await monitoring.start()
      await attempt(drill, drill.critical)
      if (!isRepaired) break
    }
  }
  if (hasFailed) return false
  for (const node of site.nodes.values()) node.kill('SIGKILL')
  shell('umount --lazy disk-*', site.directory)
  rmSync(site.directory, { recursive: true, force: true, maxRetries: 3 })
  return true
}

async function runInNamespaces(name: string, only: string): Promise<void> {
  const obstacle = whyNot('packets')
  if (obstacle !== undefined) throw new Unavailable(obstacle)
  requireCommands('prometheus', 'prometheus-alertmanager', 'openssl')
  // The namespaces have no network from which to install these.
  if (['applications', 'certificates', 'healthy'].includes(name)) await consumerCommands()
  if (name === 'upgrade') await previousProgram()
  const namespaces = ['--net', '--mount', '--pid', '--kill-child', '--mount-proc']
  const command = [...namespaces, ...process.argv.slice(0, 2), name, `--only=${only}`]
  const env = { ...process.env, [INSIDE]: '1' }
  if (spawnSync('unshare', command, { stdio: 'inherit', env }).status !== 0) process.exitCode = 1
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: { only: { type: 'string', default: '' } },
})
for (const name of positionals.length > 0 ? positionals : Object.keys(STAGES)) {
  const stage = STAGES[name]
  if (stage === undefined) throw new Error(`the stages are ${Object.keys(STAGES).join(', ')}`)
  if (process.env[INSIDE] === '1')
    process.exit((await runStage(stage, RegExp(values.only))) ? 0 : 1)
  await runInNamespaces(name, values.only).catch((error: unknown) => {
    if (!(error instanceof Unavailable)) throw error
    printUnchecked(`${name}: ${error.message}`)
  })
}
