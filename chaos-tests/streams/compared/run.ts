/**
 * Compares our operators with those of Kafka Streams on random topologies and input.
 *
 *   node chaos-tests/streams/compared/run.ts [--cases N] [--seed N]
 *   node chaos-tests/streams/compared/run.ts --record     rewrites testdata/compared.json
 */
import { messageOf } from '../../../base/errors.ts'
import { checkedArgs, whole } from '../../../base/testing/flags.ts'
import { printUnchecked } from '../../../base/testing/unchecked.ts'
import { Unavailable } from '../../../tools/rig/toolchains.ts'
import { checkRandom } from './check.ts'
import { JavaSide } from './java-side.ts'
import { recordKept } from './kept.ts'

const { values } = checkedArgs(
  { cases: whole(1), seed: whole(0) },
  {
    options: {
      cases: { type: 'string', default: '1000' },
      seed: { type: 'string' },
      record: { type: 'boolean', default: false },
    },
  },
)
await using java = await JavaSide.start().catch((error: unknown) => {
  if (!(error instanceof Unavailable)) throw error
  printUnchecked(`the comparison with Kafka Streams: ${error.message}`)
  process.exit(0)
})
if (values.record) {
  await recordKept(java)
} else {
  const seed = Number(values.seed ?? Date.now() % 1e9)
  process.stdout.write(`seed ${seed}\n`)
  try {
    await checkRandom(java, seed, Number(values.cases))
    process.stdout.write(`${values.cases} topologies matched\n`)
  } catch (error) {
    process.stdout.write(`${messageOf(error)}\n`)
    process.exitCode = 1
  }
}
