/** Derives the `PartitionRules` of partition-change.ts from an image and the settings. */

import { ZERO_UUID } from '../../../base/wire/schema.ts'
import type { Settings } from '../../config/settings.ts'
import { effectiveValue, topicSetting } from '../../config/topic-log-config.ts'
import { demotedNodes, otherEnd } from '../image/demoted-nodes.ts'
import { ELR_FEATURE } from '../image/features.ts'
import {
  type BrokerImage,
  isActive,
  type MetadataImage,
  overridesOf,
  type PartitionImage,
  RESOURCE,
} from '../image/image.ts'
import { dedicatedNodes } from '../placement/cluster-layout.ts'
import type { PartitionRules } from './partition-change.ts'

/** Directory ID of a replica whose disk failed (KIP-858). The next registration clears it. */
export const LOST_DIRECTORY = 'AAAAAAAAAAAAAAAAAAAAAQ'

/** Returns the broker's only directory, or the zero ID to let the broker choose (KIP-858). */
export function directoryOn(broker: Pick<BrokerImage, 'logDirs'> | undefined): string {
  return broker?.logDirs.length === 1 ? broker.logDirs[0]! : ZERO_UUID
}

/**
 * Returns false if the broker lacks the directory, in which case the directory's replicas are
 * offline until it is back.
 */
function hasDirectory(
  broker: Pick<BrokerImage, 'logDirs'> | undefined,
  directory: string | undefined,
): boolean {
  if (directory === undefined || directory === ZERO_UUID) return true
  if (directory === LOST_DIRECTORY) return false
  return broker === undefined || broker.logDirs.length === 0 || broker.logDirs.includes(directory)
}

export class ClusterRules {
  readonly image: MetadataImage
  readonly #settings: Settings
  readonly #active = new Map<number, boolean>()
  readonly #dedicated: ReadonlySet<number>
  readonly #shared: PartitionRules
  readonly #withOverrides = new Map<string, PartitionRules>()

  constructor(image: MetadataImage, settings: Settings) {
    this.image = image
    this.#settings = settings.withDynamic(
      overridesOf(image, RESOURCE.broker, ''),
      overridesOf(image, RESOURCE.broker, String(settings.nodeId)),
    )
    this.#dedicated = dedicatedNodes(image, settings)
    this.#shared = this.#rules(new Map())
  }

  isActive(brokerId: number): boolean {
    let known = this.#active.get(brokerId)
    if (known === undefined) {
      known = isActive(this.image, brokerId)
      this.#active.set(brokerId, known)
    }
    return known
  }

  of(topic: string): PartitionRules {
    const overrides = overridesOf(this.image, RESOURCE.topic, topic)
    if (overrides.size === 0) return this.#shared
    let rules = this.#withOverrides.get(topic)
    if (rules === undefined) {
      rules = this.#rules(overrides)
      this.#withOverrides.set(topic, rules)
    }
    return rules
  }

  #text(name: string, overrides: ReadonlyMap<string, string>): string {
    return effectiveValue(topicSetting(name)!, overrides, this.#settings)?.trim() ?? ''
  }

  #rules(overrides: ReadonlyMap<string, string>): PartitionRules {
    const { image } = this
    const demoted = demotedNodes(image)
    const isHere = (partition: PartitionImage, id: number) => {
      const directory = partition.directories[partition.replicas.indexOf(id)]
      return hasDirectory(image.brokers.get(id), directory)
    }
    return {
      isActive: (partition, id) => this.isActive(id) && isHere(partition, id),
      isServing: (partition, id) =>
        image.brokers.get(id)?.isFenced === false && isHere(partition, id),
      isDemoted: (id) => demoted.has(id),
      hasBadLink: (id, otherId) => {
        const demotion = demoted.get(id)
        if (demotion?.failure !== undefined) return otherEnd(demotion.failure, id) === otherId
        return demotion?.cause === 'link' && demotion.where === String(otherId)
      },
      isDedicated: (id) => this.#dedicated.has(id),
      directoryOf: (id) => directoryOn(image.brokers.get(id)),
      isElrEnabled: (image.features.get(ELR_FEATURE) ?? 0) >= 1,
      minInsyncReplicas: Number(this.#text('min.insync.replicas', overrides)),
      isUncleanAllowed:
        this.#text('unclean.leader.election.enable', overrides).toLowerCase() === 'true',
      isKept: (partition, id) => image.brokers.has(id) && isHere(partition, id),
      isDurable: this.#text('flush', overrides) === 'group',
    }
  }
}
