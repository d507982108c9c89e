/**
 * Tier 1 faults, which need operating system support and usually root. `needs` names the required
 * capability. Each fault removes what it set up when it ends.
 */
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { type ServerProcess, sleep } from '../../tools/rig/processes.ts'
import { ControlGroup, limitFiles, openFiles, PacketFilter } from './machine.ts'
import {
  type ClusterFault,
  ensureRunning,
  idOf,
  SILENCES_MS,
  SLOW_MS,
  type Stage,
} from './stage.ts'

const FILES_MORE = 4

export const clockFileOf = (node: { readonly directory: string }): string =>
  join(node.directory, 'clock')

/** Freezes the nodes, shuts down their file systems without a flush, then remounts and restarts. */
async function powerLoss(stage: Stage, nodes: readonly ServerProcess[]): Promise<void> {
  const disks = nodes.map((node) => stage.diskOf(node)!)
  for (const node of nodes) node.signal('SIGSTOP')
  for (const disk of disks) disk.powerOff()
  await Promise.all(nodes.map((node) => node.kill()))
  for (const disk of disks) disk.unmount()
  for (const disk of disks) disk.mount()
  await Promise.all(nodes.map((node) => node.start()))
}

let groupCount = 0

const groupFault =
  (during: (group: ControlGroup, stage: Stage) => Promise<void>) =>
  async (stage: Stage): Promise<void> => {
    const node = await stage.target()
    const group = new ControlGroup(String(++groupCount))
    try {
      group.add(node.pid)
      await during(group, stage)
    } finally {
      group.remove()
    }
    await ensureRunning(node)
  }

const packetFault =
  (rule: string, ways: 'both' | 'forth') =>
  async (stage: Stage): Promise<void> => {
    const { from, to } = stage.mesh.around(idOf(stage, await stage.target()))
    const filter = new PacketFilter()
    try {
      for (const link of ways === 'both' ? [...from, ...to] : from) {
        filter.toPort(link.port, rule)
        if (ways === 'both') filter.fromPort(link.port, rule)
      }
      await sleep(stage.random.pick(SILENCES_MS))
    } finally {
      filter.remove()
    }
  }

const clockFault =
  (offset: string) =>
  async (stage: Stage): Promise<void> => {
    const node = await stage.target()
    writeFileSync(clockFileOf(node), offset)
    await sleep(SLOW_MS)
    writeFileSync(clockFileOf(node), '+0')
  }

export const TIER_1: readonly ClusterFault[] = [
  {
    name: 'power-loss',
    about: 'the file system of a node is shut down without a flush',
    needs: 'mounts',
    inflict: async (stage) => powerLoss(stage, [await stage.target()]),
  },
  {
    name: 'power-loss-all',
    isOutage: true,
    about: 'power loss on all nodes at the same time',
    needs: 'mounts',
    inflict: (stage) => powerLoss(stage, stage.nodes),
  },
  {
    name: 'device-full',
    about: 'the file system of a node is full for 3 s',
    needs: 'mounts',
    inflict: async (stage) => {
      const node = await stage.target()
      const disk = stage.diskOf(node)!
      disk.fill()
      await sleep(SLOW_MS)
      disk.free()
      await ensureRunning(node)
    },
  },
  {
    name: 'freeze',
    about: 'the cgroup freezer suspends a node for 0.3 to 5 s',
    needs: 'cgroups',
    inflict: groupFault(async (group, { random }) => {
      group.freeze()
      await sleep(random.pick(SILENCES_MS))
      group.thaw()
    }),
  },
  {
    name: 'little-cpu',
    about: 'a node is limited to 20% of a core for 3 s',
    needs: 'cgroups',
    inflict: groupFault(async (group) => {
      group.limitCpu(0.2)
      await sleep(SLOW_MS)
    }),
  },
  {
    name: 'little-memory',
    about: 'a low memory limit makes the OOM killer terminate a node',
    needs: 'cgroups',
    inflict: groupFault(async (group) => {
      group.limitMemory(24)
      await sleep(SLOW_MS)
    }),
  },
  {
    name: 'few-files',
    about: 'a node may open only four more files for 3 s, then restarts',
    needs: 'prlimit',
    inflict: async (stage) => {
      const node = await stage.target()
      limitFiles(node.pid, openFiles(node.pid) + FILES_MORE)
      await sleep(SLOW_MS)
      await node.stop()
      await node.start()
    },
  },
  {
    name: 'clock-forward',
    about: 'the wall clock of a node is a month ahead, for 3 s',
    needs: 'faketime',
    inflict: clockFault('+30d'),
  },
  {
    name: 'clock-back',
    about: 'the wall clock of a node is a day behind, for 3 s',
    needs: 'faketime',
    inflict: clockFault('-1d'),
  },
  {
    name: 'drop-packets',
    about: 'packets between a node and the others are dropped',
    needs: 'packets',
    inflict: packetFault('drop', 'both'),
  },
  {
    name: 'drop-one-way',
    about: 'packets that a node sends to the others are dropped',
    needs: 'packets',
    inflict: packetFault('drop', 'forth'),
  },
  {
    name: 'lose-packets',
    about: '20% packet loss between a node and the others',
    needs: 'packets',
    inflict: packetFault('numgen random mod 100 < 20 drop', 'both'),
  },
]
