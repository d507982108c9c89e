/** Declares `odradek topic append`, whose code includes the log and is loaded only if it runs. */
import type { Command } from 'commander'
import { withSharedOptions } from '../../client/session.ts'
import type { AppendOptions } from './restore.ts'

export function addAppendCommand(topic: Command): void {
  withSharedOptions(
    topic
      .command('append <directory>')
      .summary('Append the records of a partition directory, at new offsets')
      .description(
        'Append the records of a quarantined or copied partition directory to a topic. They get ' +
          'new offsets, whereas `odradek backup restore --topic` keeps the original ones',
      ),
  )
    .option(
      '--to <partition>',
      'Target partition as TOPIC:INDEX (default: taken from the directory name)',
    )
    .option('--dry-run', 'Summarize the records in the directory without producing them')
    .option('--include-undecided', 'Also send transactions that have no commit or abort marker')
    .option(
      '--force',
      'Send the records even if the topic will delete, change or repeat some of them',
    )
    .option(
      '--metadata-dir <directory>',
      'Metadata directory that describes the original topic (default: the parent directory)',
    )
    .action(async (folder: string, options: AppendOptions) =>
      (await import('./restore.ts')).runAppend(folder, options),
    )
}
