/** Accepts the options of Kafka's own tools, wherever a command has one with the same meaning. */
import type { Command } from 'commander'

/** Each replacement starts with an option, and applies to the commands that have that option. */
export const KAFKA_OPTIONS: Readonly<Record<string, string>> = {
  '--bootstrap-server': '--bootstrap',
  '--broker-list': '--bootstrap',
  '--consumer.config': '--command-config',
  '--producer.config': '--command-config',
  '--replication-factor': '--replicas',
  '--max-messages': '--count',
  '--compression-codec': '--compression',
  '--shift-by': '--shift',
  '--to-offset': '--to',
  '--to-datetime': '--to',
  '--to-earliest': '--to beginning',
  '--to-latest': '--to end',
}

/** Returns the words of a command line in this program's own spelling. */
export function withOwnSpellings(program: Command, words: readonly string[]): string[] {
  const rest = [...words]
  const head: string[] = []
  let command = program
  for (let below = childOf(command, rest[0]); below; below = childOf(command, rest[0])) {
    head.push(rest.shift()!)
    command = below
  }
  const optionOf = (flag?: string) =>
    command.options.find(({ short, long }) => flag !== undefined && [short, long].includes(flag))
  // Kafka's tools take the topic or the group as an option, and these commands as an argument.
  const argument = command.registeredArguments[0]?.name()
  let argumentFlag = `--${argument === 'name' ? head[0] : argument}`
  const tail: string[] = []
  while (rest.length > 0 && rest[0] !== '--') {
    const word = rest.shift()!
    const [flag = '', ...value] = word.split(/=(.*)/s, 2)
    const own = Object.hasOwn(KAFKA_OPTIONS, flag) ? KAFKA_OPTIONS[flag]!.split(' ') : []
    if (optionOf(flag) !== undefined) {
      tail.push(word, ...rest.splice(0, optionOf(word)?.required ? 1 : 0))
    } else if (optionOf(own[0]) !== undefined) {
      rest.unshift(...own, ...value)
    } else if (flag === argumentFlag && /^--(topic|group)$/.test(flag)) {
      head.push(...(value.length > 0 ? value : rest.splice(0, rest[0]?.startsWith('-') ? 0 : 1)))
      argumentFlag = ''
    } else tail.push(word)
  }
  return [...head, ...tail, ...rest]
}

const childOf = (command: Command, name = '') =>
  command.commands.find((one) => one.name() === name || one.aliases().includes(name))
