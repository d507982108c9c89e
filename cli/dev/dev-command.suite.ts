/** `odradek dev` around a command, as CI runs it. The suite reads /proc, so it needs Linux. */
import assert from 'node:assert/strict'
import { spawn, spawnSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { systemText } from '../../base/real/system-text.ts'
import { PROGRAM } from '../../base/testing/program.ts'
import { skip } from '../../base/testing/skip.ts'
import { until } from '../../base/testing/until.ts'
import { freeDevPort } from './testing/free-port.ts'

const ODRADEK = [process.execPath, PROGRAM]
const ROUND_TRIP = '$RUN produce t hello && $RUN consume t --from-beginning --exit'
/** Runs a command in a new network namespace, which a link connects to the namespace `guest`. */
const WITH_GUEST = [
  ...'unshare --map-root-user --net --mount sh -ec'.split(' '),
  `mount -t tmpfs none /run; ip netns add guest; ip link set lo up
  ip link add host type veth peer name eth0 netns guest
  ip addr add 192.0.2.1/24 dev host; ip link set host up
  ip -n guest addr add 192.0.2.2/24 dev eth0; ip -n guest link set eth0 up
  echo 192.0.2.1 gateway.test > /run/hosts; mount --bind /run/hosts /etc/hosts
  exec "$@"`,
  'sh',
]

describe('cli/dev/dev-command', function () {
  this.timeout(180_000)
  let temporary: string
  let port: number

  const processes = () =>
    readdirSync('/proc').filter(
      (pid) => /^\d+$/.test(pid) && systemText(`/proc/${pid}/environ`)?.includes(temporary),
    )

  function dev(words: readonly string[], wrapper: readonly string[] = [], nodes = 2) {
    const own = `dev --ephemeral --nodes ${nodes} --port ${port}`.split(' ')
    const [program, ...args] = [...wrapper, ...ODRADEK, ...own, ...words]
    const variables = { TMPDIR: temporary, RUN: ODRADEK.join(' '), KAFKA_COMPRESSION_TYPE: 'none' }
    const child = spawn(program!, args, { env: { ...process.env, ...variables } })
    const output = { out: '', err: '' }
    child.stdout.on('data', (text) => (output.out += text))
    child.stderr.on('data', (text) => (output.err += text))
    const closed = once(child, 'close')
    const endsWith = async (code: number) => {
      assert.deepEqual(await closed, [code, null], output.err)
      assert.deepEqual([processes(), readdirSync(temporary)], [[], []])
      return output.out
    }
    return {
      child,
      endsWith,
      prints: (text: string) => until(text, () => output.out.includes(text)),
    }
  }

  beforeEach(async function () {
    if (process.platform !== 'linux') skip(this, 'the system has no /proc')
    temporary = mkdtempSync(join(tmpdir(), 'odradek-command-'))
    port = await freeDevPort(2)
  })
  afterEach(() => {
    if (temporary === undefined) return
    for (const pid of processes()) process.kill(Number(pid), 'SIGKILL')
    rmSync(temporary, { recursive: true })
  })

  it("passes on the command's output and code, and ends what it has left running", async () => {
    const create = '$RUN topic create t --if-not-exists 2>&1'
    const script = `sleep 999 & echo $KAFKA_BROKERS; ${create} && ${create} && exit 7`
    assert.equal(
      await dev(['--set', 'num.partitions=2', '--', 'sh', '-c', script]).endsWith(7),
      `127.0.0.1:${port},127.0.0.1:${port + 100}\ncreated topic t\nkept existing topic t\n`,
    )
  })

  it('reports a missing command, and runs none that does not follow --', async () => {
    await dev(['--', 'no-such-command']).endsWith(127)
    await dev(['true']).endsWith(2)
  })

  it('does not run the command after a failed start', async () => {
    await using other = createServer((socket) => socket.destroy()).listen(port + 100, '127.0.0.1')
    await once(other, 'listening')
    assert.equal(await dev(['--', 'echo', 'ran']).endsWith(1), '')
  })

  it('does not run the command after Ctrl-C during the start', async () => {
    const { child, endsWith } = dev(['--', 'echo', 'ran'])
    await until('the directory exists', () => readdirSync(temporary).length > 0)
    child.kill('SIGINT')
    assert.equal(await endsWith(130), '')
  })

  it('keeps the nodes running while an interrupted command cleans up', async () => {
    const script = `trap '${ROUND_TRIP}; exit 9' INT; (echo running; exec sleep 999)`
    const { child, prints, endsWith } = dev(['--', 'sh', '-c', script])
    await prints('running')
    child.kill('SIGINT')
    assert.equal(await endsWith(9), 'running\nhello\n')
  })

  it('kills a command that ignores the first signal', async () => {
    const { child, prints, endsWith } = dev(['--', 'sh', '-c', 'trap "" TERM; echo on; sleep 999'])
    await prints('on')
    child.kill('SIGTERM')
    setTimeout(() => child.kill('SIGTERM'), 2000)
    await endsWith(137)
  })

  it('survives SIGHUP under nohup, and so do its nodes', async () => {
    const script = `exec >&2; trap "" HUP; echo running; read line; ${ROUND_TRIP}`
    const nohup = ['sh', '-c', 'exec nohup "$@" 2>&1 >/dev/null', 'sh']
    const { child, prints, endsWith } = dev(['--', 'sh', '-c', script], nohup)
    await prints('running')
    for (const pid of processes()) process.kill(Number(pid), 'SIGHUP')
    child.stdin.end('\n')
    assert.match(await endsWith(0), /^hello$/m)
  })

  it('stops on SIGHUP if another program reads its output', async () => {
    const { child, prints, endsWith } = dev(['--', 'sh', '-c', 'echo on; exec sleep 10'])
    await prints('on')
    child.kill('SIGHUP')
    await endsWith(129)
  })

  it("keeps its addresses and files despite the command's variables", async () => {
    const variables = [
      `KAFKA_LISTENERS=SASL_SSL://127.0.0.1:${port + 100},CONTROLLER://127.0.0.1:${port + 1}`,
      `KAFKA_LOG_DIRS=${temporary}/logs`,
      `KAFKA_METADATA_LOG_DIR=${temporary}/metadata`,
      'KAFKA_SSL_TRUSTSTORE_LOCATION=application.jks',
      'KAFKA_SSL_KEY_PASSWORD=secret',
    ]
    const words = ['--secure', '--', 'sh', '-c', ROUND_TRIP]
    assert.equal(await dev(words, ['env', ...variables], 1).endsWith(0), 'hello\n')
  })

  it('does not pass on the URL of another registry if its own port is in use', async () => {
    await using other = createServer((socket) => socket.destroy()).listen(port + 2, '127.0.0.1')
    await once(other, 'listening')
    const words = ['--', 'sh', '-c', 'echo "[$SCHEMA_REGISTRY_URL]"']
    assert.equal(await dev(words, ['env', 'SCHEMA_REGISTRY_URL=other'], 1).endsWith(0), '[]\n')
  })

  for (const flags of ['gateway.test --insecure', '192.0.2.1 --secure']) {
    it(`opens only Kafka to a container with --advertised-host ${flags}`, async function () {
      if (spawnSync(WITH_GUEST[0]!, [...WITH_GUEST.slice(1), 'true']).status !== 0) {
        skip(this, 'unshare and ip cannot create network namespaces')
      }
      const script = `ODRADEK_BOOTSTRAP=$KAFKA_EXTERNAL_BROKERS ip netns exec guest sh -c "$0"
        ss -Hltn | awk '$4 !~ /127.0.0.1/ { print $4 }' | sort`
      const words = ['--advertised-host', ...flags.split(' '), '--', 'sh', '-c', script, ROUND_TRIP]
      const bound = flags.startsWith('gateway.test') ? '*' : '192.0.2.1'
      const output = await dev(words, WITH_GUEST).endsWith(0)
      assert.equal(
        output.replaceAll('0.0.0.0', '*'),
        `hello\n${bound}:${port + 3}\n${bound}:${port + 103}\n`,
      )
    })
  }
})
