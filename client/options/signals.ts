/** Closes consumers, applications and workers when the process is asked to stop. */

const SIGNALS = ['SIGINT', 'SIGTERM'] as const

/** All of them share one listener, because Node warns about more than ten. */
const closers = new Set<() => Promise<void>>()
let isClosing = false

/**
 * Calls `close` on SIGINT or SIGTERM, so that the group can rebalance without waiting for the
 * session timeout. The process then exits, unless the program has its own handler for the signal.
 * Returns a function that cancels this.
 */
export function onSignals(close: () => Promise<void>): () => void {
  if (closers.size === 0) for (const signal of SIGNALS) process.prependListener(signal, onSignal)
  closers.add(close)
  return () => forget(close)
}

function forget(close: () => Promise<void>): void {
  if (!closers.delete(close) || closers.size > 0) return
  isClosing = false
  for (const signal of SIGNALS) process.off(signal, onSignal)
}

function onSignal(signal: NodeJS.Signals): void {
  // A handler that was added with `once` is gone by the time that closing has finished.
  const isHandledOnce = process.rawListeners(signal).some((one) => 'listener' in one)
  const end = () => {
    for (const close of closers) forget(close)
    if (!isHandledOnce && process.listenerCount(signal) === 0) process.kill(process.pid, signal)
  }
  // A second signal stops waiting for the graceful shutdown.
  if (isClosing) end()
  else void Promise.allSettled([...closers].map((close) => close())).then(end)
  isClosing = closers.size > 0
}
