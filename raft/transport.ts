/** Sends messages to the other members. Incoming messages go to `RaftDriver.receive`. */
import type { Message } from './messages.ts'

export interface RaftTransport {
  /**
   * Sends a message on a best-effort basis: never blocks, never throws, and drops messages when its
   * bounded queue is full. A node that is known only from its inbound connection (a learner) is
   * reached through that connection.
   */
  send(to: number, message: Message): void
  /** Marks the end of a driver pass, so that the messages for each node can be sent as a batch. */
  flush(): void
}
