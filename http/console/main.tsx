/** The entry point of the web console. */
import { render } from 'preact'
import { loadSession, session, sessionError } from './api/session.ts'
import { LoginPage } from './pages/login.tsx'
import { Shell } from './shell.tsx'
import { Page } from './ui/layout.tsx'
import { Loaded } from './ui/resource.tsx'

function App() {
  const current = session.value
  if (current === undefined) {
    if (sessionError.value === undefined) return null
    return (
      <main class="login">
        <Page title="Waiting for the node">
          <Loaded resource={{ error: sessionError.value }}>{() => null}</Loaded>
        </Page>
      </main>
    )
  }
  if (current.requiresLogin && current.principal === null) return <LoginPage session={current} />
  return <Shell key={current.principal} session={current} />
}

loadSession()
render(<App />, document.getElementById('app')!)
