/** Builds history entries at given times. */
import type { Fault, Send } from '../history.ts'

export function sendAt(startMs: number, endMs: number | undefined, more: Partial<Send> = {}): Send {
  return {
    op: 'send',
    client: 'p',
    producer: 'p',
    topic: 't',
    partition: 0,
    acks: -1,
    isIdempotent: true,
    values: [`p:${startMs}`],
    startMs,
    ...(endMs === undefined ? { outcome: 'unknown' } : { outcome: 'ok', endMs }),
    ...more,
  }
}

export function faultAt(name: string, atMs: number, forMs = 0, target = 'n1'): Fault {
  return { op: 'fault', name, target, atMs, forMs }
}
