/** Measures how much memory a data structure keeps alive. */
import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'

const NOISE_BYTES = 10_000

function usedBytes(): number {
  setFlagsFromString('--expose-gc')
  setFlagsFromString('--allow-natives-syntax')
  // A pending job of the optimizing compiler keeps the objects alive that its function refers to.
  runInNewContext('%FinalizeOptimization()')
  const collect = runInNewContext('gc') as () => void
  // The second collection waits until the buffers that the first one found are freed.
  collect()
  collect()
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return heapUsed + arrayBuffers
}

/** Returns the growth of the heap and of all buffers. The caller must keep using the structure. */
export async function retainedBytes(fill: () => void | Promise<void>): Promise<number> {
  // Earlier tests leave garbage that takes several collections to free.
  let [earlier, before] = [Infinity, usedBytes()]
  while (earlier - before > NOISE_BYTES) [earlier, before] = [before, usedBytes()]
  await fill()
  return usedBytes() - before
}

/** Returns a function that tells whether the garbage collector can free the object. */
export function collectionOf(object: object): () => Promise<boolean> {
  const reference = new WeakRef(object)
  return async () => {
    // A weak reference keeps its object until the end of the present job.
    await new Promise(setImmediate)
    usedBytes()
    return reference.deref() === undefined
  }
}
