/** One record in full, and its story: who wrote it, who holds it, who has read it, when it goes. */
import { useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import type { Decoder, Payload, RecordStory, TopicRecord } from '../../api/records.ts'
import { encode } from '../api/client.ts'
import { useResource } from '../api/hooks.ts'
import { bytes, count, plural } from '../format.ts'
import { navigate, route, setQuery } from '../location.ts'
import { href } from '../route.ts'
import { ChangeButton } from '../ui/change.tsx'
import { Dialog } from '../ui/dialog.tsx'
import { Choice, type Options, Select } from '../ui/form.tsx'
import { Notice } from '../ui/layout.tsx'
import { PayloadBlock } from '../ui/payload.tsx'
import { Loaded } from '../ui/resource.tsx'
import { Badge, CopyButton, GroupLink, NodeLink, Text, Time, type Tone } from '../ui/text.tsx'
import { ResendDialog } from './produce.tsx'

const STORY_POLL_MS = 5000
const LIST_MAX = 100
/** Above the default of `max.message.bytes`. A browser stalls on much longer text. */
const PAYLOAD_BYTES_MAX = 1_500_000

const DECODERS: Options<string> = [
  ['', 'Automatic'],
  ['json', 'JSON'],
  ['text', 'Text'],
  ['avro', 'Avro'],
  ['protobuf', 'Protobuf'],
  ['integer', 'Integer'],
  ['uuid', 'UUID'],
  ['hex', 'Hex'],
]

export function DecoderSelect({ label, name }: { label: string; name: string }) {
  const value = route.value.query[name] ?? ''
  const choose = (decoder: string) => setQuery({ [name]: decoder })
  return <Select label={label} value={value} options={DECODERS} onChange={choose} />
}

export function RecordDrawer(props: { topic: string; partition: number; offset: string }) {
  const { topic, partition, offset } = props
  const { query } = route.value
  // The drawer starts with the decoders of the list, but a choice here applies only to this record.
  const keyAs = useSignal(query['keyDecoder'] ?? '')
  const valueAs = useSignal(query['valueDecoder'] ?? '')
  const keyDecoder = (keyAs.value || undefined) as Decoder | undefined
  const valueDecoder = (valueAs.value || undefined) as Decoder | undefined
  const request = { topic, partition, offset, keyDecoder, valueDecoder, times: 'iso' } as const
  const story = useResource(
    'recordStory',
    { ...request, payloadBytesMax: PAYLOAD_BYTES_MAX },
    STORY_POLL_MS,
  )
  const close = () => navigate(href(['topics', topic, 'records'], query))
  return (
    <Dialog title={`${topic}-${partition} at offset ${offset}`} class="drawer" onClose={close}>
      <div class="dialog-body">
        <Loaded resource={story}>
          {({ record }) => (
            <>
              {!isWhole(record) && (
                <Notice tone="info" title="This record is too large to show in full">
                  <a
                    href={encode('record', request).url}
                    download={`${topic}-${partition}-${offset}.json`}
                  >
                    Download it as JSON
                  </a>
                </Notice>
              )}
              <PayloadSection title="Key" payload={record.key} />
              <PayloadSection title="Value" payload={record.value} />
              {record.headers.length > 0 && <h3>Headers</h3>}
              {record.headers.slice(0, LIST_MAX).map(({ name, value }) => (
                <div class="header">
                  <code>
                    <Text value={name} />{' '}
                    {value?.format === 'hex' && !value.reading && <span class="absent">hex</span>}
                  </code>
                  <PayloadBlock payload={value} />
                </div>
              ))}
              <Omitted total={record.headers.length} />
              <div class="controls">
                <Choice label="Key as" value={keyAs} options={DECODERS} />
                <Choice label="Value as" value={valueAs} options={DECODERS} />
                {isWhole(record) && (
                  <ChangeButton
                    label="Resend"
                    dialog={<ResendDialog topic={topic} record={record} />}
                  />
                )}
              </div>
              <h3>The story of this record</h3>
              <Story story={story.data!} />
            </>
          )}
        </Loaded>
      </div>
    </Dialog>
  )
}

const isWhole = ({ key, value, headers }: TopicRecord): boolean =>
  [key, value, ...headers.map((one) => one.value)].every((one) => !one || one.bytes !== undefined)

function Omitted({ total }: { total: number }) {
  return total > LIST_MAX ? <small>and {count(total - LIST_MAX)} more</small> : null
}

function PayloadSection({ title, payload }: { title: string; payload: Payload | null }) {
  return (
    <div class="payload-section">
      <div class="row">
        <h3>{title}</h3>
        {payload && (
          <>
            <Badge>{payload.reading?.type ?? payload.format}</Badge>
            <small>
              {bytes(payload.sizeBytes)} {payload.schema && <Text value={`· ${payload.schema}`} />}
              {payload.subject && (
                <>
                  {' · '}
                  <a href={href(['schemas', payload.subject], { version: payload.version })}>
                    <Text value={`${payload.subject}, version ${payload.version}`} />
                  </a>
                </>
              )}
            </small>
            {!payload.isTruncated && (
              <CopyButton
                text={payload.reading?.text ?? payload.text}
                label={`Copy the ${title.toLowerCase()}`}
              />
            )}
          </>
        )}
      </div>
      {payload?.error && (
        <Notice tone="warn">
          <Text value={payload.error} />
        </Notice>
      )}
      <PayloadBlock payload={payload} />
    </div>
  )
}

const TRANSACTIONS: Readonly<Record<string, readonly [Tone, string, string]>> = {
  committed: ['good', 'Its transaction committed', 'All consumers can read it.'],
  open: ['warn', 'Its transaction is still open', 'read_committed consumers wait for the outcome.'],
  aborted: ['bad', 'Its transaction was aborted', 'read_committed consumers skip it.'],
  unknown: ['plain', 'The outcome of its transaction is unknown', ''],
}

function Step(props: { tone: Tone; title: ComponentChildren; children?: ComponentChildren }) {
  return (
    <li class={props.tone}>
      <strong>{props.title}</strong>
      <div class="muted">{props.children}</div>
    </li>
  )
}

function Story({ story }: { story: RecordStory }) {
  const { record, batch, replicas, groups, retention } = story
  const holders = replicas.filter(({ hasRecord }) => hasRecord).length
  const readers = groups.filter(({ hasConsumed }) => hasConsumed).length
  const transaction = TRANSACTIONS[story.transaction]
  const size = `${bytes(batch.sizeBytes)}, compression: ${batch.compression}`
  const unread =
    story.unreachableNodes.length > 0
      ? 'It is unknown which groups have consumed it'
      : 'No group has an offset in this partition'
  const consumed = `Consumed by ${readers} of ${plural(groups.length, 'group')}`
  return (
    <ol class="steps">
      <Step
        tone="good"
        title={
          <>
            Produced at <Time ms={Number(record.timestampMs)} isPrecise />
          </>
        }
      >
        In a batch of {plural(batch.recordCount, 'record')} ({size}) in leader epoch{' '}
        {batch.leaderEpoch}
        {batch.producerId !== null && `, by producer ${batch.producerId}`}.
      </Step>
      <Step
        tone={holders === replicas.length ? 'good' : 'warn'}
        title={`Stored on ${holders} of ${plural(replicas.length, 'replica')}`}
      >
        {replicas.map(({ node, isLeader, hasRecord }) => (
          <p key={node}>
            <NodeLink id={node} /> {isLeader && 'leads the partition and '}
            {hasRecord === null ? 'did not respond' : hasRecord ? 'has it' : 'does not have it yet'}
          </p>
        ))}
      </Step>
      {transaction && (
        <Step tone={transaction[0]} title={transaction[1]}>
          {transaction[2]}
        </Step>
      )}
      <Step
        tone={groups.length === 0 ? 'plain' : readers === groups.length ? 'good' : 'warn'}
        title={groups.length === 0 ? unread : consumed}
      >
        {groups.slice(0, LIST_MAX).map(({ group, committedOffset, hasConsumed }) => (
          <p key={group}>
            <GroupLink name={group} /> {hasConsumed ? 'is past it' : 'has not reached it'}, at
            offset {committedOffset}
          </p>
        ))}
        <Omitted total={groups.length} />
      </Step>
      {retention && <RetentionStep retention={retention} />}
    </ol>
  )
}

function RetentionStep({ retention }: { retention: NonNullable<RecordStory['retention']> }) {
  const { earliestDeletionMs: ms, explanation } = retention
  const title =
    ms === null ? (
      'Not deleted by age'
    ) : (
      <>
        Expires after <Time ms={ms} />
      </>
    )
  return (
    <Step tone="plain" title={title}>
      {explanation}
    </Step>
  )
}
