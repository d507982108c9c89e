/**
 * The protocol of the year's drivers, which the other languages mirror. A driver is one producer or
 * one consumer, and sets nothing but what the client needs to run.
 *
 * `produce BROKERS NAME [idempotent]` treats each line of its input as one call, with records of
 * the form `TOPIC:KEY:VALUE`. It does not wait for a call before it starts the next. For each
 * record it prints `acked VALUE` or `failed VALUE REASON`.
 *
 * `consume BROKERS NAME TOPIC...` joins the group NAME, and prints `read TOPIC PARTITION OFFSET`
 * for each record. It exits if the client gives up.
 *
 * NAME is also the client ID. Both close their client and exit at the end of their input.
 */
import { once } from 'node:events'
import { createInterface } from 'node:readline'

export interface Message {
  readonly topic: string
  readonly key: string
  readonly value: string
}

const [role, brokers = '', name = '', ...rest] = process.argv.slice(2)

export const task = {
  isProducer: role === 'produce',
  brokers: brokers.split(','),
  name,
  isIdempotent: rest.includes('idempotent'),
  topics: rest,
}

const print = (line: string) => process.stdout.write(`${line.replaceAll('\n', ' ')}\n`)

/** Passes each call to `send`, until the input ends. */
export async function serveCalls(send: (messages: Message[]) => Promise<unknown>): Promise<void> {
  for await (const line of createInterface({ input: process.stdin })) {
    const messages = line.split(' ').map((word) => {
      const [topic = '', key = '', value = ''] = word.split(':')
      return { topic, key, value }
    })
    send(messages).then(
      () => messages.map(({ value }) => print(`acked ${value}`)),
      (error) => messages.map(({ value }) => print(`failed ${value} ${error}`)),
    )
  }
}

export function printRead(topic: string, partition: number, offset: number | string): void {
  print(`read ${topic} ${partition} ${offset}`)
}

export async function endOfInput(): Promise<void> {
  await once(process.stdin.resume(), 'end')
}
