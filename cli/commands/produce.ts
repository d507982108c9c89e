/** odradek produce TOPIC: produces each line of standard input as a record. */
import { createInterface } from 'node:readline'
import type { Command } from 'commander'
import { UserError } from '../../base/errors.ts'
import { Producer, type ProducerRecord } from '../../kafka/client/producer.ts'
import {
  EXIT,
  type SharedOptions,
  wholeNumber,
  withCluster,
  withSharedOptions,
} from '../client/session.ts'
import { printStatus } from '../output.ts'

interface ProduceOptions extends SharedOptions {
  readonly key?: string
  readonly keySeparator?: string
  readonly partition?: string
  readonly header?: string[]
  readonly compression: string
}

/** Backpressure: input is paused when this many lines are queued behind a request in flight. */
const WAITING_RECORDS_MAX = 500
/** How long to wait for an acknowledgement before printing a notice. */
const SILENCE_MS = 3000
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd'] as const

export function addProduceCommand(program: Command): void {
  withSharedOptions(
    program
      .command('produce <topic> [value]')
      .description('Produce one record, or one record for each line of standard input'),
  )
    .option('-k, --key <key>', 'Key for every record')
    .option(
      '-K, --key-separator <text>',
      'Split each line into key and value at the first occurrence of this text',
    )
    .option('-p, --partition <n>', 'Produce to this partition')
    .option('-H, --header <name=value...>', 'Headers to add to every record')
    .option('-z, --compression <codec>', `Compression codec: ${CODECS.join(', ')}`, 'none')
    .action((topic: string, value: string | undefined, options: ProduceOptions) =>
      withCluster(options, async (cluster) => {
        const compression = CODECS.find((codec) => codec === options.compression)
        if (compression === undefined) {
          throw new UserError(`--compression must be one of ${CODECS.join(', ')}`, EXIT.usage)
        }
        const deliveryTimeoutMs = wholeNumber(options.timeout, '--timeout')
        const producer = new Producer(cluster, { compression, deliveryTimeoutMs })
        const send = (records: readonly ProducerRecord[]) => delivered(producer, topic, records)
        const sent =
          value === undefined
            ? await sendLines(send, options)
            : await send([recordOf(value, options)])
        printStatus(`sent ${sent} ${sent === 1 ? 'record' : 'records'} to ${topic}`)
      }),
    )
}

/** Sends records and returns the number acknowledged. Prints a notice if the wait is long. */
async function delivered(
  producer: Producer,
  topic: string,
  records: readonly ProducerRecord[],
): Promise<number> {
  const timer = setTimeout(() => {
    printStatus(
      `still waiting for ${topic} to accept records; \`odradek cluster health\` may show why`,
    )
  }, SILENCE_MS)
  try {
    return (await producer.send(topic, records)).length
  } finally {
    clearTimeout(timer)
  }
}

/**
 * Sends each line as soon as it is read, and batches the lines that arrive while a request is in
 * flight. A slow pipe therefore gets low latency, and a fast one gets large batches.
 */
async function sendLines(
  send: (records: readonly ProducerRecord[]) => Promise<number>,
  options: ProduceOptions,
): Promise<number> {
  let waiting: ProducerRecord[] = []
  let sending: Promise<void> | undefined
  let sent = 0
  const sendWaiting = async () => {
    while (waiting.length > 0) {
      const records = waiting
      waiting = []
      sent += await send(records)
    }
    sending = undefined
  }
  const lines = createInterface({ input: process.stdin })
  for await (const line of lines) {
    waiting.push(recordOf(line, options))
    if (sending === undefined) {
      sending = sendWaiting()
      // Stop reading input on failure. The error is thrown where `sending` is awaited.
      sending.catch(() => lines.close())
    }
    if (waiting.length >= WAITING_RECORDS_MAX) await sending
  }
  await sending
  return sent
}

function recordOf(line: string, options: ProduceOptions): ProducerRecord {
  const at = options.keySeparator === undefined ? -1 : line.indexOf(options.keySeparator)
  const key = at >= 0 ? line.slice(0, at) : options.key
  const value = at >= 0 ? line.slice(at + options.keySeparator!.length) : line
  return {
    key: key === undefined ? null : Buffer.from(key),
    value: Buffer.from(value),
    headers: (options.header ?? []).map(headerOf),
    ...(options.partition === undefined
      ? {}
      : { partition: wholeNumber(options.partition, '--partition') }),
  }
}

function headerOf(text: string): { key: string; value: Buffer } {
  const at = text.indexOf('=')
  if (at < 1) throw new UserError(`--header must be name=value, not '${text}'`, EXIT.usage)
  return { key: text.slice(0, at), value: Buffer.from(text.slice(at + 1)) }
}
