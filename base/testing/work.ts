/** Measures work by counting it, so that a test of complexity holds on a busy machine. */

type Method = (this: unknown[], ...args: unknown[]) => unknown

const SCANS = [
  'includes',
  'indexOf',
  'lastIndexOf',
  'find',
  'findIndex',
  'some',
  'every',
  'filter',
  'map',
  'flatMap',
  'concat',
  'join',
]

/** Counts the elements of the arrays that are scanned, and Set and Map accesses, during `run`. */
export async function workOf(run: () => unknown): Promise<number> {
  let work = 0
  const restores: (() => void)[] = []
  const count = (prototype: object, names: readonly string[], isScan: boolean) => {
    const methods = prototype as Record<string, Method>
    for (const name of names) {
      const original = methods[name]!
      methods[name] = function (...args) {
        work += isScan ? this.length : 1
        return original.apply(this, args)
      }
      restores.push(() => {
        methods[name] = original
      })
    }
  }
  count(Array.prototype, SCANS, true)
  count(Set.prototype, ['add', 'has'], false)
  count(Map.prototype, ['get', 'set'], false)
  try {
    await run()
  } finally {
    for (const restore of restores) restore()
  }
  return work
}
