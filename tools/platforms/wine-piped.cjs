// Usage: wine node.exe wine-piped.cjs LOG COMMAND...
// Runs a command in cmd.exe, and appends its output to a file. Under Wine, Node cannot write to a
// pipe or a file that a Linux process has opened.
const { spawn } = require('node:child_process')
const { appendFileSync } = require('node:fs')

const [log, ...words] = process.argv.slice(2)
const child = spawn(words.join(' '), { shell: true, stdio: ['ignore', 'pipe', 'pipe'] })
for (const stream of [child.stdout, child.stderr]) {
  stream.on('data', (chunk) => appendFileSync(log, chunk))
}
child.on('close', (code) => process.exit(code))
