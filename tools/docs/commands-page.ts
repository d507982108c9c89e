/** Generates docs/reference/commands.md from the definitions of the command line. */
import type { Command, Option } from 'commander'
import { KAFKA_OPTIONS } from '../../cli/kafka-spellings.ts'
import { makeProgram } from '../../cli/program.ts'
import { generatedFrom, prose, table } from './markdown.ts'

/** An option that this many commands define alike is listed once. */
const SHARED_MIN = 20
/** An option that this many commands define alike is described under the first of them. */
const LINKED_MIN = 3
const LIST = new Intl.ListFormat('en-GB')

export async function commandsPage(): Promise<string> {
  const commands = leavesOf(await makeProgram())
  const counts = new Map<string, number>()
  for (const row of commands.flatMap(optionsOf)) counts.set(row, (counts.get(row) ?? 0) + 1)
  const shared = [...counts.keys()].filter((row) => counts.get(row)! >= SHARED_MIN)
  const firstWith = (row: string) => commands.find((one) => optionsOf(one).includes(row))!
  const sections = commands.map((command) => {
    const all = optionsOf(command).filter((row) => !shared.includes(row))
    const own = all.filter((row) => counts.get(row)! < LINKED_MIN || firstWith(row) === command)
    const links = all
      .filter((row) => !own.includes(row))
      .map((row) => `[\`${/--[\w-]+/.exec(row)![0]}\`](#${namesOf(firstWith(row)).join('-')})`)
    const given = command.registeredArguments
      .filter(({ description }) => description !== '')
      .map((one) => `\`${one.name()}\`\t${one.description}`)
    const name = namesOf(command).join(' ')
    return [
      `## ${name}`,
      ...(command.registeredArguments.length === 0
        ? []
        : [`\`\`\`text\n${name} ${command.usage()}\n\`\`\``]),
      prose(command.description()).replace(/[^.]$/, '$&.'),

      ...(given.length + own.length === 0 ? [] : [tableOf([...given, ...own])]),
      ...(links.length === 0
        ? []
        : [`It ${own.length > 0 ? 'also ' : ''}takes ${LIST.format(links)}.`]),
    ].join('\n\n')
  })
  const head = `# Commands

This page lists the commands of \`odradek\` and their options. \`--help\` prints the same text, with
examples and the exit codes. ${generatedFrom('cli/')}

## Common options

Most commands that connect to a cluster take these options.`
  const spellings = [
    "## Kafka's spellings",
    "A command accepts these options of Kafka's tools if it has the option in the second column.",
    table(
      ['Kafka', 'Odradek'],
      [
        ...Object.entries(KAFKA_OPTIONS).map((pair) => pair.map((flag) => `\`${flag}\``)),
        ['`--topic`, `--group`', 'The first argument, if that is a topic or a group'],
      ],
    ),
    'In `--config` and `--set`, a setting whose name ends in `.ms` or `.bytes` may have a unit, ' +
      'as in\n`retention.ms=7d` or `retention.bytes=10GB`.',
  ]
  return `${[head, tableOf(shared), ...spellings, ...sections].join('\n\n')}\n`
}

function leavesOf(command: Command): Command[] {
  const children = command.createHelp().visibleCommands(command)
  const named = children.filter((child) => command.commands.includes(child))
  return named.length === 0 ? [command] : named.flatMap(leavesOf)
}

function namesOf(command: Command): string[] {
  return [...(command.parent === null ? [] : namesOf(command.parent)), command.name()]
}

/** Returns each option's flags and description, separated by a tab. */
function optionsOf(command: Command): string[] {
  const describe = (option: Option) => command.createHelp().optionDescription(option)
  return command.options
    .filter(({ hidden }) => !hidden)
    .map((option) => `\`${option.flags}\`\t${describe(option)}`)
}

function tableOf(rows: readonly string[]): string {
  return table(
    ['Argument', 'Description'],
    rows.map((row) => row.split('\t')),
  )
}
