/** Findings, each with its evidence and advice. */
import { signal } from '@preact/signals'
import { Fragment } from 'preact'
import type { Finding, Findings, Severity } from '../../api/diagnosis.ts'
import type { Resource } from '../api/hooks.ts'
import { duration } from '../format.ts'
import { href } from '../route.ts'
import { SubjectLinks } from './cluster.tsx'
import { Icon } from './icon.tsx'
import { Facts } from './layout.tsx'
import { Badge, Text } from './text.tsx'

export const SEVERITY_TONES = {
  critical: 'bad',
  warning: 'warn',
  info: 'info',
} as const satisfies Record<Severity, string>

const LISTED_MAX = 5

/** The findings of the whole cluster. The shell polls them for all pages. */
export const findings = signal<Resource<Findings>>({})

/** Shows the findings that concern one page. */
export function FindingsAbout({ matches }: { matches: (finding: Finding) => boolean }) {
  const found = findings.value.data?.findings.filter(matches) ?? []
  const list = withoutConsequences(found)
  return (
    <>
      <FindingList list={list.slice(0, LISTED_MAX)} />
      {list.length > LISTED_MAX && (
        <a href={href([])}>See {list.length - LISTED_MAX} more findings on the overview</a>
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

/** Leaves out the findings whose cause is in the list. */
export function withoutConsequences(list: readonly Finding[]): Finding[] {
  const causes = list.flatMap(({ consequences, subject }) => (consequences ? [subject.node] : []))
  return list.filter(({ causeNode }) => causeNode === undefined || !causes.includes(causeNode))
}

const keyOf = ({ kind, resource, subject, causeNode }: Finding) =>
  [kind, resource, subject.node, subject.group, causeNode].join()

export function FindingList({ list }: { list: readonly Finding[] }) {
  if (list.length === 0) return null
  return (
    <section class="card findings" aria-label="Findings">
      {list.map((finding) => (
        <Fragment key={keyOf(finding)}>
          <FindingItem finding={finding} />
          <Consequences cause={finding} />
        </Fragment>
      ))}
    </section>
  )
}

function Consequences({ cause }: { cause: Finding }) {
  const { consequences = [], subject, severity } = cause
  if (consequences.length === 0) return null
  const list = findings.value.data?.findings.filter(({ causeNode }) => causeNode === subject.node)
  return (
    <details class={`consequences ${SEVERITY_TONES[severity]}`}>
      <summary>
        As a result: <Text value={consequences.map(({ summary }) => summary).join(' · ')} />
      </summary>
      {list?.map((finding) => (
        <FindingItem key={keyOf(finding)} finding={finding} />
      ))}
    </details>
  )
}

function FindingItem({ finding }: { finding: Finding }) {
  const tone = SEVERITY_TONES[finding.severity]
  const details = finding.details.map(({ label, value }) => [label, <Text key={0} value={value} />])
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

/** Renders the parts of a sentence that are between backticks as code. */
export function Prose({ text }: { text: string }) {
  const parts = text.split(/`([^`]+)`/).map((part, at) => {
    const content = <Text value={part} />
    return at % 2 === 0 ? content : <code>{content}</code>
  })
  return <>{parts}</>
}
