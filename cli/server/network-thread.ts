/** The entry point of a network thread. */
import { runNetworkThread } from '../../base/real/threads/thread-main.ts'
import { areCrcsValid } from '../../base/wire/batch/batch-crcs.ts'

runNetworkThread(areCrcsValid)
