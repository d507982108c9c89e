/**
 * The first statement of the program's bundle. `odradek/testing` runs that bundle inside a test,
 * whose fake timers would stop the brokers. The statement shadows the global timers and clocks with
 * the real ones, for all modules and packages in the bundle.
 */
const NAMES = [
  'setTimeout',
  'clearTimeout',
  'setInterval',
  'clearInterval',
  'setImmediate',
  'clearImmediate',
  'queueMicrotask',
  'performance',
  'Date',
]

type Globals = Record<string, { clock?: Record<string, unknown> } | undefined>

/**
 * Timers may be fake before the bundle is loaded. Jest, Vitest and Sinon then give each fake a
 * `clock`, which keeps the original. This function is copied as text, and can import nothing.
 */
function realGlobal(name: string): unknown {
  const current = (globalThis as unknown as Globals)[name]
  return current?.clock?.[`_${name}`] ?? current
}

export const REAL_TIMERS = `const [${NAMES}] = ${JSON.stringify(NAMES)}.map(${realGlobal});`
