/**
 * A finding is a problem that a node observes. Health findings come from the node's present state,
 * and `odradek cluster health`, `/api/v1/health`, the metrics and the alerts all report them. The
 * trend monitor adds the findings that need a history of samples.
 */
import { ofKind, type Severity } from './catalogue.ts'
import {
  DESCRIBE_CLUSTER,
  describeTopic,
  detailsOf,
  type Guarded,
  type Permission,
} from './visibility.ts'

/** The resources that a finding or an event concerns. */
export interface Subject {
  readonly node?: number | undefined
  readonly topic?: string | undefined
  readonly partition?: number | undefined
  readonly offset?: string | undefined
  readonly group?: string | undefined
  readonly transactionalId?: string | undefined
  readonly clientHost?: string | undefined
}

/** The HTTP API's reference describes the fields. */
export interface Finding {
  readonly kind: string
  readonly severity: Severity
  readonly title: string
  /** A partition (`orders-0`), a group, a directory, a node (`node-2`) or a link. */
  readonly resource: string
  readonly subject: Subject
  readonly conditions?: readonly string[] | undefined
  readonly topics?: readonly string[] | undefined
  readonly risk?: 'records' | 'availability' | undefined
  readonly evidence: string
  readonly action: string
  readonly details: readonly { readonly label: string; readonly value: string }[]
  readonly durationMs: number
  readonly runbook: string | null
  readonly causeNode?: number | undefined
  readonly consequences?:
    | readonly { readonly kind: string; readonly severity: Severity; readonly summary: string }[]
    | undefined
}

/** The kinds of finding that make `odradek cluster health` fail, with their titles. */
const TITLES = {
  'disk-full': (_, node) => `The disk of node ${node} is full`,
  'file-descriptors-exhausted': (_, node) => `Node ${node} has run out of file descriptors`,
  'metadata-log-stalled': (resource) => `The metadata log of ${resource} is stalled`,
  'link-down': (_, __, { from, to }) => `The link from node ${from} to node ${to} has failed`,
  'slow-node': (_, __, { node }) => `Node ${node} has been demoted`,
  'corrupt-records': (resource, node) => `${resource} has corrupt records on node ${node}`,
  'replica-offline': (resource, node) => `The replica of ${resource} on node ${node} is offline`,
  'coordinator-unavailable': (resource) => `The coordinator of ${resource} is unavailable`,
  'partition-not-writable': (resource) => `Partition ${resource} is not writable`,
  'last-stable-offset-stuck': (resource) => `An unfinished transaction blocks ${resource}`,
  'object-store-unavailable': (_, node) => `Node ${node} cannot use the object store`,
  'object-store-contested': (_) => 'Another cluster writes to the object store under this name',
  'tier-damaged': (resource) => `Tiered records of ${resource} cannot be read`,
  'backup-damaged': (resource) => `The newest backup of ${resource} cannot be read`,
  'restore-stalled': (resource) => `The restore of ${resource} is stalled`,
  'mirror-stalled': (resource) => `The mirror cannot copy ${resource}`,
} satisfies Record<string, (resource: string, node: number, ids: NodeIds) => string>

type NodeIds = Affected & { readonly node?: number; readonly from?: number; readonly to?: number }

export type FindingKind = keyof typeof TITLES
export const FINDING_KINDS = Object.keys(TITLES) as readonly FindingKind[]

/** A warning concerns a cluster that serves its clients. */
const WARNING_TITLES = {
  'records-missing': 'Records that may have been acknowledged are missing',
  'single-point-of-failure': 'The cluster cannot survive the failure of a node',
  'too-few-replicas': 'Some topics cannot survive the failure of a node',
  'uneven-placement': 'The load is spread unevenly over the nodes',
  'mirror-lag': 'The mirror has not caught up with its source',
  'node-leaving': 'A node is being removed',
}

export const WARNING_KINDS = Object.keys(WARNING_TITLES) as readonly Warning['kind'][]

export interface Warning extends Omit<Explanation, 'offsets'> {
  readonly kind: keyof typeof WARNING_TITLES
  readonly resource: string
  readonly risk?: 'records' | 'availability'
}

