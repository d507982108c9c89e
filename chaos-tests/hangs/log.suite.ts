/** The reader of a node's log stops reading. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { prepareServer, type ServerProcess } from '../../tools/rig/processes.ts'
import { configure, connectionTo, expectService } from './stage.ts'

const GROUP = 32
/** Runs the node twice on the same output, and stores its process ID and its exit codes. */
const RUNS =
  'for run in 1 2; do "$NODE" "$PROGRAM" start server.properties 2>&1 & ' +
  'echo $! >pid; wait $!; echo $? >>codes; done'
/** Node gives a child a socket, as journald does. */
const OUTPUTS = {
  socket: RUNS,
  pipe: `${RUNS} | cat`,
  terminal: `script -qc '${RUNS}' /dev/null`,
}

/** Makes the node log about this many megabytes of audit lines. */
async function flood(node: ServerProcess, megabytes: number): Promise<void> {
  const connection = await connectionTo(node)
  const names = Array.from({ length: 500 }, (_, at) => `${at}`.padEnd(200, 'g'))
  try {
    for (let at = 0; at < 10 * megabytes; at++) {
      await configure(connection, GROUP, names, { name: 'share.paused', value: `${at % 2 === 0}` })
    }
  } finally {
    connection.close()
  }
}

describe('chaos-tests/hangs: the reader of the log', function () {
  this.timeout('5m')

  for (const [kind, command] of Object.entries(OUTPUTS)) {
    it(`serves, restarts and drops lines while a ${kind} is not read`, async function () {
      if (spawnSync('script', ['--version']).status !== 0) skip(this, 'this needs util-linux')
      const authorizer = 'org.apache.kafka.metadata.authorizer.StandardAuthorizer'
      const properties = { 'authorizer.class.name': authorizer, 'super.users': 'User:ANONYMOUS' }
      const node = await prepareServer({ peer: 'odradek', properties })
      await node.format()
      const env = { ...process.env, NODE: process.execPath, PROGRAM, SHELL: '/bin/sh' }
      const shell = spawn('sh', ['-c', command], { cwd: node.directory, env, detached: true })
      const read = (name: string) => `${readFileSync(join(node.directory, name), { flag: 'a+' })}`
      const isReady = () =>
        fetch(`http://127.0.0.1:${node.ports.http}/readyz`, { signal: AbortSignal.timeout(5000) })
          .then(({ ok }) => ok)
          .catch(() => false)
      try {
        await until('the node is ready', isReady)
        await flood(node, 1)
        await expectService(node)
        process.kill(Number(read('pid')), 'SIGTERM')
        await until('the node exits', () => read('codes') !== '', { timeoutMs: 15_000 })
        assert.equal(read('codes'), '0\n')

        await until('the node is ready again', isReady)
        await flood(node, 12)
        await expectService(node)
        let text = ''
        shell.stdout.on('data', (chunk) => (text += chunk))
        await until('the loss is reported', () => text.includes('log.lines_dropped'))
        assert.ok(text.length < 10_000_000, `The node kept ${text.length} bytes`)
      } finally {
        // In a terminal, the node has its own process group, which ends with SIGHUP.
        process.kill(-shell.pid!, 'SIGKILL')
        shell.stdout.destroy()
        await until('the node is gone', async () => !(await isReady()))
        await node.remove()
      }
    })
  }
})
