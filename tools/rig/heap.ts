/** Measures the memory that objects and buffers retain. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

/** Collects the garbage first. The second collection waits until dead buffers have been freed. */
export function retainedMemory(): NodeJS.MemoryUsage {
  setFlagsFromString('--expose-gc')
  const collect: () => void = runInNewContext('gc')
  setFlagsFromString('--no-expose-gc')
  collect()
  collect()
  return process.memoryUsage()
}
