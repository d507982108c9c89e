/** The application that nexmark.ts measures. Arguments: BOOTSTRAP QUERY STATE. */
import { app } from '../../../libraries/streams/app.ts'
import { QUERIES, type Query } from './nexmark-queries.ts'

const [, , brokers = '', query = '', state = ''] = process.argv
const running = await app('load', (t) => void QUERIES[query as Query](t)).start({ brokers, state })
await running.finished
