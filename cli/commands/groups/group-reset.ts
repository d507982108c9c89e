/** odradek group reset: resets the committed offsets of an inactive group. */
import { type Command, Option } from 'commander'
import { UserError } from '../../../base/errors.ts'
import { parseIsoTime } from '../../../http/decoder/iso-time.ts'
import { findShareGroup } from '../../../libraries/client/admin/groups.ts'
import {
  applyWholeReset,
  groupOffsets,
  planReset,
  type ResetTarget,
  type Selection,
} from '../../../libraries/client/admin/offsets.ts'
import { remoteRequests } from '../../../libraries/client/admin/requests.ts'
import {
  EXIT,
  numberIn,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../../client/session.ts'
import { ask } from '../../confirm.ts'
import { printRows } from '../../output.ts'

interface ResetOptions extends SharedOptions {
  readonly to?: string
  readonly shift?: string
  readonly topic?: string[]
  readonly yes?: boolean
}

export function addResetCommand(group: Command): void {
  withSharedOptions(
    group
      .command('reset <name>')
      .description('Reset the committed offsets of an inactive group, after showing the changes'),
  )
    .option(
      '--to <position>',
      'New position: beginning, end, an offset, or a timestamp such as 2026-03-01T12:00Z',
    )
    .addOption(
      new Option('--shift <n>', 'Move each offset forward, or back if negative').conflicts('to'),
    )
    .option(
      '--topic <topic...>',
      'TOPIC or TOPIC:PARTITION to reset (default: all topics of the group)',
    )
    .option('--yes', 'Do not ask for confirmation')
    .action((name: string, options: ResetOptions) =>
      withCluster(options, async (cluster, format) => {
        const to = targetOf(options)
        const requests = remoteRequests(cluster)
        const isShare = (await findShareGroup(requests, name)) !== undefined
        const current = await groupOffsets(requests, { name, isShare })
        const steps = await planReset(requests, name, current, to, options.topic?.map(selectionOf))
        if (steps.length === 0) {
          const message = `group ${name} has no committed offsets; specify a topic with --topic`
          throw new UserError(message, EXIT.notFound)
        }
        const rows = steps.map((step) => {
          return {
            topic: step.topic,
            partition: step.partition,
            committed: step.current ?? -1,
            next: step.next,
          }
        })
        printRows(
          rows,
          [
            { title: 'TOPIC', value: (row) => row.topic },
            { title: 'PARTITION', value: (row) => row.partition },
            {
              title: isShare ? 'START' : 'COMMITTED',
              value: (row) => (row.committed < 0 ? '-' : row.committed),
            },
            { title: 'NEW', value: (row) => row.next },
          ],
          format,
        )
        await ask(`reset the offsets of group ${name} as shown?`, options.yes === true)
        await applyWholeReset(requests, { name, isShare }, steps)
      }),
    )
}

function targetOf({ to, shift }: ResetOptions): ResetTarget {
  if (to !== undefined) return parseResetTarget(to)
  if (shift === undefined) throw new UserError('specify --to or --shift', EXIT.usage)
  return { shift: numberIn(shift, '--shift', -Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER) }
}

/** Parses the value of --to. Throws UserError. */
export function parseResetTarget(text: string): ResetTarget {
  if (text === 'beginning') return 'earliest'
  if (text === 'end') return 'latest'
  if (/^\d+$/.test(text)) return { offset: wholeNumber(text, '--to') }
  const timeMs = parseIsoTime(text)
  if (Number.isFinite(timeMs)) return { timeMs }
  const places = 'beginning, end, an offset, or a time such as 2026-03-01T12:00Z'
  throw new UserError(`--to must be ${places}, not '${text}'`, EXIT.usage)
}

/** Parses TOPIC or TOPIC:PARTITION. */
function selectionOf(text: string): Selection {
  const [, topic, partition] = /^(.*):(\d+)$/.exec(text) ?? []
  return topic === undefined ? { topic: text } : { topic, partitions: [Number(partition)] }
}
