/**
 * The checks of `odradek doctor`. Each finding is one sentence, and a problem includes its remedy.
 * The checks have no side effects: a port that is tested is released immediately.
 */

import { accessSync, constants, existsSync, statfsSync } from 'node:fs'
import { dirname, resolve } from 'node:path'
import type { Address } from '../../../base/address.ts'
import { isLoopbackHost } from '../../../base/address.ts'
import { spaceOf } from '../../../base/real/disk-space.ts'
import { bindError, connectError } from '../../client/ports.ts'

export type Verdict = 'ok' | 'warn' | 'fail'

export interface Finding {
  readonly check: string
  readonly verdict: Verdict
  /** The message, as one sentence. */
  readonly says: string
}

const FILES_NEEDED = 10_000
const FILES_GOOD = 100_000
const FREE_FAIL = 0.05
const FREE_WARN = 0.15
const CLOCK_OFF_MS = 2000
const CERTIFICATE_GOOD_MS = 30 * 86_400_000
/** A time before this release was built means that the clock is not set. */
const EARLIEST_MS = 1_767_225_600_000 // 2026-01-01
const CONNECT_TIMEOUT_MS = 3000

export const finding = (check: string, verdict: Verdict, says: string): Finding => ({
  check,
  verdict,
  says,
})

/** Checks the open file limit. `limits` is the text of /proc/self/limits, if that exists. */
export function openFilesFinding(limits: string | undefined): Finding {
  const soft = /^Max open files\s+(\d+|unlimited)/m.exec(limits ?? '')?.[1]
  if (soft === undefined) {
    return finding('open files', 'ok', 'the limit is unknown; check it with `ulimit -n`')
  }
  const limit = soft === 'unlimited' ? Number.POSITIVE_INFINITY : Number(soft)
  if (limit >= FILES_GOOD) return finding('open files', 'ok', `the limit is ${soft}`)
  const remedy = `raise it with ulimit -n ${FILES_GOOD}, or LimitNOFILE in the systemd unit`
  const says = `the limit is ${soft}; ${remedy}`
  return finding('open files', limit < FILES_NEEDED ? 'fail' : 'warn', says)
}

/** Checks access and free space in `directory`, or in its nearest existing parent. */
export function diskFinding(directory: string): Finding {
  const check = 'disk'
  let place = resolve(directory)
  while (!existsSync(place) && place !== dirname(place)) place = dirname(place)
  try {
    accessSync(place, constants.W_OK)
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException
    const why = code === 'EROFS' ? 'is on a read-only file system' : `is not writable (${code})`
    return finding(check, 'fail', `${place} ${why}; make it writable, or change log.dirs`)
  }
  return spaceFinding(place, spaceOf(statfsSync(place)))
}

export function spaceFinding(
  place: string,
  { freeBytes, sizeBytes }: { freeBytes: number; sizeBytes: number },
): Finding {
  const share = sizeBytes === 0 ? 0 : freeBytes / sizeBytes
  const free = `${(freeBytes / 2 ** 30).toFixed(1)} GiB (${Math.floor(share * 100)} %) free`
  if (share >= FREE_WARN) return finding('disk', 'ok', `${place}: ${free}`)
  const says = `${place}: ${free}; free disk space, reduce retention, or change log.dirs`
  return finding('disk', share < FREE_FAIL ? 'fail' : 'warn', says)
}

/** Checks the clock. `nodeMs` is a node's time, to the second, if a node was queried. */
export function clockFinding(nowMs: number, nodeMs?: number): Finding {
  const shown = new Date(nowMs).toISOString()
  if (nowMs < EARLIEST_MS) {
    return finding(
      'clock',
      'fail',
      `the clock is not set (${shown}); enable chrony or systemd-timesyncd`,
    )
  }
  if (nodeMs === undefined) return finding('clock', 'ok', `${shown} (no node to compare with)`)
  // The node's time is truncated to whole seconds.
  const offMs = Math.abs(nowMs - nodeMs - 500)
  if (offMs <= CLOCK_OFF_MS) return finding('clock', 'ok', `${shown}, in sync with the node`)
  const seconds = Math.round(offMs / 1000)
  const says = `the clock differs from the node's by ${seconds} s; synchronize both with NTP`
  return finding('clock', 'fail', says)
}

/** Checks whether this node's certificate, valid until `endsMs`, expires soon. */
export function certificateFinding(endsMs: number, nowMs: number): Finding {
  const day = new Date(endsMs).toISOString().slice(0, 10)
  const says = `this node's certificate or one of its CAs expires on ${day}`
  if (endsMs - nowMs >= CERTIFICATE_GOOD_MS) return finding('certificate', 'ok', says)
  return finding('certificate', 'warn', `${says}; replace its file with a renewed one`)
}

/** Checks that a node can listen on an address. `isOurs` tells whether it already does. */
export async function portFinding(
  what: string,
  { host, port }: Address,
  isOurs: () => Promise<boolean>,
): Promise<Finding> {
  const check = 'port'
  const code = await bindError({ host: host === '' ? '::' : host, port })
  const name = `${what} ${host === '' ? '*' : host}:${port}`
  switch (code) {
    case undefined:
      return finding(check, 'ok', `${name} is free`)
    case 'EADDRINUSE':
      if (await isOurs()) return finding(check, 'ok', `${name} is in use by the running node`)
      return finding(check, 'fail', `${name} is in use; stop the other process, or change ${what}`)
    case 'EADDRNOTAVAIL':
      return finding(check, 'fail', `${name} is not an address of this machine; change ${what}`)
    case 'EACCES':
      return finding(check, 'fail', `${name} is a privileged port; choose one above 1023`)
    default:
      return finding(check, 'fail', `cannot listen on ${name} (${code}); change ${what}`)
  }
}

export interface Advertised extends Address {
  readonly nodeId: number
}

/** Checks for the most common problem: advertised addresses that clients cannot reach. */
export async function advertisedFindings(
  brokers: readonly Advertised[],
  bootstrapHost: string,
): Promise<Finding[]> {
  const owners = new Map<string, number>()
  return Promise.all(
    brokers.map(async (broker) => {
      const { nodeId, host, port } = broker
      const address = `${host}:${port}`
      const other = owners.get(address)
      owners.set(address, nodeId)
      const change = `change advertised.listeners of node ${nodeId}`
      const fail = (says: string) => finding('advertised', 'fail', `${says}; ${change}`)
      if (other !== undefined) return fail(`nodes ${other} and ${nodeId} both advertise ${address}`)
      if (isLoopbackHost(host) && !isLoopbackHost(bootstrapHost)) {
        return fail(`node ${nodeId} advertises ${address}, which is a loopback address`)
      }
      const code = await connectError(broker, CONNECT_TIMEOUT_MS)
      if (code === undefined) return finding('advertised', 'ok', `node ${nodeId}: ${address}`)
      return fail(`node ${nodeId} advertises ${address}, ${REASONS[code] ?? `(${code})`}`)
    }),
  )
}

const REASONS: Readonly<Record<string, string>> = {
  ENOTFOUND: 'which this machine cannot resolve',
  EAI_AGAIN: 'which this machine cannot resolve',
  ECONNREFUSED: 'where nothing is listening',
  EHOSTUNREACH: 'which is unreachable from this machine',
  ENETUNREACH: 'which is unreachable from this machine',
  ETIMEDOUT: 'where the connection timed out',
}
