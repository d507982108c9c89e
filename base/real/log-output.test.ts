import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { constants, mkdtempSync, openSync, rmSync } from 'node:fs'
import { Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { skip } from '../testing/skip.ts'
import { skipWithout } from '../testing/skip-without.ts'
import { until } from '../testing/until.ts'
import { LogOutput } from './log-output.ts'

describe('base/real/log-output', () => {
  it('keeps whole lines in order while a pipe is full, and counts the rest', async function () {
    if (process.platform !== 'linux') skip(this, 'this use of a named pipe needs Linux')
    skipWithout(this, 'mkfifo')
    const directory = mkdtempSync(join(tmpdir(), 'odradek-log-'))
    execFileSync('mkfifo', [join(directory, 'pipe')])
    const fd = openSync(join(directory, 'pipe'), constants.O_RDWR | constants.O_NONBLOCK)
    rmSync(directory, { recursive: true })
    const output = new LogOutput(fd, 100_000)
    output.onDropped = (count) => output.write(`dropped ${count}\n`)
    // Each line has 1,000 bytes.
    const linesOf = (field: string) =>
      Array.from({ length: 150 }, (_, at) => `"${field}":${100 + at}${'ž'.repeat(494)}\n`)
    const [plain, audit] = [linesOf('plain'), linesOf('audit')]
    for (const line of [...plain, ...audit]) output.write(line)
    await sleep(20) // Nobody reads the pipe yet.
    let text = ''
    const reader = new Socket({ fd }).setEncoding('utf8').on('data', (chunk) => (text += chunk))
    const isReported = () => text.includes('dropped') && output.isEmpty
    await until('the loss is reported', isReported).finally(() => reader.destroy())
    assert.equal(text, [...plain.slice(0, 100), ...audit.slice(0, 100), 'dropped 100\n'].join(''))
  })
})
