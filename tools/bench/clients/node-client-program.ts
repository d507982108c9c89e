/**
 * Measures one Node client, and prints its rates as JSON. It sends keyed records with acks=all to
 * six partitions, and consumes a whole topic in a group. A first, shorter pass warms up the JIT.
 */
import { CONTENDERS, type Contender, type Directories } from './node-contenders.ts'

export interface ClientJob {
  readonly client: keyof typeof CONTENDERS
  readonly valueBytes: number
  readonly brokers: string
  readonly directories: Directories
}

const CONCURRENT_SENDS = 500
const BATCH_RECORDS = 600
const WARM_UP = { singles: 5000, batches: 50 }
/** A client that needs a request for each call would take minutes for all of them. */
const SINGLES_CPU_MS_MAX = 2000
const MEASURED = { singles: 120_000, batches: 400 }

const cpuMs = (): number => {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000
}

/** `work` returns its number of records. */
async function rateOf(work: () => Promise<number>): Promise<number> {
  const startMs = cpuMs()
  return (await work()) / (cpuMs() - startMs)
}

async function pass(contender: Contender, name: string, valueBytes: number, size: typeof WARM_UP) {
  const value = Buffer.alloc(valueBytes, 'x')
  const keys = Array.from({ length: BATCH_RECORDS }, (_, at) => Buffer.from(`key-${at}`))
  const records = keys.map((key) => ({ key, value }))
  const [singles, batches] = [contender.sender(`${name}-singles`), contender.sender(name)]
  await Promise.all([singles.send(records.slice(0, 1)), batches.send(records.slice(0, 1))])
  const sendSingly = async () => {
    const untilMs = cpuMs() + SINGLES_CPU_MS_MAX
    let [sent, limit] = [0, size.singles]
    const lane = async () => {
      while (sent < limit) {
        if (sent % 1000 === 0 && cpuMs() > untilMs) limit = sent
        await singles.send([records[sent++ % BATCH_RECORDS]!])
      }
    }
    await Promise.all(Array.from({ length: CONCURRENT_SENDS }, lane))
    return sent
  }
  const sendBatches = async () => {
    for (let count = 0; count < size.batches; count++) await batches.send(records)
    return size.batches * BATCH_RECORDS
  }
  const total = 1 + size.batches * BATCH_RECORDS
  let stop: Promise<() => Promise<unknown>> | undefined
  const consumeAll = () =>
    new Promise<number>((resolve, reject) => {
      let handled = 0
      stop = contender.consume(name, async (record) => {
        if (record.value?.length !== valueBytes) reject(new Error('a record has the wrong size'))
        if (++handled === total) resolve(total)
      })
      stop.catch(reject)
    })
  const rates = {
    'single sends': await rateOf(sendSingly),
    'batched sends': await rateOf(sendBatches),
    'handler per record': await rateOf(consumeAll),
  }
  await (await stop!)()
  return rates
}

const { client, valueBytes, brokers, directories } = JSON.parse(process.argv[2]!) as ClientJob
const contender = await CONTENDERS[client](brokers, directories)
const name = `${client}-${valueBytes}-${process.pid}`
await pass(contender, `${name}-warm`, valueBytes, WARM_UP)
const rates = await pass(contender, name, valueBytes, MEASURED)
await contender.close()
process.stdout.write(`${JSON.stringify(rates)}\n`)
