/** What is the schema of this topic, and what has changed in it? */
import { useMemo, useState } from 'preact/hooks'
import type { SchemaVersion, SubjectDetail, SubjectSummary } from '../../api/subjects.ts'
import { useResource } from '../api/hooks.ts'
import { count, UNKNOWN } from '../format.ts'
import { type DiffLine, diffLines, sectionsOf } from '../line-diff.ts'
import { route, setQuery } from '../location.ts'
import { href } from '../route.ts'
import { schemaLines } from '../schema-lines.ts'
import { Select } from '../ui/form.tsx'
import { Card, Empty, Facts, Page } from '../ui/layout.tsx'
import { EmptyList, Freshness, Loaded, LoadedList, paging } from '../ui/resource.tsx'
import { type Column, FilterBox } from '../ui/table.tsx'
import { Badge, CopyButton, Example, Text, Time, TopicLink } from '../ui/text.tsx'

const POLL_MS = 5000
const FORMATS: Readonly<Record<string, string>> = {
  AVRO: 'Avro',
  PROTOBUF: 'Protobuf',
  JSON: 'JSON Schema',
}
const SIGNS = { same: ' ', added: '+', removed: '-' } as const

function SubjectLink({ name, version }: { name: string; version?: number }) {
  return (
    <a class="name" href={href(['schemas', name], { version })}>
      <Text value={name} />
    </a>
  )
}

const COLUMNS: readonly Column<SubjectSummary>[] = [
  { label: 'Subject', class: 'wide', cell: ({ subject }) => <SubjectLink name={subject} /> },
  { label: 'Format', cell: ({ format }) => FORMATS[format] ?? format },
  {
    label: 'Topic',
    class: 'minor',
    cell: ({ topic }) => (topic === null ? UNKNOWN : <TopicLink name={topic} />),
  },
  { label: 'Latest version', class: 'number', cell: ({ latestVersion }) => latestVersion },
  { label: 'Schema ID', class: 'number minor', cell: ({ latestId }) => latestId },
]

export function SubjectsPage() {
  const subjects = useResource('subjects', paging(), POLL_MS)
  const empty = (
    <EmptyList what="subjects">
      <Empty icon="schemas" title="No schemas">
        <p>
          Serializers register their schemas with nodes that have schema.registry.address. You can
          also register a file:
        </p>
        <Example of="odradek schema register orders-value order.avsc" />
      </Empty>
    </EmptyList>
  )
  return (
    <Page hasTotals title="Schemas" actions={<Freshness of={subjects} />}>
      <div class="toolbar">
        <FilterBox label="Filter subjects" />
      </div>
      <LoadedList
        resource={subjects}
        label="Subjects"
        columns={COLUMNS}
        keyOf={({ subject }) => subject}
        empty={empty}
      />
    </Page>
  )
}

export function SubjectPage({ name }: { name: string }) {
  const { query } = route.value
  const [version, base] = [query['version'], query['base']].map((one) => Number(one) || undefined)
  const subject = useResource('subject', { subject: name, version, base }, POLL_MS)
  const format = subject.data?.selected.format
  return (
    <Page
      title={name}
      parents={[['Schemas', href(['schemas'])]]}
      badges={format && <Badge>{FORMATS[format] ?? format}</Badge>}
      actions={<Freshness of={subject} />}
    >
      <Loaded resource={subject}>{(detail) => <Subject detail={detail} />}</Loaded>
    </Page>
  )
}

function Subject({ detail }: { detail: SubjectDetail }) {
  const { topic, compatibility, versions, selected } = detail
  const base = route.value.query['base'] === 'none' ? null : detail.base
  const labelOf = (one: number) =>
    one === versions.at(-1)
      ? `${one} (latest)`
      : `${one}${versions.includes(one) ? '' : ' (deleted)'}`
  const options = [...new Set([...versions, selected.version, base?.version ?? selected.version])]
    .sort((a, b) => b - a)
    .map((one) => [String(one), labelOf(one)] as const)
  const references = selected.references.map(({ name, subject, version }) => (
    <p key={name}>
      <Text value={name} /> is version {version} of <SubjectLink name={subject} version={version} />
    </p>
  ))
  return (
    <>
      <div class="toolbar">
        <Select
          label="Version"
          value={String(selected.version)}
          options={options}
          onChange={(version) => setQuery({ version, base: undefined })}
        />
        <Select
          label="Compare with"
          value={String(base?.version ?? 'none')}
          options={[['none', 'Nothing'], ...options.filter(([one]) => +one !== selected.version)]}
          onChange={(other) => setQuery({ base: other })}
        />
      </div>
      <Card>
        <Facts
          of={{
            'Schema ID': selected.id,
            GUID: selected.guid ?? undefined,
            Registered: selected.registeredAtMs ? <Time ms={selected.registeredAtMs} /> : undefined,
            Compatibility: compatibility,
            Topic: topic === null ? undefined : <TopicLink name={topic} />,
            References: references.length === 0 ? undefined : references,
          }}
        />
      </Card>
      <Differences selected={selected} base={base} />
    </>
  )
}

function Differences({ selected, base }: { selected: SchemaVersion; base: SchemaVersion | null }) {
  const lines = useMemo(
    () => diffLines(schemaLines(base ?? selected), schemaLines(selected)),
    [selected.id, base?.id],
  )
  const countOf = (change: string) => count(lines.filter((one) => one.change === change).length)
  const aside = (
    <>
      {base && <Badge tone="good">{countOf('added')} added</Badge>}
      {base && <Badge tone="bad">{countOf('removed')} removed</Badge>}
      <CopyButton text={selected.schema} label={`Copy version ${selected.version}`} />
    </>
  )
  const title = base
    ? `Changes from version ${base.version} to version ${selected.version}`
    : `Version ${selected.version}`
  return (
    <Card title={title} aside={aside}>
      <pre class="payload diff">
        {(base ? sectionsOf(lines) : [{ isFolded: false, lines }]).map((section, at) => (
          <Section key={`${selected.id} ${base?.id} ${at}`} {...section} hasSigns={base !== null} />
        ))}
      </pre>
    </Card>
  )
}

function Section(props: { lines: readonly DiffLine[]; isFolded: boolean; hasSigns: boolean }) {
  const { lines, hasSigns } = props
  const [isFolded, setFolded] = useState(props.isFolded)
  if (isFolded) {
    return (
      <span>
        <button type="button" onClick={() => setFolded(false)}>
          Show {count(lines.length)} unchanged lines
        </button>
      </span>
    )
  }
  return (
    <>
      {lines.map(({ change, text }, at) => (
        <span key={at} class={change}>
          {hasSigns && `${SIGNS[change]} `}
          <Text value={text} isMultiline />
        </span>
      ))}
    </>
  )
}
