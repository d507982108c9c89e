/** A worker of a job queue, in a process of its own. It rejects its first job. */

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { join } from 'node:path'
import { ensureBuilt } from '../../../base/testing/build.ts'

ensureBuilt()

/** The program runs in the package's folder, where this name resolves by self-reference. */
const LIBRARY = 'odradek/queue'
const ROOT = join(import.meta.dirname, '../../../')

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
