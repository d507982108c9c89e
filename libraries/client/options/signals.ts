/** Closes consumers, applications and workers, and flushes producers, on a signal to stop. */

const SIGNALS = ['SIGINT', 'SIGTERM'] as const
/** What a shell reports for a process that the signal has ended. */
const EXIT_CODES: Readonly<Record<string, number>> = { SIGINT: 130, SIGTERM: 143 }

/** A wrapper such as `npm start` forwards the Ctrl-C that the terminal has already sent. */
const COPY_MS = 1000

/** Producers are flushed last, because the handlers that are finishing may still send. */
type Step = 'close' | 'flush'

/** All of them share one listener, because Node warns about more than ten. */
const actions = new Map<() => Promise<void>, Step>()
/** When the signal arrived for which they are being closed. */
let closingSinceMs: number | undefined

/**
 * Calls `action` on SIGINT or SIGTERM, so that a group can rebalance without waiting for the
 * session timeout, and accepted sends are written. The process then exits, unless the program has
 * its own handler for the signal. Returns a function that cancels this.
 */
export function onSignals(action: () => Promise<void>, step: Step = 'close'): () => void {
  if (actions.size === 0) for (const signal of SIGNALS) process.prependListener(signal, onSignal)
  actions.set(action, step)
  return () => forget(action)
}

/** Lets a signal end process 1 of a container while it waits for the brokers. */
export async function interruptibly<T>(host: { onSignals: typeof onSignals }, wait: Promise<T>) {
  return process.pid === 1 ? wait.finally(host.onSignals(async () => {})) : wait
}

function forget(action: () => Promise<void>): void {
  if (!actions.delete(action) || actions.size > 0) return
  closingSinceMs = undefined
  for (const signal of SIGNALS) process.off(signal, onSignal)
}

function run(step: Step): Promise<unknown> {
  return Promise.allSettled([...actions].map(([action, its]) => its === step && action()))
}

/**
 * Counts the listeners of the package signal-exit, which many tools load. Like ours, they end the
 * process only if there is no other listener.
 */
function passiveListeners(): number {
  const emitters: ({ count?: number } | undefined)[] = [
    Reflect.get(globalThis, Symbol.for('signal-exit emitter')),
    Reflect.get(process, '__signal_exit_emitter__'),
  ]
  return emitters.reduce((sum, one) => sum + (one?.count ?? 0), 0)
}

function onSignal(signal: NodeJS.Signals): void {
  // A handler that was added with `once` is gone by the time that closing has finished.
  const isHandledOnce = process.rawListeners(signal).some((one) => 'listener' in one)
  const end = () => {
    for (const action of actions.keys()) forget(action)
    if (isHandledOnce || process.listenerCount(signal) > passiveListeners()) return
    // The kernel does not end process 1 of a container for a signal that it does not handle.
    if (process.pid === 1) process.exit(EXIT_CODES[signal])
    process.kill(process.pid, signal)
  }
  // A second signal stops waiting for the graceful shutdown.
  if (closingSinceMs !== undefined) {
    if (performance.now() - closingSinceMs >= COPY_MS) end()
  } else {
    // The last turn lets a program continue that has awaited the closing itself.
    void run('close')
      .then(() => run('flush'))
      .then(() => setImmediate(end))
    if (actions.size > 0) closingSinceMs = performance.now()
  }
}
