/**
 * Measures SCRAM authentications per second over TLS, each on a new connection, while the node
 * receives 50 MB/s on another listener. Also reports the effect on produce latency.
 */
import { fork } from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { freePorts } from '../../../base/testing/free-ports.ts'
import { prepareSecurity, secureSettings } from '../../../cli/dev/dev-security.ts'
import { recordBatch, sampleValues } from '../../rig/frames.ts'
import { prepareServer, sleep } from '../../rig/processes.ts'
import { makeTopic } from '../../rig/wire.ts'
import type { AuthenticationJob, AuthenticationResult } from '../clients/authentication-load.ts'
import { PacedSender, quantile } from '../clients/paced-sender.ts'
import type { BenchmarkContext, Results } from '../harness/benchmark.ts'
import { cpuSeconds } from '../harness/measure.ts'

const TOPIC = 'beside-logins'
const PARTITIONS = 6
/** One batch every 5 ms gives 50 MB/s. */
const BATCH_RECORDS = 250
const VALUE_BYTES = 1000
const CONCURRENCY = 16
const STOP_MS = 5000

export async function authenticationBenchmark(
  { target, seconds, warmSeconds }: BenchmarkContext,
  perSecond: number,
): Promise<Results> {
  const folder = mkdtempSync(join(tmpdir(), 'odradek-logins-'))
  const security = prepareSecurity(folder, [1])
  const [kafka, controller, http, secured] = await freePorts(4)
  const clients = `PLAINTEXT://127.0.0.1:${kafka},SASL_SSL://127.0.0.1:${secured}`
  const ports = { kafka: kafka!, controller: controller!, http: http! }
  const server = await prepareServer({
    ...target.options,
    ports,
    properties: {
      ...target.options.properties,
      ...secureSettings(folder, 1, security),
      'super.users': `User:${security.user};User:ANONYMOUS`,
      listeners: `${clients},CONTROLLER://127.0.0.1:${controller}`,
      'advertised.listeners': clients,
      'listener.security.protocol.map': 'PLAINTEXT:PLAINTEXT,SASL_SSL:SASL_SSL,CONTROLLER:SSL',
    },
  })
  try {
    await server.start()
    const configs = { 'segment.bytes': '268435456', 'retention.bytes': '536870912' }
    await makeTopic(kafka!, { name: TOPIC, partitions: PARTITIONS, configs })
    const targets = Array.from({ length: PARTITIONS }, (_, partition) => {
      return { port: kafka!, topic: TOPIC, partition }
    })
    const sender = new PacedSender(
      targets,
      recordBatch({ values: sampleValues(BATCH_RECORDS, VALUE_BYTES) }),
    )
    await sleep(warmSeconds * 2000)
    sender.take()
    const before = cpuSeconds(server.pid)
    await sleep(seconds * 1000)
    const alone = sender.take()
    const middle = cpuSeconds(server.pid)
    const result = await runAuthentications({
      port: secured!,
      mechanism: 'SCRAM-SHA-512',
      user: security.user,
      password: security.password,
      authorities: readFileSync(security.authority, 'utf8'),
      seconds,
      concurrency: CONCURRENCY,
      perSecond,
    })
    const beside = sender.take()
    const cpu = cpuSeconds(server.pid) - middle - ((middle - before) * result.seconds) / seconds
    await sender.stop(STOP_MS)
    if (sender.failed > 0) throw new Error(`${sender.failed} requests failed`)
    return {
      'logins/s': result.count / result.seconds,
      'CPU ms each': (cpu * 1000) / result.count,
      'p50 ms': quantile(result.tookMs, 0.5),
      'p99 ms': quantile(result.tookMs, 0.99),
      'produce p99 ms': quantile(alone, 0.99),
      'beside logins': quantile(beside, 0.99),
    }
  } finally {
    await server.remove()
    rmSync(folder, { recursive: true, force: true })
  }
}

function runAuthentications(job: AuthenticationJob): Promise<AuthenticationResult> {
  const child = fork(fileURLToPath(new URL('../clients/authentication-load.js', import.meta.url)))
  return new Promise((resolve, reject) => {
    child.once('message', (result) => resolve(result as AuthenticationResult))
    child.once('exit', (code) =>
      reject(new Error(`the authentication load exited with code ${code}`)),
    )
    child.send(job)
  })
}
