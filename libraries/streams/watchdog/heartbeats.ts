/**
 * Sends heartbeats on a separate connection for a member whose event loop is blocked. Group errors
 * in the responses are ignored, because the member receives them again when it resumes.
 */

import { heartbeat } from '../../../base/wire/messages/12-heartbeat.ts'
import { CoordinatorLink } from '../../client/coordinator.ts'
import { ClientError, KafkaError } from '../../client/errors.ts'
import { clusterOf } from '../../client/options/access.ts'
import type { MemberIdentity, WatchdogOptions } from './watchdog.ts'

export class Heartbeats {
  readonly #options: WatchdogOptions
  readonly #coordinator: CoordinatorLink
  #isSending = false

  constructor(options: WatchdogOptions) {
    this.#options = options
    this.#coordinator = new CoordinatorLink(clusterOf(options.access), options.app)
  }

  /** Sends one heartbeat, unless one is already in flight. */
  async send({ memberId, generation }: MemberIdentity): Promise<void> {
    if (this.#isSending) return
    this.#isSending = true
    const { app, sessionTimeoutMs } = this.#options
    const body = { groupId: app, generationId: generation, memberId, groupInstanceId: null }
    try {
      const timeoutMs = sessionTimeoutMs / 3
      const { errorCode } = await this.#coordinator.ask(heartbeat, () => body, { timeoutMs })
      if (errorCode !== 0) this.#coordinator.forget()
    } catch (error) {
      if (!(error instanceof ClientError || error instanceof KafkaError)) throw error
    } finally {
      this.#isSending = false
    }
  }
}
