/** What is blocking my consumers? The open transactions, oldest first. */
import type { Transaction } from '../../api/cluster.ts'
import { useResource } from '../api/hooks.ts'
import { count, duration, UNKNOWN } from '../format.ts'
import { href } from '../route.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { FindingsAbout } from '../ui/findings.tsx'
import { Empty, Page } from '../ui/layout.tsx'
import { EmptyList, Freshness, LoadedList, paging } from '../ui/resource.tsx'
import { type Column, FilterBox } from '../ui/table.tsx'
import { Badge, GroupLink, Text } from '../ui/text.tsx'

const SHOWN_MAX = 5

function More({ of }: { of: readonly unknown[] }) {
  return of.length > SHOWN_MAX ? <small>and {count(of.length - SHOWN_MAX)} more</small> : null
}

function Partitions({ partitions }: Transaction) {
  const from = { from: 'offset', isolation: 'read_uncommitted' }
  return (
    <>
      {partitions.slice(0, SHOWN_MAX).map(({ topic, partition, firstOffset, blockedRecords }) => (
        <p key={`${topic} ${partition}`}>
          <a
            class="name"
            href={href(['topics', topic, 'records'], { ...from, partition, at: firstOffset ?? 0 })}
          >
            {topic}-{partition}
          </a>{' '}
          {firstOffset !== null && (
            <small>
              · {count(blockedRecords)} held back from offset {firstOffset}
            </small>
          )}
        </p>
      ))}
      <More of={partitions} />
    </>
  )
}

const namelessIn = (state: string) =>
  state === 'Unknown'
    ? 'Unknown to every coordinator'
    : 'Unknown while a coordinator is unavailable'

const COLUMNS: readonly Column<Transaction>[] = [
  {
    label: 'Transactional ID',
    class: 'wide',
    cell: ({ transactionalId, producerId, producerEpoch, state }) => (
      <>
        <p>
          <strong>
            <Text value={transactionalId ?? namelessIn(state)} />
          </strong>
        </p>
        <small>
          Producer {producerId}, epoch {producerEpoch}
        </small>
      </>
    ),
  },
  {
    label: 'State',
    class: 'minor',
    cell: ({ state }) => <Badge tone={state === 'Unknown' ? 'bad' : 'info'}>{state}</Badge>,
  },
  {
    label: 'Age',
    cell: ({ ageMs, timeoutMs }) => (
      <>
        <p>{duration(ageMs)}</p>
        {timeoutMs !== null && <small>Timeout: {duration(timeoutMs)}</small>}
      </>
    ),
  },
  { label: 'Partitions', class: 'wide', cell: Partitions },
  {
    label: 'Blocked groups',
    class: 'wide',
    cell: ({ blockedGroups }) => (
      <span class="row">
        {blockedGroups.length === 0 && UNKNOWN}
        {blockedGroups.slice(0, SHOWN_MAX).map((name) => (
          <GroupLink key={name} name={name} />
        ))}
        <More of={blockedGroups} />
      </span>
    ),
  },
  {
    label: 'Action',
    class: 'action',
    cell: ({ producerId, transactionalId, startedAtMs }) => (
      <ChangeButton
        label="Abort"
        class="small danger"
        dialog={
          <ChangeDialog
            title={`Abort the transaction of ${transactionalId ?? `producer ${producerId}`}`}
            verb="Abort transaction"
            route="abortTransaction"
            request={{
              producerId,
              hanging: transactionalId === null,
              ...(startedAtMs !== null && { startedAtMs }),
            }}
            isDestructive
          />
        }
      />
    ),
  },
]

export function TransactionsPage() {
  const transactions = useResource('transactions', paging())
  const empty = (
    <EmptyList what="transactions" gathered={transactions}>
      <Empty icon="transactions" title="No open transactions">
        <p>
          While a transaction is open, read_committed consumers cannot read past its first record.
          None that you may describe is open now.
        </p>
      </Empty>
    </EmptyList>
  )
  return (
    <Page hasTotals title="Transactions" actions={<Freshness of={transactions} />}>
      <FindingsAbout matches={({ kind }) => /transaction|last-stable-offset/.test(kind)} />
      <div class="toolbar">
        <FilterBox label="Filter transactions" />
      </div>
      <LoadedList
        resource={transactions}
        label="Open transactions"
        columns={COLUMNS}
        keyOf={({ producerId, coordinator }) => `${producerId} ${coordinator}`}
        empty={empty}
      />
    </Page>
  )
}
