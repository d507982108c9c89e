// Lets mocha load a TypeScript file, by loading its compiled form. Debuggers and stack traces
// follow the source maps back. This file is JavaScript because it must run before the first build.
const { spawnSync } = require('node:child_process')
const { join, relative } = require('node:path')

const ROOT = join(__dirname, '../..')

process.setSourceMapsEnabled(true)
require.extensions['.ts'] = (module, source) => {
  module.exports = require(join(ROOT, 'dist', relative(ROOT, source).replace(/ts$/, 'js')))
}

/** Compiles the sources that have changed, and returns whether that succeeded. */
exports.build = () => {
  const options = { cwd: ROOT, stdio: ['ignore', 2, 2] }
  return spawnSync(process.execPath, ['tools/release/build.js'], options).status === 0
}
