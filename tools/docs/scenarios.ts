/** Runs a printed example, and checks what its page promises. */
import assert from 'node:assert/strict'
import { must, run } from '../deploy/tools.ts'
import { Program, type Project } from './program.ts'

/** What the page promises of an example that talks to a running cluster. */
interface Scenario {
  /** `odradek` commands that provide the example's input. */
  readonly input?: readonly string[]
  /** A pattern for the standard output, or for the records of `topic`. */
  readonly output: RegExp
  readonly topic?: string
  /** A pattern for the standard output after Ctrl-C. */
  readonly afterInterrupt?: RegExp
}

/** The examples that keep running. */
export const SCENARIOS: Readonly<Record<string, Scenario>> = {
  'hello.mts': { output: /^ann: hello$/m },
  'count.mts': { input: ['produce greetings hello -k ann'], topic: 'totals', output: /^1$/m },
  'jobs.mts': { output: /^mailing ann@example\.com$/m },
  'billing.mts': { topic: 'invoices', output: /"total":144/, afterInterrupt: /^$/ },
  'shout.mts': { input: ['produce words hello'], topic: 'shouts', output: /^HELLO$/m },
  'nest.mts': { output: /^billing 120$/m, afterInterrupt: /^stopped$/m },
  'traced.mts': {
    output: /traceId: '(\w+)'.*'send greetings'.*traceId: '\1'.*'process greetings'/s,
  },
  'mails.mts': { output: /^user@example\.com 1$/m },
  'reminders.mts': {
    input: [
      'topic create payments',
      'produce orders -i json {"key":"ann","value":"{\\"amount\\":7}","timestamp":1000}',
      'produce orders -k bob {"amount":8}',
      'produce payments -k bob {"method":"card"}',
    ],
    topic: 'unpaid',
    output: /^7$/m,
  },
}

/** Patterns for the standard output of the examples that exit by themselves. */
const OUTPUTS: Readonly<Record<string, RegExp>> = {
  'recent.mts': /^(?=.*^ann \/home$)(?=.*^bob \/shop$)/ms,
  'follow.mts': /^Hello\nworld$/m,
  'plans.mts': /^pro$/m,
  'events.mjs': /^\{ type: 'deleted', value: \{ id: 1 \} \}$/m,
  'schemas.mjs': /^\{ amount: 120 \}$/m,
}

type Command = readonly [string, ...string[]]

/**
 * `command` runs the example, and `odradek` returns the command line for some arguments of
 * `odradek`. An example without a scenario must exit with code 0.
 */
export async function checkExample(
  file: string,
  project: Project,
  command: Command,
  odradek: (args: readonly string[]) => Command,
): Promise<void> {
  const scenario = SCENARIOS[file]
  if (scenario === undefined) {
    const output = await must(command[0], command.slice(1), { ...project, limitMs: 120_000 })
    if (file in OUTPUTS) assert.match(output, OUTPUTS[file]!)
    return
  }
  for (const line of scenario.input ?? []) {
    const [name, ...args] = odradek(line.split(' '))
    await must(name, args, project)
  }
  await using program = new Program(project, command)
  const [name, ...args] = odradek(['consume', `${scenario.topic}`, '--from-beginning', '--exit'])
  await program.until(scenario.output, async () => {
    return scenario.topic ? (await run(name, args, project)).stdout : program.stdout
  })
  if (scenario.afterInterrupt === undefined) return
  await program.interrupt()
  assert.match(program.stdout, scenario.afterInterrupt)
  assert.doesNotMatch(program.stderr, /Error/)
}
