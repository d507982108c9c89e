// The settings of `npx mocha FILE.test.ts`. Do not add `node-option`, which makes mocha ignore
// `--inspect`.
const isWatching = process.argv.includes('--watch') || process.argv.includes('-w')
const tool = (name) => `${__dirname}/tools/test/${name}`

module.exports = {
  require: ['leak-check.ts', 'property-seed.ts'].map(tool),
  extension: ['test.ts'],
  timeout: 300000,
  // The leak check reports what a test has left open, which would otherwise keep Mocha running.
  exit: true,
  // Node cannot reload an ES module, so each run needs a new process, which parallel mode provides.
  ...(isWatching && {
    parallel: true,
    jobs: 2,
    'watch-files': ['**/*.ts'],
    'watch-ignore': ['dist', 'node_modules', '.git'],
  }),
}
