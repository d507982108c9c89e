/** Keys, values and header values. Null and empty are shown as labels that no text can imitate. */

import { jsonTokens } from '../../api/display.ts'
import type { Excerpt, Payload } from '../../api/records.ts'
import { Text } from './text.tsx'

/** More than fits into a table cell. */
const LINE_LENGTH_MAX = 240
/** Longer values are shown without highlighting, which takes an element per token. */
const HIGHLIGHT_LENGTH_MAX = 60_000

/** Only values get an element of their own, which keeps a page of records light. */
function Json({ text, isIndented }: { text: string; isIndented: boolean }) {
  const tokens = jsonTokens(text, isIndented).map(({ kind, text }) => {
    if (kind === 'mark' || (kind === 'name' && /^[ -~]*$/.test(text))) return text
    return <Text value={text} class={`json-${kind}`} />
  })
  return <span class="muted">{tokens}</span>
}

function Content({ payload, isFull }: { payload: Payload | null; isFull: boolean }) {
  if (payload === null) return <span class="absent">null</span>
  if (payload.sizeBytes === 0) return <span class="absent">empty</span>
  const { format, reading, unknownSchema } = payload
  if (reading !== undefined) {
    return (
      <>
        <span class="absent">{reading.type}</span>
        {reading.text}
        {isFull && format === 'hex' && <span class="muted">{`\nhex ${payload.text}`}</span>}
      </>
    )
  }
  // The pattern avoids ending with half of a surrogate pair.
  const line = () => payload.text.slice(0, LINE_LENGTH_MAX).replace(/[\ud800-\udbff]$/, '')
  const text = isFull ? payload.text : line()
  const label = unknownSchema === undefined ? format : `unknown schema ${unknownSchema}`
  const isJson = !['text', 'hex', 'uuid'].includes(format) && text.length <= HIGHLIGHT_LENGTH_MAX
  return (
    <>
      {!isFull && format !== 'text' && format !== 'json' && <span class="absent">{label}</span>}
      {isJson ? (
        <Json text={text} isIndented={isFull} />
      ) : (
        <Text value={text} isMultiline={isFull} />
      )}
      {(payload.isTruncated || text.length < payload.text.length) && '…'}
    </>
  )
}

export function PayloadLine({ payload }: { payload: Payload | null }) {
  return (
    <code class="payload-line">
      <Content payload={payload} isFull={false} />
    </code>
  )
}

export function MatchLine({ excerpt }: { excerpt: Excerpt }) {
  return (
    <code class="excerpt">
      <Text class="muted" value={excerpt.field} /> <Text value={excerpt.before} />
      <mark>
        <Text value={excerpt.match} />
      </mark>
      <Text value={excerpt.after} />
    </code>
  )
}

export function PayloadBlock({ payload }: { payload: Payload | null }) {
  return (
    <pre class="payload">
      <Content payload={payload} isFull />
    </pre>
  )
}
