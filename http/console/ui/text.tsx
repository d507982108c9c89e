/** Inline elements: untrusted text, times, badges, and links to the things in a cluster. */
import { signal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { useState } from 'preact/hooks'
import { commandOf } from '../../../base/shell-command.ts'
import { CLIENT_FILE, type Connection } from '../../api/common.ts'
import { escapeOf, splitInvisible } from '../../api/display.ts'
import { dateTime, duration, UNKNOWN, withConnection } from '../format.ts'
import { clientFile, isUtc } from '../preferences.ts'
import { href } from '../route.ts'
import { IconButton } from './icon.tsx'

/** Bounds the number of elements that one value can create. */
const ESCAPES_MAX = 2000

/**
 * Renders a string that a client chose. Control and bidirectional characters are shown as escapes,
 * so that the string can neither hide a part of itself nor reorder the text around it.
 */
export function Text(props: { value: string; isMultiline?: boolean; class?: string }) {
  const { value, isMultiline } = props
  const parts = splitInvisible(value).map((part, at) => {
    if (at % 2 === 0 || (isMultiline && (part === '\n' || part === '\t'))) return part
    if (at > 2 * ESCAPES_MAX) return `‹${escapeOf(part)}›`
    return <span class="escape">{escapeOf(part)}</span>
  })
  return <bdi class={props.class}>{parts}</bdi>
}

/** The current time, updated each second. */
export const nowMs = signal(Date.now())
setInterval(() => {
  if (!document.hidden) nowMs.value = Date.now()
}, 1000)

/** Shows the date only if it is not today's. */
export function Time({ ms, isPrecise }: { ms: number | null | undefined; isPrecise?: boolean }) {
  if (ms === null || ms === undefined || ms < 0) return <>{UNKNOWN}</>
  const full = dateTime(ms, isUtc())
  const today = dateTime(Date.now(), isUtc()).slice(0, 11)
  const shown = full.startsWith(today) ? full.slice(11) : full
  return (
    <time title={`${full} ${isUtc() ? 'UTC' : 'local time'}`}>
      {isPrecise ? shown : shown.replace(/\.\d+$/, '')}
    </time>
  )
}

export function Ago({ ms }: { ms: number }) {
  const ageMs = nowMs.value - ms
  return <>{ageMs < 2000 ? 'just now' : `${duration(ageMs)} ago`}</>
}

export type Tone = 'good' | 'warn' | 'bad' | 'info' | 'plain'

export function Badge({ tone = 'plain', children }: { tone?: Tone; children: ComponentChildren }) {
  return <span class={`badge ${tone}`}>{children}</span>
}

const NODE_COLOURS = 6

/** Each node has one colour, in every chart, map and list. */
export function nodeColour(id: number): string {
  return `n${(id + NODE_COLOURS - 1) % NODE_COLOURS}`
}

export function NodeLink({ id }: { id: number | null | undefined }) {
  if (id === null || id === undefined || id < 0) return <>{UNKNOWN}</>
  return (
    <a class={`node-link ${nodeColour(id)}`} href={href(['nodes', id])}>
      Node {id}
    </a>
  )
}

export function TopicLink({ name }: { name: string }) {
  return (
    <a class="name" href={href(['topics', name])}>
      <Text value={name} />
    </a>
  )
}

export function GroupLink({ name }: { name: string }) {
  return (
    <a class="name" href={href(['groups', name])}>
      {name === '' ? <span class="absent">empty</span> : <Text value={name} />}
    </a>
  )
}

export function recordHref(topic: string, partition: number, offset: string): string {
  return href(['topics', topic, 'records', partition, offset])
}

/** Renders nothing without HTTPS or localhost, where browsers provide no clipboard. */
export function CopyButton({ text, label }: { text: string; label: string }) {
  const [isCopied, setCopied] = useState(false)
  if (navigator.clipboard === undefined) return null
  const copy = () =>
    navigator.clipboard.writeText(text).then(
      () => {
        setCopied(true)
        setTimeout(() => setCopied(false), 1500)
      },
      () => setCopied(false),
    )
  return <IconButton icon={isCopied ? 'check' : 'copy'} label={label} onClick={copy} />
}

const CLIENT_FILE_OPTION = ` --command-config ${CLIENT_FILE}`

/** The options with which a command reaches this cluster. The shell loads them for all pages. */
export const connection = signal<Connection>({ options: [] })

/** Puts the user's own client properties file into a command. */
function withOwnFile(command: string): string {
  const file = (clientFile.value ?? CLIENT_FILE).trim()
  const option = file === '' ? '' : ` ${commandOf('--command-config', [file])}`
  // A shell expands the tilde only outside quotation marks.
  return command.replaceAll(CLIENT_FILE_OPTION, () => option.replace(" '~/", " ~/'"))
}

/** Only the user knows where the credentials for a secured cluster are, so the browser asks. */
export function Command({ text: given }: { text: string }) {
  const text = withOwnFile(given)
  return (
    <>
      <div class="command">
        <code>
          <Text value={text} isMultiline />
        </code>
        <CopyButton text={text} label="Copy the command" />
      </div>
      {given.includes(CLIENT_FILE_OPTION) && (
        <label class="field">
          <span>Your client properties file</span>
          <input
            value={clientFile.value ?? CLIENT_FILE}
            placeholder="The one in ODRADEK_COMMAND_CONFIG"
            spellcheck={false}
            onKeyDown={(event) => event.key === 'Enter' && event.preventDefault()}
            onInput={(event) => {
              clientFile.value = event.currentTarget.value
            }}
          />
        </label>
      )}
    </>
  )
}

/** A command that the console composes itself, with the options that reach this cluster. */
export function Example({ of }: { of: string }) {
  return <Command text={withConnection(of, connection.value)} />
}

/** Renders the parts that `pattern` captures as code, and completes the commands among them. */
function withCode(text: string, pattern: RegExp) {
  const parts = text.split(pattern).map((part, at) => {
    if (at % 2 === 0) return <Text value={part} />
    return (
      <code>
        <Text value={withOwnFile(withConnection(part, connection.value))} />
      </code>
    )
  })
  return <>{parts}</>
}

/** Renders a text that has code between backticks. */
export const Prose = ({ text }: { text: string }) => withCode(text, /`([^`]+)`/)

/** Renders an error or a summary, in which any backtick outside a command may belong to a name. */
export const Message = ({ value }: { value: string }) =>
  withCode(value, /`((?:npx )?odradek [^`]+)`/)
