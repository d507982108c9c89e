/** Skipping a test with a reason, which the test reporter prints. */

const skipReasons = new WeakMap<object, string>()

/** Skips the current test, or the whole suite if called in `before`, and reports the reason. */
export function skip(context: Mocha.Context, reason: string): never {
  const test: (Mocha.Runnable & { readonly type?: string }) | undefined = context.test
  if (test?.type === 'hook' && test.parent !== undefined) skipReasons.set(test.parent, reason)
  else if (test !== undefined) skipReasons.set(test, reason)
  return context.skip()
}

/** Returns the skip reason of a test or of an enclosing suite. */
export function skipReasonOf(test: Mocha.Test): string | undefined {
  let reason = skipReasons.get(test)
  for (let suite = test.parent; reason === undefined && suite !== undefined; suite = suite.parent) {
    reason = skipReasons.get(suite)
  }
  return reason
}
