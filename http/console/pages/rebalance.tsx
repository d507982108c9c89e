/** Previews and starts a rebalance of replicas and leaders, and shows the one in progress. */
import { useSignal } from '@preact/signals'
import type { ClusterRebalance, Nodes } from '../../api/cluster.ts'
import { REBALANCE_TASK } from '../../api/common.ts'
import { byteRate, bytes, count, parseNumber } from '../format.ts'
import { ChangeButton, ChangeDialog } from '../ui/change.tsx'
import { Field } from '../ui/form.tsx'
import { Notice } from '../ui/layout.tsx'
import { stopFollowing } from '../ui/outcomes.ts'
import { sentence } from '../ui/resource.tsx'
import { Table } from '../ui/table.tsx'
import { Message } from '../ui/text.tsx'

const MEGABYTE = 1_000_000
const RATE_HINT = 'Enter a number from 0.001 to 1,000,000, such as 0.5 or 100.'

export function RebalanceDialog() {
  const rate = useSignal('')
  const megabytes = parseNumber(rate.value)
  const throttleBytesPerSecond =
    megabytes === undefined ? undefined : Math.round(megabytes * MEGABYTE)
  const isValid = megabytes === undefined || (megabytes >= 0.001 && megabytes <= 1_000_000)
  return (
    <ChangeDialog
      title="Rebalance the cluster"
      verb="Start"
      route="rebalanceCluster"
      request={isValid ? { throttleBytesPerSecond } : undefined}
      details={(plan) => <Plan plan={plan} />}
    >
      <Field
        label="Limit for each node, in MB/s"
        value={rate}
        placeholder="Default"
        hint={isValid ? undefined : RATE_HINT}
      />
    </ChangeDialog>
  )
}

function Plan({ plan }: { plan: ClusterRebalance }) {
  const { moveCount, copiedBytes, throttleBytesPerSecond: throttle, nodes } = plan
  const column = (label: string, field: 'replicas' | 'leaders') => ({
    label,
    class: 'number',
    cell: ({ before, after }: ClusterRebalance['nodes'][number]) =>
      `${count(before[field])} → ${count(after[field])}`,
  })
  if (moveCount === 0) return null
  return (
    <>
      <p>
        This copies {bytes(copiedBytes)}{' '}
        {throttle < Number.MAX_SAFE_INTEGER
          ? `at up to ${byteRate(throttle)} for each node.`
          : 'without a limit.'}
      </p>
      <Table
        label="Load of each node"
        rows={nodes}
        keyOf={({ id }) => id}
        columns={[
          { label: 'Node', cell: ({ id }) => id },
          column('Replicas', 'replicas'),
          column('Leaders', 'leaders'),
        ]}
      />
    </>
  )
}

export function RebalanceProgress(props: Pick<Nodes, 'unfinishedMoves' | 'rebalanceProgress'>) {
  const { unfinishedMoves, rebalanceProgress } = props
  if (unfinishedMoves === 0) return null
  const cancel = (
    <ChangeDialog
      title="Cancel the rebalance"
      verb="Cancel the moves"
      route="cancelRebalance"
      request={{}}
      onDone={() => stopFollowing(REBALANCE_TASK)}
    />
  )
  return (
    <Notice tone="info" title="A rebalance is in progress">
      <span class="row">
        <span>
          <Message value={sentence(rebalanceProgress ?? 'Its progress is unknown')} />
        </span>
        <ChangeButton label="Cancel the rebalance" class="small" dialog={cancel} />
      </span>
    </Notice>
  )
}
