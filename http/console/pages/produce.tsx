/** The dialogs that produce a new record, or resend the original bytes of an existing one. */
import { type Signal, signal, useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import { jsonTokens } from '../../api/display.ts'
import type { NewPayload, NewRecord, Payload, TopicRecord } from '../../api/records.ts'
import type { ResponseOf } from '../../api/routes.ts'
import type { Template } from '../../api/subjects.ts'
import { useResource } from '../api/hooks.ts'
import { pairsOf, parseInteger } from '../format.ts'
import { ChangeDialog } from '../ui/change.tsx'
import { Choice, Field, type Options, Select } from '../ui/form.tsx'
import { recordHref } from '../ui/text.tsx'

type Encoding = NewPayload['encoding'] | 'null'

const NO_COMMAND = (
  <p class="muted">A command is shown only for a short record of plain text without line breaks.</p>
)

const ENCODINGS: Options<Encoding> = [
  ['text', 'Text'],
  ['json', 'JSON'],
  ['schema', "Topic's schema"],
  ['base64', 'Base64'],
  ['hex', 'Hex'],
]

type Partitioner = NonNullable<NewRecord['partitioner']> | ''

const PARTITIONERS: Options<Partitioner> = [
  ['', "As the topic's keys"],
  ['java', 'Java and KafkaJS'],
  ['librdkafka', 'librdkafka'],
  ['kafkajs-legacy', 'KafkaJS 1'],
]

/** Counts the records produced in this tab, so that the list of records can reload. */
export const produced = signal(0)

const reload = () => produced.value++

const linkIn =
  (topic: string) =>
  ({ partition, offset }: ResponseOf<'produce'>) =>
    offset === null ? undefined : recordHref(topic, partition!, offset)

function payloadOf({ value: encoding }: Signal<Encoding>, data: string): NewPayload | null {
  return encoding === 'null' ? null : { encoding, data }
}

/** Starts with the topic's schema if it has one, until the user chooses another encoding. */
function useEncoding(hasSchema: boolean): Signal<Encoding> {
  const encoding = useSignal<Encoding>('text')
  useEffect(() => {
    if (hasSchema && encoding.value === 'text') encoding.value = 'schema'
  }, [hasSchema])
  return encoding
}

const textOf = ({ json, part }: Template): string =>
  jsonTokens(json, part === 'value')
    .map(({ text }) => text)
    .join('')

function PartitionerChoice({ value }: { value: Signal<Partitioner> }) {
  return <Choice label="Key placement" value={value} options={PARTITIONERS} />
}

export function ProduceDialog({ topic }: { topic: string }) {
  const templates = useResource('templates', { topic }, 0).data?.items ?? []
  const first = templates.find(({ part }) => part === 'value')
  const key = useSignal('')
  const keyEncoding = useEncoding(templates.some(({ part }) => part === 'key'))
  const value = useSignal('')
  const valueEncoding = useEncoding(first !== undefined)
  const fill = (template: Template) => {
    const [text, encoding] = template.part === 'key' ? [key, keyEncoding] : [value, valueEncoding]
    text.value = textOf(template)
    encoding.value = 'schema'
  }
  useEffect(() => {
    if (first !== undefined && value.value === '') fill(first)
  }, [first !== undefined])
  const headers = useSignal('')
  const partition = useSignal('')
  const partitioner = useSignal<Partitioner>('')
  const goesByKey = key.value !== '' && partition.value === ''
  const record = {
    partition: parseInteger(partition.value),
    partitioner: (goesByKey && partitioner.value) || undefined,
    key: key.value === '' ? null : payloadOf(keyEncoding, key.value),
    value: payloadOf(valueEncoding, value.value),
    headers: pairsOf(headers.value).map(({ name, value }) => {
      return { name, value: value === null ? null : { encoding: 'text' as const, data: value } }
    }),
  }
  return (
    <ChangeDialog
      title={`Produce to ${topic}`}
      verb="Produce"
      route="produce"
      request={{ topic, record }}
      hrefOf={linkIn(topic)}
      details={({ command }) => command === '' && NO_COMMAND}
      onDone={reload}
    >
      {templates.length > 0 && (
        <Select
          label="Template"
          value=""
          options={[
            ['', 'Fill in a template'],
            ...templates.map(({ part, name }, at) => [String(at), `${part}: ${name}`] as const),
          ]}
          onChange={(at) => at !== '' && fill(templates[Number(at)]!)}
        />
      )}
      <Field label="Key" value={key} placeholder="No key" />
      <Field label="Value" type="lines" rows={6} value={value} isDisabled={record.value === null} />
      <div class="fields">
        <Choice label="Key encoding" value={keyEncoding} options={ENCODINGS} />
        <Choice
          label="Value encoding"
          value={valueEncoding}
          options={[...ENCODINGS, ['null', 'Null (tombstone)']]}
        />
        <Field label="Partition" value={partition} placeholder="Automatic" />
        {goesByKey && <PartitionerChoice value={partitioner} />}
      </div>
      <Field
        label="Headers"
        type="lines"
        value={headers}
        hint="One name=value or name: value per line."
      />
    </ChangeDialog>
  )
}

export function ResendDialog({ topic, record }: { topic: string; record: TopicRecord }) {
  const target = useSignal(topic)
  const name = target.value.trim()
  const original = (payload: Payload | null): NewPayload | null =>
    payload && { encoding: 'base64', data: payload.bytes! }
  const partitioner = useSignal<Partitioner>('')
  const goesByKey = name !== topic && record.key !== null
  const copy = {
    partition: name === topic ? record.partition : undefined,
    partitioner: (goesByKey && partitioner.value) || undefined,
    key: original(record.key),
    value: original(record.value),
    headers: record.headers.map(({ name, value }) => ({ name, value: original(value) })),
  }
  return (
    <ChangeDialog
      title="Resend this record"
      verb="Resend"
      route="produce"
      request={name === '' ? undefined : { topic: name, record: copy }}
      hrefOf={linkIn(name)}
      onDone={reload}
    >
      <Field
        label="Topic"
        value={target}
        hint="The key, value and headers are sent with their original bytes."
      />
      {goesByKey && <PartitionerChoice value={partitioner} />}
    </ChangeDialog>
  )
}
