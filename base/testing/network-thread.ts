/** The entry point of a network thread in tests. It verifies that bytes are not zero. */
import { runNetworkThread } from '../real/threads/thread-main.ts'

runNetworkThread((bytes, start, end) => !bytes.subarray(start, end).includes(0))
