/** The dialog that exports records. It saves a file only once all of it has arrived. */
import { useSignal } from '@preact/signals'
import { useLayoutEffect, useMemo } from 'preact/hooks'
import type { RequestOf } from '../../api/routes.ts'
import { download, type RequestError, requestErrorOf } from '../api/client.ts'
import { count, plural } from '../format.ts'
import { closeDialog, Dialog, toast } from '../ui/dialog.tsx'
import { Choice } from '../ui/form.tsx'
import { Failure } from '../ui/resource.tsx'
import { Text } from '../ui/text.tsx'

const LIMITS = ['100', '10000', '1000000'].map((value) => [value, count(value)] as const)
/** The browser needs the file until it has begun to save it. */
const KEEP_FILE_MS = 60_000

function save(file: Blob, name: string): void {
  const href = URL.createObjectURL(file)
  Object.assign(document.createElement('a'), { href, download: name }).click()
  setTimeout(() => URL.revokeObjectURL(href), KEEP_FILE_MS)
}

function report(headers: Headers): void {
  const unexamined = Number(headers.get('x-odradek-unexamined-records'))
  const gaps = [
    headers.get('x-odradek-limit-reached') === 'true' && 'It stopped at the maximum.',
    unexamined > 0 && `${plural(unexamined, 'record')} could not be examined.`,
  ].filter(Boolean)
  const total = plural(Number(headers.get('x-odradek-records')), 'record')
  toast([`The export has ${total}.`, ...gaps].join(' '), {
    tone: gaps.length > 0 ? 'warn' : 'good',
  })
}

export function ExportDialog({ search }: { search: RequestOf<'search'> }) {
  const limit = useSignal('10000')
  const isRunning = useSignal(false)
  const error = useSignal<RequestError | undefined>(undefined)
  const stop = useMemo(() => new AbortController(), [])
  useLayoutEffect(() => () => stop.abort(), [])
  const start = async () => {
    isRunning.value = true
    error.value = undefined
    try {
      const { file, headers } = await download(
        { ...search, limit: Number(limit.value) },
        stop.signal,
      )
      closeDialog()
      save(file, `${search.topic}.jsonl`)
      report(headers)
    } catch (thrown) {
      error.value = requestErrorOf(thrown)
      isRunning.value = false
    }
  }
  const wanted = search.filter ?? search.text
  return (
    <Dialog title="Export records">
      <div class="dialog-body">
        <p>
          The file has one JSON line for each record
          {wanted !== undefined && (
            <>
              {' '}
              that matches{' '}
              <code>
                <Text value={wanted} />
              </code>
            </>
          )}
          , with the original bytes. Each partition is in log order.
        </p>
        <p class="muted">
          If there are more than the maximum, the file has the{' '}
          {(search.from ?? 'newest') === 'newest' ? 'newest' : 'first'} {count(limit.value)}.
        </p>
        <Choice label="Maximum number of records" value={limit} options={LIMITS} />
        {isRunning.value && <p role="status">Exporting…</p>}
        {error.value && (
          <>
            <Failure error={error.value} />
            <p>The export failed, and no file was saved.</p>
          </>
        )}
        <footer>
          <button type="button" onClick={closeDialog}>
            Cancel
          </button>
          <button type="button" class="primary" disabled={isRunning.value} onClick={start}>
            Download
          </button>
        </footer>
      </div>
    </Dialog>
  )
}