export interface Explanation {
  /** A description of the problem that the node observed. */
  readonly evidence: string
  /** The permissions for the other resources that the evidence names. */
  readonly evidenceNeeds?: readonly Permission[]
  /** The recommended action for the operator. */
  readonly action: string
  /** The affected offsets as inclusive ranges, such as `60-79,150`. */
  readonly offsets?: string
}

export interface HealthFinding extends Guarded<Finding> {
  readonly kind: FindingKind
  readonly offsets: string
}

export interface HealthReport {
  readonly nodeId: number
  /** At most `LISTED_PER_KIND_MAX` of each kind, in the order of `FINDING_KINDS`. */
  readonly findings: readonly HealthFinding[]
  /** The number of findings of each kind, including those that are not listed. */
  readonly counts: Readonly<Record<FindingKind, number>>
}

/** Keeps responses and metric series small when a failed disk affects thousands of partitions. */
export const LISTED_PER_KIND_MAX = 20

/** A partition, node, link, directory or object. Seeing a partition needs its topic's ACL. */
export type Affected =
  | { readonly topic: string; readonly index: number }
  | { readonly node: number }
  | { readonly from: number; readonly to: number }
  | { readonly path: string }

/** A suspicious state. It becomes a finding once it has lasted for `graceMs` without progress. */
export interface Symptom {
  readonly kind: FindingKind
  readonly resource: Affected
  readonly graceMs: number
  /** An offset that is expected to advance. The grace period restarts whenever it changes. */
  readonly position?: number
  explain(): Explanation
}

interface Tracked {
  readonly symptom: Symptom
  readonly sinceMs: number
}

/** Remembers how long each symptom has lasted. */
export class Symptoms {
  #tracked = new Map<string, Tracked>()

  /** Replaces the current symptoms. Any symptom that is not in the list has ended. */
  update(symptoms: Iterable<Symptom>, nowMs: number): void {
    const tracked = new Map<string, Tracked>()
    for (const symptom of symptoms) {
      const key = `${symptom.kind} ${nameOf(symptom.resource)}`
      const known = this.#tracked.get(key)
      const continues = known !== undefined && known.symptom.position === symptom.position
      tracked.set(key, { symptom, sinceMs: continues ? known.sinceMs : nowMs })
    }
    this.#tracked = tracked
  }

  report(nodeId: number, nowMs: number): HealthReport {
    const zeros = FINDING_KINDS.map((kind) => [kind, 0])
    const counts = Object.fromEntries(zeros) as Record<FindingKind, number>
    const findings: HealthFinding[] = []
    for (const { symptom, sinceMs } of this.#tracked.values()) {
      const durationMs = Math.floor(nowMs - sinceMs)
      if (durationMs < symptom.graceMs || ++counts[symptom.kind] > LISTED_PER_KIND_MAX) continue
      findings.push(findingOf(symptom, nodeId, durationMs))
    }
    findings.sort((a, b) => FINDING_KINDS.indexOf(a.kind) - FINDING_KINDS.indexOf(b.kind))
    return { nodeId, findings, counts }
  }
}

function nameOf(resource: Affected): string {
  if ('topic' in resource) return `${resource.topic}-${resource.index}`
  if ('from' in resource) return `node-${resource.from}-to-${resource.to}`
  return 'node' in resource ? `node-${resource.node}` : resource.path
}

function findingOf(symptom: Symptom, node: number, durationMs: number): HealthFinding {
  const { kind, resource } = symptom
  const { offsets = '', ...explanation } = symptom.explain()
  const isPartition = 'topic' in resource
  return {
    ...ofKind(kind),
    ...explanation,
    offsets,
    durationMs,
    title: TITLES[kind](nameOf(resource), node, resource),
    resource: nameOf(resource),
    subject: isPartition
      ? { node, topic: resource.topic, partition: resource.index }
      : { node: 'node' in resource ? resource.node : node },
    details: detailsOf({ 'Reported by': `node ${node}`, Offsets: offsets }),
    needs: [DESCRIBE_CLUSTER, ...(isPartition ? [describeTopic(resource.topic)] : [])],
  }
}

export function findingOfWarning(warning: Warning): Guarded<Finding> {
  const { kind } = warning
  return {
    ...warning,
    ...ofKind(kind),
    title: WARNING_TITLES[kind],
    subject: {},
    details: [],
    durationMs: 0,
    needs: [DESCRIBE_CLUSTER],
  }
}
