// Reports macOS as the platform. Node and most dependencies still see Linux, because they choose
// native binaries by it.
const { platform } = process

function get() {
  const { prepareStackTrace, stackTraceLimit } = Error
  Object.assign(Error, { prepareStackTrace: (_error, frames) => frames, stackTraceLimit: 1 })
  const trace = {}
  Error.captureStackTrace(trace, get)
  const caller = trace.stack[0]?.getFileName() ?? ''
  Object.assign(Error, { prepareStackTrace, stackTraceLimit })
  return /^node:|\/node_modules\/(?!(odradek|prom-client)\/)/.test(caller) ? platform : 'darwin'
}

Object.defineProperty(process, 'platform', { get })
