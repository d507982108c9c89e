#!/usr/bin/env node
// The package's `bin` entry. It is JavaScript and tracked because it must exist before the first
// build: npx links a command only once, and skips the link if the file is missing.
const { existsSync } = require('node:fs')
const { join } = require('node:path')

const root = join(__dirname, '..')
const program = join(root, 'dist/node/odradek.cjs')
if (existsSync(program)) require(program)
else {
  process.stderr.write(`odradek: not built yet; run \`npm install && npm run build\` in ${root}\n`)
  process.exitCode = 1
}
