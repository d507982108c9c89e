import assert from 'node:assert/strict'
import { mkdtempDisposableSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import type { Rpc, RpcError, RpcStream, RpcStreamHandler } from '../rpc.ts'
import { until } from '../testing/until.ts'
import { CutList, CutRpc } from './cut-rpc.ts'

/** Echoes every message. */
class Echo implements Rpc {
  readonly reached: string[] = []

  serve(): Promise<never> {
    throw new Error('not asked for')
  }

  peer({ port }: { readonly host: string; readonly port: number }) {
    return {
      stream: (_: string, handler: RpcStreamHandler): RpcStream => ({
        remote: `echo:${port}`,
        send: (message) => {
          this.reached.push(String(message))
          handler.onMessage(Buffer.from(message))
          return true
        },
        end: () => handler.onClose(undefined),
        cancel: () => handler.onClose({ code: 'cancelled' } as RpcError),
      }),
      call: async (_: string, request: Uint8Array) => Buffer.from(request),
      close: () => undefined,
    }
  }
}

class Heard implements RpcStreamHandler {
  readonly messages: string[] = []
  readonly ends: (string | undefined)[] = []
  onMessage(message: Buffer): void {
    this.messages.push(String(message))
  }
  onDrain(): void {}
  onClose(error: RpcError | undefined): void {
    this.ends.push(error?.code)
  }
}

const text = (words: string) => Buffer.from(words)

describe('base/real/cut-rpc', () => {
  let cut: Set<string>
  let echo: Echo
  let rpc: CutRpc
  const peer = () => rpc.peer({ host: 'node', port: 2 })

  beforeEach(() => {
    cut = new Set()
    echo = new Echo()
    rpc = new CutRpc(echo, (address) => cut.has(address))
  })

  it('drops messages during a partition, and breaks the stream on healing', () => {
    const heard = new Heard()
    const stream = peer().stream('m', heard)
    stream.send(text('a'))
    cut.add('node:2')
    assert.equal(stream.send(text('b')), true)
    assert.deepEqual([echo.reached, heard.messages, heard.ends], [['a'], ['a'], []])
    cut.clear()
    stream.send(text('c'))
    assert.deepEqual([echo.reached, heard.messages], [['a'], ['a']])
    assert.deepEqual(heard.ends, ['unavailable'])
  })

  it('breaks an idle stream during a long partition, as a keepalive would', async () => {
    const [heard, other] = [new Heard(), new Heard()]
    const peers = [peer(), rpc.peer({ host: 'node', port: 3 })]
    peers[0]!.stream('m', heard)
    peers[1]!.stream('m', other)
    cut.add('node:2')
    await until('the stream breaks', () => heard.ends.length > 0, { timeoutMs: 10_000 })
    assert.deepEqual([heard.ends, other.ends], [['unavailable'], []])
    for (const one of peers) one.close()
  })

  it('breaks the streams that wait for a response after a short partition', async () => {
    const [opened, unopened] = [new Heard(), new Heard()]
    const one = peer()
    const stream = one.stream('m', opened)
    cut.add('node:2')
    stream.send(text('a'))
    one.stream('m', unopened)
    cut.clear()
    const ends = () => [...opened.ends, ...unopened.ends]
    await until('both streams break', () => ends().length === 2, { timeoutMs: 10_000 })
    assert.deepEqual(ends(), ['unavailable', 'unavailable'])
  })

  it('leaves other links alone', () => {
    const heard = new Heard()
    cut.add('node:3')
    const stream = peer().stream('m', heard)
    stream.send(text('a'))
    stream.end()
    assert.deepEqual([heard.messages, heard.ends], [['a'], [undefined]])
  })

  it('opens no stream during a partition, and reports that on healing', async () => {
    const heard = new Heard()
    cut.add('node:2')
    const stream = peer().stream('m', heard)
    stream.send(text('a'))
    assert.deepEqual([echo.reached, heard.ends], [[], []])
    cut.clear()
    stream.send(text('b'))
    stream.cancel()
    await Promise.resolve()
    assert.deepEqual([echo.reached, heard.ends], [[], ['unavailable']])
  })

  it('closes streams that never connected when their peer is closed', async () => {
    const heard = new Heard()
    cut.add('node:2')
    const one = peer()
    one.stream('m', heard)
    one.close()
    await Promise.resolve()
    assert.deepEqual(heard.ends, ['unavailable'])
  })

  it('times out calls during a partition', async () => {
    assert.equal(String(await peer().call('m', text('a'), 1)), 'a')
    cut.add('node:2')
    await assert.rejects(peer().call('m', text('a'), 1), { code: 'timeout' })
  })

  it('reads the blocked addresses from a file', () => {
    using scratch = mkdtempDisposableSync(join(tmpdir(), 'odradek-'))
    const folder = scratch.path
    const file = join(folder, 'cuts')
    assert.equal(new CutList(file).has('node:2'), false)
    writeFileSync(file, 'node:1\nnode:2\n')
    assert.equal(new CutList(file).has('node:2'), true)
    assert.equal(new CutList(file).has('node:3'), false)
  })
})
