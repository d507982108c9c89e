/**
 * Health findings: problems that a node observes and that affect clients. `odradek cluster health`,
 * `/api/v1/health`, the metrics and the alerts all report the same findings.
 */

/** The names are an interface: they appear in JSON, in metric labels and in alert rules. */
export const FINDING_KINDS = [
  'disk-full',
  'file-descriptors-exhausted',
  'metadata-log-stalled',
  'corrupt-records',
  'replica-offline',
  'coordinator-unavailable',
  'partition-not-writable',
  'last-stable-offset-stuck',
  'object-store-unavailable',
  'tier-damaged',
  'restore-stalled',
] as const

export type FindingKind = (typeof FINDING_KINDS)[number]

/** A warning concerns a cluster that serves its clients. These names are an interface too. */
export const WARNING_KINDS = [
  'single-point-of-failure',
  'too-few-replicas',
  'uneven-placement',
  'node-leaving',
] as const

export interface Warning extends Omit<Explanation, 'offsets'> {
  readonly kind: (typeof WARNING_KINDS)[number]
  readonly resource: string
}

export interface Explanation {
  /** A description of the problem that the node observed. */
  readonly evidence: string
  /** The recommended action for the operator. */
  readonly action: string
  /** The affected offsets as inclusive ranges, such as `60-79,150`. */
  readonly offsets?: string
}

export interface Finding extends Required<Explanation> {
  readonly kind: FindingKind
  /** A partition (`orders-0`), a directory or a node (`node-2`). */
  readonly resource: string
  /** How long the node has observed the problem. */
  readonly durationMs: number
}

export interface HealthReport {
  readonly nodeId: number
  /** At most `LISTED_PER_KIND_MAX` of each kind, in the order of `FINDING_KINDS`. */
  readonly findings: readonly Finding[]
  /** The number of findings of each kind, including those that are not listed. */
  readonly counts: Readonly<Record<FindingKind, number>>
}

/** Keeps responses and metric series small when a failed disk affects thousands of partitions. */
export const LISTED_PER_KIND_MAX = 20

/** A suspicious state. It becomes a finding once it has lasted for `graceMs` without progress. */
export interface Symptom {
  readonly kind: FindingKind
  readonly resource: string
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
      const key = `${symptom.kind} ${symptom.resource}`
      const known = this.#tracked.get(key)
      const continues = known !== undefined && known.symptom.position === symptom.position
      tracked.set(key, { symptom, sinceMs: continues ? known.sinceMs : nowMs })
    }
    this.#tracked = tracked
  }

  report(nodeId: number, nowMs: number): HealthReport {
    const zeros = FINDING_KINDS.map((kind) => [kind, 0])
    const counts = Object.fromEntries(zeros) as Record<FindingKind, number>
    const findings: Finding[] = []
    for (const { symptom, sinceMs } of this.#tracked.values()) {
      const { kind, resource, graceMs } = symptom
      const durationMs = Math.floor(nowMs - sinceMs)
      if (durationMs < graceMs || ++counts[kind] > LISTED_PER_KIND_MAX) continue
      findings.push({ kind, resource, durationMs, offsets: '', ...symptom.explain() })
    }
    findings.sort((a, b) => FINDING_KINDS.indexOf(a.kind) - FINDING_KINDS.indexOf(b.kind))
    return { nodeId, findings, counts }
  }
}
