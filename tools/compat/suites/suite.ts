/**
 * Describes how to run a client's own test suite from a checkout: the cluster that it needs, its
 * command, and its report format. Exclusion rules separate some failures from the rest. Each rule
 * has a reason, and a rule must never hide a single test merely because Odradek fails it.
 */
import type { ServerProcess } from '../../rig/processes.ts'

export interface SuiteSettings {
  /** The client's checkout, with its dependencies installed and its tests built. */
  readonly checkout: string
  /** The node processes, for suites that stop and start them. */
  readonly servers: readonly ServerProcess[]
  /** Host and port of each node. */
  readonly bootstrap: readonly string[]
  readonly firstNodeId: number
  /** Where the report and all temporary files go. */
  readonly outDirectory: string
  /** Apache Kafka's jars, where a suite calls Kafka's tools. */
  readonly kafkaLibs: string | undefined
  /** Selects tests, in the syntax of the suite's own runner. */
  readonly filter: string | undefined
}

export interface SuiteCommand {
  readonly command: string
  readonly commandArguments: readonly string[]
  readonly cwd: string
  readonly environment: Readonly<Record<string, string>>
  /** The report file. If it is absent, the command's output is the report. */
  readonly reportFile?: string
  /** Stops any helper services that the command needed. */
  close?(): Promise<void>
}

export interface TestOutcome {
  readonly name: string
  readonly state: 'passed' | 'failed' | 'skipped'
  /** The first lines of a failed test's output. */
  readonly message: string
}

/** An exclusion rule, for a feature or a test environment that this run does not cover. */
export interface ExclusionRule {
  readonly reason: string
  /** Matched against the test's name and its message, joined by a newline. */
  readonly match: RegExp
}

export interface Suite {
  readonly name: string
  /** Fixed ports, where the suite has them in its sources. */
  readonly ports?: readonly number[]
  /** The proxy ports that the nodes advertise instead of their own. */
  readonly advertisedPorts?: readonly number[]
  /** The port of an additional standalone node. */
  readonly singlePort?: number
  readonly firstNodeId?: number
  /** Node settings in addition to those of the interop suite. */
  readonly properties: Readonly<Record<string, string>>
  /** Returns the settings that are specific to the node at this index. */
  propertiesOf?(at: number): Readonly<Record<string, string>>
  readonly needsKafkaLibs?: boolean
  readonly limitMs: number
  readonly exclusions: readonly ExclusionRule[]
  command(settings: SuiteSettings): Promise<SuiteCommand> | SuiteCommand
  read(report: string): TestOutcome[]
}

const MESSAGE_LENGTH_MAX = 600

/** Removes terminal colours and joins the text into one line. */
export function plain(text: string): string {
  const escapeCharacter = String.fromCharCode(27)
  return text
    .replaceAll(new RegExp(`${escapeCharacter}\\[[0-9;]*m`, 'g'), '')
    .replaceAll(/\s+/g, ' ')
    .trim()
    .slice(0, MESSAGE_LENGTH_MAX)
}

/** Parses a JUnit XML report, as written by pytest and Node's test runner. */
export function readJunit(report: string): TestOutcome[] {
  const cases = report.matchAll(/<testcase\b([^>]*?)(?:\/>|>([\s\S]*?)<\/testcase>)/g)
  return [...cases].map(([, attributes, body]) => {
    const attribute = (name: string) =>
      unescapeXml(new RegExp(`\\b${name}="([^"]*)"`).exec(attributes ?? '')?.[1] ?? '')
    const name = [attribute('classname'), attribute('name')].filter((part) => part !== '')
    const failed = /<(?:failure|error)\b[\s\S]*/.exec(body ?? '')?.[0]
    const state =
      failed !== undefined ? 'failed' : /<skipped\b/.test(body ?? '') ? 'skipped' : 'passed'
    const message = plain(unescapeXml((failed ?? '').replaceAll(/<[^>]*?message="/g, '')))
    return { name: name.join(' > '), state, message }
  })
}

function unescapeXml(text: string): string {
  return text
    .replaceAll('&quot;', '"')
    .replaceAll('&apos;', "'")
    .replaceAll('&lt;', '<')
    .replaceAll('&gt;', '>')
    .replaceAll(/&#(?:10|xA);/g, '\n')
    .replaceAll('&amp;', '&')
}
