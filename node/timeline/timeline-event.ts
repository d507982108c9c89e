/** An entry of the timeline. The HTTP API's reference describes its fields. */
import type { Severity } from '../health/findings/catalogue.ts'
import type { Finding, Subject } from '../health/findings/finding.ts'

export interface TimelineEvent {
  readonly atMs: number
  readonly category: 'election' | 'isr' | 'node' | 'rebalance' | 'admin' | 'finding'
  readonly event: string
  readonly severity: Severity
  readonly summary: string
  readonly subject: Subject
  readonly covers?: readonly ('node' | 'topic' | 'group')[] | undefined
  readonly details: Finding['details']
}
