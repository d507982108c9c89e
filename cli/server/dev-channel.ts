/** A node's end of the IPC channel over which it asks `odradek dev` to inject faults. */

import type { Fault, FaultControl } from '../../http/dev-faults.ts'
import type { Profile } from '../../kafka/config/load.ts'

/** Holds the process ID of `odradek dev`. The prefix ODRADEK_ would make it a setting. */
export const SUPERVISOR_VARIABLE = 'DEV_SUPERVISOR_PID'
/** Holds the path of the client properties of `odradek dev --secure`. */
export const CLIENT_FILE_VARIABLE = 'DEV_CLIENT_FILE'
const RESPONSE_TIMEOUT_MS = 5000

export interface FaultRequest {
  readonly faultRequestId: number
  /** Null asks for the states of the nodes. */
  readonly fault: Fault | null
}

export interface FaultResponse {
  readonly faultRequestId: number
  readonly result: unknown
}

/** Returns undefined unless this process is a child of `odradek dev`. No setting changes that. */
export function devChannel(profile: Profile): FaultControl | undefined {
  const isSupervised = process.env[SUPERVISOR_VARIABLE] === String(process.ppid)
  if (profile !== 'dev' || !isSupervised || process.connected !== true) return undefined
  const pending = new Map<number, (result?: unknown) => void>()
  let nextId = 0
  process.on('message', ({ faultRequestId, result }: FaultResponse) => {
    pending.get(faultRequestId)?.(result)
  })
  const ask = <T>(fault: Fault | null) =>
    new Promise<T | undefined>((resolve) => {
      const faultRequestId = nextId++
      const finish = (result?: unknown) => {
        clearTimeout(timer)
        pending.delete(faultRequestId)
        resolve(result as T | undefined)
      }
      const timer = setTimeout(finish, RESPONSE_TIMEOUT_MS)
      pending.set(faultRequestId, finish)
      process.send?.({ faultRequestId, fault } satisfies FaultRequest, (error: Error | null) => {
        if (error !== null) finish()
      })
    })
  return { list: () => ask(null), inject: (fault) => ask(fault) }
}
