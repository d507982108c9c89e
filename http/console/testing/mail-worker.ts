/** Workers of job queues, each in a process of its own. */

import { execFile, spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { ensureBuilt } from '../../../base/testing/build.ts'

ensureBuilt()

/** The program runs in the package's folder, where this name resolves by self-reference. */
const LIBRARY = 'odradek/queue'
const ROOT = join(import.meta.dirname, '../../../')

/** The worker rejects its first job. */
export function startMailWorker(brokers: readonly string[], reason: string) {
  const program = `
    const { json, queue, Reject } = await import('${LIBRARY}')
    const mails = queue('mails', json(), { brokers: ${JSON.stringify(brokers.join())} })
    await mails.add({ to: 'user@example.com' })
    await mails.work({ deadLetter: 'dlq.mails' }, async (mail, { offset }) => {
      if (Number(offset) === 0) throw new Reject(${JSON.stringify(reason)})
      console.log('sent to', mail.to)
    })`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', program], { cwd: ROOT })
  const closed = once(child, 'close')
  const worker = {
    output: '',
    async stop(): Promise<void> {
      child.kill('SIGKILL')
      await closed
    },
  }
  for (const stream of [child.stdout, child.stderr]) {
    stream.on('data', (chunk: Buffer) => {
      worker.output += chunk
    })
  }
  return worker
}

/** Runs code in which `jobs` is the queue, and returns the lines that it has printed. */
export async function runWithQueue(broker: string, name: string, code: string): Promise<string[]> {
  const program = `
    const { json, queue, Reject } = await import('${LIBRARY}')
    const jobs = queue('${name}', json(), { brokers: '${broker}' })
    ${code}
    await jobs.close()`
  const args = ['--input-type=module', '--eval', program]
  const { stdout } = await promisify(execFile)(process.execPath, args, {
    cwd: ROOT,
    timeout: 60_000,
  })
  return stdout.split('\n').slice(0, -1)
}
