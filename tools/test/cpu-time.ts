/** On a busy machine, CPU time indicates how long a run would take on an idle one. */
import { readFileSync } from 'node:fs'

const MS_PER_TICK = 10

/** Returns the CPU time of this process and, on Linux, of its children that have exited. */
export function cpuTimeMs(): number {
  const { user, system } = process.cpuUsage()
  return (user + system) / 1000 + (process.platform === 'linux' ? childrenMs() : 0)
}

function childrenMs(): number {
  const text = readFileSync('/proc/self/stat', 'utf8')
  const [user, system] = text.slice(text.lastIndexOf(')')).split(' ').slice(14, 16)
  return (Number(user) + Number(system)) * MS_PER_TICK
}
