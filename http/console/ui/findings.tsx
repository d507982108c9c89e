/** Findings, each with its evidence and advice. */
import { signal } from '@preact/signals'
import { Fragment } from 'preact'
import type { Finding, Findings, Severity } from '../../api/diagnosis.ts'
import type { RequestOf } from '../../api/routes.ts'
import { type Resource, useResource } from '../api/hooks.ts'
import { duration } from '../format.ts'
import { href } from '../route.ts'
import { SubjectLinks } from './cluster.tsx'
import { Icon } from './icon.tsx'
import { Facts } from './layout.tsx'
import { Badge, Message, Prose, Text } from './text.tsx'

export const SEVERITY_TONES = {
  critical: 'bad',
  warning: 'warn',
  info: 'info',
} as const satisfies Record<Severity, string>

const LISTED_MAX = 5
export const FINDINGS_POLL_MS = 3000

/** The findings of the whole cluster. The shell polls them for all pages. */
export const findings = signal<Resource<Findings>>({})

/** Shows the findings that concern one page. */
export function FindingsAbout({ matches }: { matches: (finding: Finding) => boolean }) {
  return <FirstFindings list={findings.value.data?.findings.filter(matches) ?? []} />
}

/** A group or a topic asks for its own findings, which the list of the whole cluster may omit. */
export function FindingsOf(filter: RequestOf<'findings'>) {
  const { data } = useResource('findings', filter, FINDINGS_POLL_MS)
  return <FirstFindings list={data?.findings ?? []} />
}

function FirstFindings({ list }: { list: readonly Finding[] }) {
  const rows = rowsOf(list)
  return (
    <>
      <FindingList rows={rows.slice(0, LISTED_MAX)} />
      {rows.length > LISTED_MAX && (
        <a href={href([])}>See {rows.length - LISTED_MAX} more findings on the overview</a>
      )}
    </>
  )
}

/** Marks a row of a list with the most severe finding that concerns it. */
export function FindingBadge({ matches }: { matches: (finding: Finding) => boolean }) {
  const finding = findings.value.data?.findings.find(matches)
  if (finding === undefined) return null
  return <Badge tone={SEVERITY_TONES[finding.severity]}>{finding.kind.replaceAll('-', ' ')}</Badge>
}

/** Marks a node that is up, but that clients may be unable to use. */
export function ClientAccessBadge({ node }: { node: number }) {
  const kinds = ['leader-without-clients', 'certificate-expired', 'file-descriptors-exhausted']
  return (
    <FindingBadge matches={({ kind, subject }) => subject.node === node && kinds.includes(kind)} />
  )
}

/** Gives each problem one row. It leaves out the findings whose cause is in the list. */
export function rowsOf(list: readonly Finding[]): Finding[][] {
  const causes = list.flatMap(({ consequences, subject }) => (consequences ? [subject.node] : []))
  const own = list.filter(({ causeNode }) => causeNode === undefined || !causes.includes(causeNode))
  return [...Map.groupBy(own, problemOf).values()]
}

/** Every node that a failing client contacts reports it. */
function problemOf(finding: Finding): string {
  const { kind, resource, conditions, subject } = finding
  if (kind === 'tls-handshakes-failing') return `${kind} ${subject.clientHost}`
  if (kind !== 'requests-rejected') return keyOf(finding)
  return [kind, resource, conditions, subject.topic, subject.group].join()
}

const keyOf = ({ kind, resource, subject, causeNode }: Finding) =>
  [kind, resource, subject.node, subject.group, causeNode].join()

export function FindingList({ rows }: { rows: readonly Finding[][] }) {
  if (rows.length === 0) return null
  return (
    <section class="card findings" aria-label="Findings">
      {rows.map(([finding, ...same]) => (
        <Fragment key={problemOf(finding!)}>
          <FindingItem finding={finding!} />
          <Related finding={finding!} same={same} />
        </Fragment>
      ))}
    </section>
  )
}

/** Folds the consequences of a failed node, or the same finding of other nodes. */
function Related({ finding, same }: { finding: Finding; same: readonly Finding[] }) {
  const { consequences = [], subject, severity } = finding
  if (consequences.length + same.length === 0) return null
  const effects = findings.value.data?.findings.filter(
    ({ causeNode }) => causeNode === subject.node,
  )
  const text =
    same.length > 0
      ? `Also reported by ${same.map((one) => `node ${one.subject.node}`).join(', ')}`
      : `As a result: ${consequences.map(({ summary }) => summary).join(' · ')}`
  return (
    <details class={`consequences ${SEVERITY_TONES[severity]}`}>
      <summary>
        <Text value={text} />
      </summary>
      {(same.length > 0 ? same : effects)?.map((one) => (
        <FindingItem key={keyOf(one)} finding={one} />
      ))}
    </details>
  )
}

function FindingItem({ finding }: { finding: Finding }) {
  const tone = SEVERITY_TONES[finding.severity]
  const details = finding.details.map(({ label, value }) => [
    label,
    <Message key={0} value={value} />,
  ])
  return (
    <details class={`finding ${tone}`}>
      <summary>
        <span role="img" aria-label={finding.severity}>
          <Icon name={tone} />
        </span>
        <span>
          <strong>
            <Text value={finding.title} />
          </strong>
          <span class="muted">
            <Prose text={finding.evidence} />
          </span>
        </span>
        {finding.durationMs >= 1000 && <small>for {duration(finding.durationMs)}</small>}
      </summary>
      <div class="stack">
        <Facts
          of={{
            'What to do': <Prose text={finding.action} />,
            ...Object.fromEntries(details),
            Runbook:
              finding.runbook === null ? undefined : (
                <a href={`docs/${finding.runbook}`} target="_blank" rel="noreferrer">
                  docs/{finding.runbook}
                </a>
              ),
          }}
        />
        <div class="row">
          <SubjectLinks subject={finding.subject} />
        </div>
      </div>
    </details>
  )
}
