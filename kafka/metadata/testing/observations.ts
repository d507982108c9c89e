/** Builds the controller's observations for tests of the fitness rules. */
import { loadSettings } from '../../config/load.ts'
import type { LinkFailure } from '../fitness/connectivity.ts'
import { type Observations, Observer } from '../fitness/observer.ts'
import type { NodeDelays } from '../fitness/slowness.ts'
import { type Demotion, demotionRecords } from '../image/demoted-nodes.ts'
import { brokerRecord, idOf, imageOf, partitionRecord, topicRecord } from './records.ts'

/** Node 1 is the controller since time 0. All nodes are voters, and have the broker epoch 1. */
export interface Scene {
  readonly nodes?: number
  readonly fenced?: readonly number[]
  readonly dedicated?: readonly number[]
  readonly unregistered?: readonly number[]
  readonly demoted?: Readonly<Record<number, Demotion>>
  /** Failed links, such as '1>2 2>1'. */
  readonly lasting?: string
  readonly recent?: string
  /** The delay of each node's disk, or null for a node without a report. Default: 1 ms. */
  readonly disksMs?: Readonly<Record<number, number | null>>
  readonly thresholdMs?: number
  readonly isr?: number[]
  readonly more?: Partial<Observations>
}

export const failuresOf = (text = ''): LinkFailure[] =>
  [...text.matchAll(/(\d)>(\d)/g)].map(([, from, to]) => {
    return { from: Number(from), to: Number(to), cause: 'timeout', address: '' }
  })

export function delaysOf(diskMs: number, loopMs = 0): NodeDelays {
  const steady = (ms: number) => ({ typicalMs: ms, recurringMs: ms, worstMs: ms, pendingMs: 0 })
  const disks = [{ ...steady(diskMs), directory: '/data' }]
  return { loop: steady(loopMs), cpuPercent: 10, disks, links: [] }
}

export function observationsOf(scene: Scene): Observations {
  const running = Array.from({ length: scene.nodes ?? 3 }, (_, index) => index + 1)
  const { fenced = [], dedicated = [], unregistered = [], isr = running } = scene
  const ids = running.filter((id) => !unregistered.includes(id))
  const endPoints = [{ name: 'CONTROLLER', host: 'localhost', port: 9093, securityProtocol: 0 }]
  const base = imageOf([
    ...ids.map((id) =>
      brokerRecord(id, 1, {
        fenced: fenced.includes(id),
        ...(dedicated.includes(id) && { endPoints }),
      }),
    ),
    topicRecord('orders', idOf(1)),
    partitionRecord(idOf(1), 0, {
      replicas: isr,
      isr,
      leader: isr[0]!,
      directories: isr.map(idOf),
    }),
  ])
  const demoted = Object.entries(scene.demoted ?? {}).map(([id, one]) => [Number(id), one] as const)
  const image = demoted.length > 0 ? imageOf(demotionRecords(base, new Map(demoted)), base) : base
  const flags = {
    'node.id': '1',
    listeners: 'PLAINTEXT://localhost:9092,CONTROLLER://localhost:9093',
    'controller.listener.names': 'CONTROLLER',
    'broker.slow.threshold.ms': String(scene.thresholdMs ?? 100),
  }
  const settings = loadSettings({ flags })
  const lasting = failuresOf(scene.lasting)
  const observer = new Observer({
    nodeId: 1,
    clock: { monotonicMs: () => 0 },
    quorum: {
      image,
      voters: running.map((nodeId) => ({ nodeId, directoryId: '', logEndOffset: nodeId })),
    },
    settings: () => settings,
    links: () => ({ running, lasting, failures: [...lasting, ...failuresOf(scene.recent)] }),
  })
  observer.begin()
  for (const id of ids) {
    const diskMs = scene.disksMs?.[id]
    if (diskMs !== null) observer.onReport(id, 1, delaysOf(diskMs ?? 1))
  }
  return { ...observer.observe(), ...scene.more }
}
