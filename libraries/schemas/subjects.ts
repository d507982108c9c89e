/** Confluent's subject name strategies, which relate a subject to a topic. */
import type { Part } from './framing.ts'

export const STRATEGIES = [
  'TopicNameStrategy',
  'RecordNameStrategy',
  'TopicRecordNameStrategy',
] as const
export type Strategy = (typeof STRATEGIES)[number]

export const subjectOf = (topic: string, part: Part): string => `${topic}-${part}`

export function subjectBy(strategy: Strategy, topic: string, part: Part, type: string): string {
  if (strategy === 'TopicNameStrategy') return subjectOf(topic, part)
  return strategy === 'RecordNameStrategy' ? type : `${topic}-${type}`
}

/**
 * Returns the topic to which a subject belongs, or else the subject's own name. `T-NAME` belongs to
 * `T` only if that topic says so, because any subject with a hyphen has that form.
 */
export function topicOf(subject: string, usesRecordNames: (topic: string) => boolean): string {
  const [, topic, suffix] = /^(.+)-([^-]+)$/s.exec(subject) ?? []
  if (topic === undefined) return subject
  return suffix === 'key' || suffix === 'value' || usesRecordNames(topic) ? topic : subject
}
