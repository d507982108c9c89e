/**
 * Runs the connection snippets from `odradek dev --secure` unchanged,
 * each with its client. Every snippet must fail with a wrong password or an unknown user.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { run } from '../rig/toolchains.ts'
import { kafkaPython, kafkaTool, PASTED, type Runner, TOPIC } from './pasted.ts'
import type { Report } from './report.ts'

const READY_MS = 60_000
const PORT = 18_000 + (process.pid % 90) * 5
const CLIENT_FILE = 'client.properties'
/** Not every client reports the broker's error message. */
const NO_LOGIN = /invalid credentials|SASL authentication failed/i
const NO_RIGHT = /AuthorizationFailed/

/** `clients` selects the clients to test, by the names that `--only` uses. */
export async function runSecured(
  report: Report,
  logDirectory: string,
  clients: ReadonlySet<string>,
): Promise<void> {
  // The apostrophe and the space test that each snippet quotes paths correctly.
  const root = join(logDirectory, "alice's cluster")
  const args = [PROGRAM, 'dev', '--secure', '--data', root, '--port', String(PORT)]
  const dev = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'ignore'] })
  const ended = once(dev, 'exit')
  try {
    const printed = linesByHeading(await outputWhenReady(dev.stdout))
    assert.deepEqual([...printed.keys()], ['odradek', ...Object.keys(PASTED)])
    const cluster = new DevCluster(root)
    await cluster.makeTopic()
    for (const [heading, [client, runner]] of Object.entries(PASTED)) {
      if (!clients.has(client)) continue
      await report.check(client, `the snippet for ${heading}`, async () => {
        const lines = printed.get(heading)!
        await cluster.accepts(runner, lines)
        await cluster.refuses(runner, cluster.withLogin(lines, { password: 'wrong' }), NO_LOGIN)
        await cluster.refuses(runner, cluster.withLogin(lines, { user: 'nobody' }), NO_LOGIN)
      })
    }
    if (clients.has('java')) await checkTools(report, cluster, printed.get('kafka-python')!)
  } catch (error) {
    report.fail('secured', 'odradek dev --secure', String(error))
  } finally {
    dev.kill('SIGTERM')
    await ended
  }
}

const LOGIN = `--bootstrap-server HOST:9092 --command-config ${CLIENT_FILE}`
const TOOL_LINES = [
  `kafka-configs.sh ${LOGIN} --alter --entity-type users --entity-name alice ` +
    "--add-config 'SCRAM-SHA-512=[password=SECRET]'",
  `kafka-configs.sh ${LOGIN} --describe --entity-type users`,
  `kafka-acls.sh ${LOGIN} --add --allow-principal User:alice --operation Write --topic orders`,
]

/** Kafka's tools create the user alice, who needs an ACL to write to a topic. */
async function checkTools(report: Report, cluster: DevCluster, producer: string): Promise<void> {
  const type = (shown: string) => {
    const line = shown.replace('HOST:9092', `127.0.0.1:${PORT}`)
    return cluster.accepts(kafkaTool, line.replace(CLIENT_FILE, `"${cluster.clientFile}"`))
  }
  for (const shown of TOOL_LINES) {
    await report.check('java', shown.replace(/ .*client.properties/, ''), () => type(shown))
  }
  await report.check('java', 'AclCommand grants and revokes access for kafka-python', async () => {
    const alices = cluster.withLogin(producer, { user: 'alice', password: 'SECRET' })
    const acl =
      `kafka-acls.sh --bootstrap-server HOST:9092 --command-config ${CLIENT_FILE} ` +
      `--allow-principal User:alice --producer --topic ${TOPIC}`
    await cluster.refuses(kafkaPython, alices, NO_RIGHT)
    await type(`${acl} --add`)
    await cluster.accepts(kafkaPython, alices)
    await type(`${acl} --remove --force`)
    await cluster.refuses(kafkaPython, alices, NO_RIGHT)
  })
}

class DevCluster {
  readonly clientFile: string
  readonly #root: string

  constructor(root: string) {
    this.#root = root
    this.clientFile = join(root, 'security', CLIENT_FILE)
  }

  /** Creates the topic, because some clients do not request auto-creation. */
  async makeTopic(): Promise<void> {
    const access = ['-b', `127.0.0.1:${PORT}`, '--command-config', this.clientFile]
    const made = await run(process.execPath, [PROGRAM, 'topic', 'create', TOPIC, ...access])
    assert.equal(made.code, 0, made.stderr)
  }

  async accepts(runner: Runner, lines: string): Promise<void> {
    const { code, stdout, stderr } = await runner(lines, this.#root)
    assert.ok(code === 0, `${lines}\n${code}: ${stdout}${stderr}`)
  }

  async refuses(runner: Runner, lines: string, reason: RegExp): Promise<void> {
    const { code, stdout, stderr } = await runner(lines, this.#root)
    const said = stdout + stderr
    assert.ok(code !== 0 && reason.test(said), `expected ${reason} of ${lines}\n${code}: ${said}`)
  }

  /** Replaces the credentials in a snippet, or in the file that it refers to. */
  withLogin(lines: string, login: { user?: string; password?: string }): string {
    const settings = readFileSync(this.clientFile, 'utf8')
    const [, user = '', password = ''] = /username="(.+)" password="(.+)"/.exec(settings) ?? []
    const change = (text: string) =>
      text
        .replace(password, login.password ?? password)
        .replace(new RegExp(`(?<=['"=])${user}\\b`), login.user ?? user)
    const other = 'other.properties'
    writeFileSync(join(this.#root, 'security', other), change(settings))
    return change(lines).replace(CLIENT_FILE, other)
  }
}

function outputWhenReady(output: NodeJS.ReadableStream): Promise<string> {
  let said = ''
  return new Promise((resolve, reject) => {
    const timer = setTimeout(() => reject(new Error(`not ready: ${said}`)), READY_MS)
    output.on('data', (chunk: Buffer) => {
      said += chunk
      if (!/new Kafka\(.*\n/.test(said)) return
      clearTimeout(timer)
      resolve(said)
    })
  })
}

function linesByHeading(said: string): Map<string, string> {
  const blocks = [...said.matchAll(/^ {2}(\S.*):\n((?: {4}.*\n)+)/gm)]
  return new Map(blocks.map(([, heading, lines]) => [heading!, lines!.trim()]))
}
