/** When was the last backup? A cluster without an object store shows nothing. */
import { useState } from 'preact/hooks'
import { useResource } from '../api/hooks.ts'
import { bytes, count, duration } from '../format.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Card, Notice } from '../ui/layout.tsx'
import { Table } from '../ui/table.tsx'
import { Ago, Message } from '../ui/text.tsx'

/** Each poll lists the object store. */
const POLL_MS = 15_000
const SHOWN = 5

export function Backups() {
  const { data, error } = useResource('backups', {}, POLL_MS)
  const [showsAll, setShowsAll] = useState(false)
  if (error !== undefined) {
    return (
      <p class="muted">
        Backups are unavailable: <Message value={error.message} />
      </p>
    )
  }
  if (data === undefined || !data.hasStore) return null
  const { items, intervalMs, isRunning, lastError } = data
  const dialog = (
    <ChangeDialog title="Take a backup" verb="Start" route="startBackup" request={{}} />
  )
  const aside = (
    <span class="row">
      {isRunning && 'A backup is in progress. '}
      {intervalMs === null ? 'Only on request' : `Every ${duration(intervalMs)}`}
      <ChangeButton label="Back up now" class="small" dialog={dialog} />
    </span>
  )
  return (
    <Card title="Backups" aside={aside}>
      {lastError !== null && (
        <Notice tone="warn" title="The last backup failed">
          <Message value={lastError} />
        </Notice>
      )}
      {items.length === 0 ? (
        <p class="muted">This cluster has no backup yet.</p>
      ) : (
        <Table
          label="Backups"
          rows={showsAll ? items : items.slice(0, SHOWN)}
          keyOf={({ id }) => id}
          columns={[
            { label: 'ID', cell: ({ id }) => id },
            { label: 'Taken', cell: ({ createdMs }) => <Ago ms={createdMs} /> },
            { label: 'Topics', class: 'number', cell: ({ topicCount }) => count(topicCount) },
            { label: 'Size', class: 'number', cell: ({ sizeBytes }) => bytes(sizeBytes) },
            { label: 'Uploaded', class: 'number', cell: (one) => bytes(one.uploadedBytes) },
          ]}
        />
      )}
      {!showsAll && items.length > SHOWN && (
        <button type="button" class="small" onClick={() => setShowsAll(true)}>
          Show all {count(items.length)} backups
        </button>
      )}
    </Card>
  )
}
