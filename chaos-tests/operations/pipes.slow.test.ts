/** Tests the CLI in pipes: `odradek produce` sends each line without waiting for more input. */
import assert from 'node:assert/strict'
import { type ChildProcess, spawn, spawnSync } from 'node:child_process'
import { closedAddress } from '../../base/testing/closed-address.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { until } from '../../base/testing/until.ts'
import { metric } from '../../tools/rig/nodes.ts'
import { type ServerProcess, startServer } from '../../tools/rig/processes.ts'
import { makeTopic } from '../../tools/rig/wire.ts'

const TOPIC = 'pipes'

describe('operations/pipes', () => {
  let server: ServerProcess
  let child: ChildProcess | undefined

  before(async () => {
    server = await startServer({ peer: 'odradek' })
    await makeTopic(server.ports.kafka, { name: TOPIC, partitions: 1 })
  })
  after(async () => {
    child?.kill('SIGKILL')
    await server.remove()
  })

  function produceFromPipe(port: number): { child: ChildProcess; ended: Promise<string> } {
    const started = spawn(process.execPath, [PROGRAM, 'produce', TOPIC, '-b', `127.0.0.1:${port}`])
    child = started
    let output = ''
    for (const stream of [started.stdout, started.stderr]) {
      stream.on('data', (chunk: Buffer) => {
        output += chunk.toString()
      })
    }
    return {
      child: started,
      ended: new Promise((resolve) =>
        started.once('close', (code) => resolve(`${code}: ${output}`)),
      ),
    }
  }

  const written = (): Promise<number> =>
    metric(server.ports.http, 'odradek_partition_log_end_offset', `topic="${TOPIC}"`)

  it('a line is sent although the pipe stays open, and the rest when it ends', async () => {
    const before = await written()
    const { child: producer, ended } = produceFromPipe(server.ports.kafka)
    producer.stdin!.write('first\n')
    await until('the first line is in the log', async () => (await written()) === before + 1)
    const more = Array.from({ length: 3000 }, (_, i) => `line ${i}\n`).join('')
    producer.stdin!.end(`${more}without an end of line`)
    assert.match(await ended, /^0: (.* so far\n)*sent 3002 records to pipes\n$/)
    assert.equal(await written(), before + 3002)
  })

  it('a failed send ends the command, although the pipe stays open', async () => {
    const { child: producer, ended } = produceFromPipe(server.ports.kafka)
    producer.stdin!.write(`${'x'.repeat(2_000_000)}\n`)
    assert.match(await ended, /^1: odradek: MESSAGE_TOO_LARGE: /)
  })

  it('`odradek top` prints the rates to stdout and the total to stderr', async () => {
    const { child: producer, ended } = produceFromPipe(server.ports.kafka)
    producer.stdin!.end('one of many\n'.repeat(1000))
    assert.match(await ended, /^0: /)
    const top = (...args: string[]) =>
      spawnSync(process.execPath, [PROGRAM, 'top', ...args], { encoding: 'utf8' })
    const http = `127.0.0.1:${server.ports.http}`
    await until('the records show in the rates', () => {
      const { status, stdout, stderr } = top('--http', http, '-o', 'json')
      assert.equal(status, 0, stderr)
      const [busiest] = JSON.parse(stdout) as { topic: string; recordsPerSecond: number }[]
      if (busiest === undefined) return false
      assert.equal(busiest.topic, TOPIC)
      assert.match(stderr, new RegExp(`^all partitions: ${Math.round(busiest.recordsPerSecond)} `))
      return true
    })
    const nobody = top('--http', await closedAddress())
    assert.equal(nobody.status, 3)
    assert.match(nobody.stderr, /^odradek: cannot reach a node at [^\n]+--http\n$/)
  })
})
