/** Keeps the output of commands that a test calls directly out of the test report. */

/** Call it inside `describe`. Returns the text that the current test has printed so far. */
export function silenceOutput(): () => string {
  let text = ''
  const streams = [process.stdout, process.stderr]
  const originals = streams.map(({ write }) => write)
  beforeEach(() => {
    text = ''
    for (const stream of streams) {
      stream.write = (chunk: unknown, done?: unknown) => {
        text += String(chunk)
        if (typeof done === 'function') process.nextTick(done)
        return true
      }
    }
  })
  afterEach(() => {
    for (const [at, stream] of streams.entries()) stream.write = originals[at]!
  })
  return () => text
}
