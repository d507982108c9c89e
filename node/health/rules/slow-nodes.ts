/** Reports the nodes that the controller has demoted because they are slow. */

import { HANG_MS } from '../../../base/timings.ts'
import type { Settings } from '../../../kafka/config/settings.ts'
import {
  type Demotion,
  type Demotions,
  demotedNodes,
  type SlowPart,
} from '../../../kafka/metadata/image/demoted-nodes.ts'
import type { MetadataImage } from '../../../kafka/metadata/image/image.ts'
import { placementNodes } from '../../../kafka/metadata/placement/cluster-layout.ts'
import type { Explanation, Symptom } from '../findings/finding.ts'

/** The probation begins when the node's measurements no longer include a delay. */
const WINDOW_MS = 10_000

/** A slow node may not respond, so the first broker that is well reports all demotions. */
export function reportedDemotions(image: MetadataImage, settings: Settings): Demotions {
  const demoted = new Map(
    [...demotedNodes(image)].filter(([, { failure }]) => failure === undefined),
  )
  if (demoted.size === 0) return demoted
  const well = placementNodes(image, settings, []).find(({ state }) => state === 'available')
  return well === undefined || well.id === settings.nodeId ? demoted : new Map()
}

export function* slowNodeSymptoms(demotions: Demotions): Generator<Symptom> {
  for (const [id, demotion] of demotions) {
    if (demotion.failure !== undefined) continue
    const explain = () => explanationOf(id, demotion)
    yield { kind: 'slow-node', resource: { node: id }, graceMs: 0, explain }
  }
}

function explanationOf(id: number, demotion: Demotion & SlowPart): Explanation {
  const { cause, where, delayMs, peerMs, probationMs } = demotion
  const [subject, measured, suspects] = {
    disk: ['its disk', `a write to ${where} took`, `the device of ${where}`],
    link: ['its network', `a round trip to node ${where} took`, 'the network'],
    cpu: ['its CPU', 'its process could not run for', 'the CPU limits, swapping and disks'],
  }[cause]
  const reason =
    cause === 'link' && delayMs >= HANG_MS
      ? `its link to node ${where} is cut or stalled: no response arrived for`
      : `${subject} is slow: ${measured}`
  return {
    evidence:
      `Node ${id} is demoted because ${reason} ${Math.round(delayMs)} ms, ` +
      `compared with ${Math.round(peerMs)} ms on the other nodes. It leads and stays in sync ` +
      'only where no other replica can.',
    action:
      `Check ${suspects} on node ${id}. The node returns by itself once it has been well for ` +
      `about ${(probationMs + WINDOW_MS) / 1000} s, or when it restarts.`,
  }
}
