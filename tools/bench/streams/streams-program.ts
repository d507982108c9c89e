/** An application that stores 100 bytes of state per key. Used by streams-state.ts. */
import { app, json, string, topic } from '../../../libraries/streams/app.ts'

interface Visits {
  readonly count: number
  readonly text: string
}

const [, , brokers = '', state = ''] = process.argv
const FILLER = 'x'.repeat(80)

const visits = topic('visits', { key: string, value: string })
const responses = topic('answers', { key: string, value: json<number>() })

const program = app('visitors', (t) => {
  t.each('visits', visits, { state: json<Visits>() }, (value, { key, state, send }) => {
    const count = (state.get()?.count ?? 0) + 1
    state.set({ count, text: FILLER })
    if (value === 'tell') send(responses, key, count)
  })
})
const running = await program.start({ brokers, state })
await running.finished
