/** The login form. It appears in place of any URL, which opens once the user has logged in. */
import { useSignal } from '@preact/signals'
import { useEffect } from 'preact/hooks'
import type { Session } from '../../api/session.ts'
import { call, type RequestError, requestErrorOf } from '../api/client.ts'
import { session as currentSession, whyDisabled } from '../api/session.ts'
import { closeDialog, Dialog, toast } from '../ui/dialog.tsx'
import { Choice, Field } from '../ui/form.tsx'
import { Brand } from '../ui/icon.tsx'
import { Card, Notice } from '../ui/layout.tsx'
import { Failure } from '../ui/resource.tsx'
import { Text } from '../ui/text.tsx'

export function LoginPage({ session }: { session: Session }) {
  const reason = whyDisabled('login')
  useEffect(() => {
    document.title = 'Log in · Odradek'
    document.querySelector('input')?.focus()
  }, [])
  return (
    <main class="login">
      <Brand />
      <Card>
        <div class="stack">
          <h1>Log in</h1>
          {session.remainingNodes && <LoggedOut remainingNodes={session.remainingNodes} />}
          {reason === undefined ? (
            <LoginForm methods={session.loginMethods} />
          ) : (
            <Notice tone="warn">{reason}</Notice>
          )}
        </div>
      </Card>
    </main>
  )
}

/** Colleagues may share a user, so only the person knows whether its other sessions should end. */
export function LogoutDialog({ session }: { session: Session }) {
  const logOut = (everywhere: boolean) =>
    call('logout', { everywhere }).then(
      (next) => {
        closeDialog()
        currentSession.value = next
      },
      (error: RequestError) => toast(`Failed to log out. ${error.message}`, { tone: 'bad' }),
    )
  return (
    <Dialog title="Log out">
      <div class="dialog-body">
        <p>
          This session is on node {session.nodeId}. If you have logged in on other nodes too, those
          sessions continue unless you log out everywhere. That also logs out anyone else who is
          logged in as <Text value={session.principal ?? ''} />.
        </p>
        <footer>
          <button type="button" onClick={() => logOut(true)}>
            Log out everywhere
          </button>
          <button type="button" class="primary" onClick={() => logOut(false)}>
            Log out here
          </button>
        </footer>
      </div>
    </Dialog>
  )
}

function LoggedOut({ remainingNodes }: { remainingNodes: readonly number[] }) {
  if (remainingNodes.length === 0) {
    return <Notice tone="good">You are logged out on every node, in every browser.</Notice>
  }
  const nodes = `${remainingNodes.length === 1 ? 'Node' : 'Nodes'} ${remainingNodes.join(', ')}`
  return (
    <Notice tone="warn" title={`${nodes} did not respond`}>
      You may still be logged in there. You are logged out on the other nodes.
    </Notice>
  )
}

function LoginForm({ methods }: { methods: Session['loginMethods'] }) {
  const method = useSignal(methods[0] ?? 'password')
  const username = useSignal('')
  const secret = useSignal('')
  const isBusy = useSignal(false)
  const error = useSignal<RequestError | undefined>(undefined)
  const isToken = method.value === 'token'
  const submit = async (event: Event) => {
    event.preventDefault()
    isBusy.value = true
    try {
      const password = { username: username.value, password: secret.value }
      currentSession.value = await call('login', isToken ? { token: secret.value } : password)
    } catch (thrown) {
      error.value = requestErrorOf(thrown)
    }
    isBusy.value = false
  }
  return (
    <form onSubmit={submit}>
      <p class="muted">Use your Kafka credentials. The console acts with your own ACLs.</p>
      {methods.length > 1 && <Choice label="Method" value={method} options={methods} />}
      {!isToken && <Field label="User name" value={username} autocomplete="username" isRequired />}
      <Field
        label={isToken ? 'Token' : 'Password'}
        type="password"
        value={secret}
        autocomplete={isToken ? 'off' : 'current-password'}
        isRequired
      />
      {error.value && <Failure error={error.value} />}
      <button type="submit" class="primary" disabled={isBusy.value}>
        Log in
      </button>
    </form>
  )
}
