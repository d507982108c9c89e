/** The logged-in user, and the features that the node offers to them. */
import { signal } from '@preact/signals'
import type { Session } from '../../api/session.ts'
import { call, clientEvents, type RequestError } from './client.ts'

const RETRY_MS = 2000

export const session = signal<Session | undefined>()
export const sessionError = signal<RequestError | undefined>()

/** Retries until the node responds, since the page is served while the node is still starting. */
export function loadSession(): void {
  call('session', {}).then(
    (loaded) => {
      // A poll that is rejected during a logout must not erase the outcome of that logout.
      const remainingNodes = loaded.principal === null ? session.value?.remainingNodes : undefined
      session.value = remainingNodes ? { ...loaded, remainingNodes } : loaded
      sessionError.value = undefined
    },
    (error: RequestError) => {
      sessionError.value = error
      if (session.value === undefined) setTimeout(loadSession, RETRY_MS)
    },
  )
}

clientEvents.addEventListener('unauthenticated', loadSession)

/** Returns why a feature is disabled, or undefined if it is enabled. */
export function whyDisabled(feature: keyof Session['capabilities']): string | undefined {
  const capability = session.value?.capabilities[feature]
  return capability?.isEnabled ? undefined : (capability?.reason ?? 'This feature is disabled.')
}
