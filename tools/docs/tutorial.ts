/** Follows the tutorial step by step, and checks what each step promises. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { until } from '../../base/testing/until.ts'
import { must, ROOT } from '../deploy/tools.ts'
import { printedExamples } from './examples.ts'
import { PRINTED_BROKER, Program, type Project } from './program.ts'

export const TUTORIAL = 'docs/start/tutorial.md'
/** Not the default port, which a cluster of the developer may be using. */
const PORT = 19_092
const NODE_ROW = /^ +(\d) +(\d+) +\w+ +(\S+) +(http\S+)/gm

export async function followTutorial(project: Project): Promise<void> {
  const dev = new Program(project, ['npx', 'odradek', 'dev', '--port', String(PORT)])
  try {
    await dev.until(/ready in/)
    const [first, second] = dev.stdout.matchAll(NODE_ROW)
    await runShop(project, first![3]!, () => process.kill(Number(second![2]), 'SIGKILL'))
    const filter = /^value\.id = .*/m.exec(readFileSync(join(ROOT, TUTORIAL), 'utf8'))![0]
    const query = new URLSearchParams({ filter })
    const found = await fetch(`${first![4]}/api/v1/cluster/topics/orders/records?${query}`)
    assert.equal(((await found.json()) as { records: unknown[] }).records.length, 1)
  } finally {
    await dev.interrupt()
  }
}

async function runShop(project: Project, broker: string, killNode: () => void): Promise<void> {
  const start = async (name: string) => {
    const example = printedExamples().find(({ page, file }) => page === TUTORIAL && file === name)!
    await must('npm', ['install', ...example.packages], project)
    writeFileSync(join(project.cwd, name), example.code.replaceAll(PRINTED_BROKER, broker))
    return new Program(project, example.command.split(' '))
  }
  await using checkout = await start('checkout.mts')
  await checkout.until(/^order 10 is in partition/m)
  await using stopped = await start('revenue.mts')
  await stopped.until(/^revenue from/m)
  await stopped.interrupt()
  await using revenue = await start('revenue.mts')
  await using receipts = await start('receipts.mts')
  await receipts.until(/^mailed order 10 to eve@example.com on attempt 2$/m)
  killNode()
  await checkout.until(new RegExp(`^order ${checkout.stdout.split('\n').length + 20} `, 'm'))
  await checkout.interrupt()

  const consume = `odradek consume orders --from-beginning --exit -o json -b ${broker}`
  const lines = (await must('npx', consume.split(' '), project)).trim().split('\n')
  const orders = lines.map((line) => {
    const { timestamp, value } = JSON.parse(line) as { timestamp: number; value: string }
    const { id, amount } = JSON.parse(value) as { id: number; amount: number }
    return { id, amount, minute: Math.floor(timestamp / 60_000) }
  })
  const ids = orders.map(({ id }) => id).sort((a, b) => a - b)
  assert.ok(ids.every((id, at) => id === at + 1))
  const minute = Math.max(...orders.map((order) => order.minute))
  const sum = orders.reduce((all, one) => all + (one.minute === minute ? one.amount : 0), 0)
  await revenue.until(new RegExp(`${new Date(minute * 60_000).toISOString()}: ${sum}$`, 'm'))
  await until('every order is mailed', () => {
    return ids.every((id) => receipts.stdout.includes(`mailed order ${id} `))
  })
}
