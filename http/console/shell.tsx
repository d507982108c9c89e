/** The frame of the console: the sidebar, and the page that the URL names. */
import { useEffect, useErrorBoundary, useRef } from 'preact/hooks'
import type { Session } from '../api/session.ts'
import { useResource } from './api/hooks.ts'
import { listenToKeys } from './keyboard.ts'
import { route } from './location.ts'
import { AccessPage } from './pages/access.tsx'
import { GroupPage } from './pages/group.tsx'
import { GroupsPage } from './pages/groups.tsx'
import { LogoutDialog } from './pages/login.tsx'
import { NodePage, NodesPage } from './pages/nodes.tsx'
import { OverviewPage } from './pages/overview.tsx'
import { QueuesPage } from './pages/queues.tsx'
import { SubjectPage, SubjectsPage } from './pages/schemas.tsx'
import { TimelinePage } from './pages/timeline.tsx'
import { TopicPage } from './pages/topic.tsx'
import { TopicsPage } from './pages/topics.tsx'
import { TransactionsPage } from './pages/transactions.tsx'
import { Palette, Shortcuts } from './palette.tsx'
import { isDark, isUtc, toggleTheme, toggleZone } from './preferences.ts'
import { href } from './route.ts'
import { SECTIONS } from './sections.ts'
import { closeDialog, Overlays, openDialog } from './ui/dialog.tsx'
import { FINDINGS_POLL_MS, findings, rowsOf } from './ui/findings.tsx'
import { Brand, Icon, IconButton } from './ui/icon.tsx'
import { Empty, Page } from './ui/layout.tsx'
import { OtherFailure } from './ui/resource.tsx'
import { Badge, connection, Text } from './ui/text.tsx'

const CONNECTION_POLL_MS = 30_000

const openPalette = () => openDialog(<Palette />)
const openHelp = () => openDialog(<Shortcuts />)

export function Shell({ session }: { session: Session }) {
  const main = useRef<HTMLElement>(null)
  const [section = '', name] = route.value.path
  const pageKey = JSON.stringify([section, name])
  const shownKey = useRef(pageKey)
  useEffect(() => listenToKeys({ openPalette, openHelp }), [])
  useEffect(() => closeDialog, [])
  useEffect(() => {
    if (shownKey.current === pageKey) return
    shownKey.current = pageKey
    closeDialog()
    scrollTo(0, 0)
    main.current?.focus({ preventScroll: true })
  }, [pageKey])
  return (
    <div class="shell">
      <header class="sidebar">
        <button type="button" class="skip" onClick={() => main.current?.focus()}>
          Skip to the content
        </button>
        <Brand />
        <button type="button" class="jump" onClick={openPalette}>
          <Icon name="search" /> Go to… <kbd>Ctrl K</kbd>
        </button>
        <nav class="sections" aria-label="Sections">
          {SECTIONS.map(({ path, label, icon }) => (
            <a key={path} href={href([path])} aria-current={path === section ? 'page' : undefined}>
              <Icon name={icon} />
              {label}
              {path === '' && <FindingCount />}
            </a>
          ))}
        </nav>
        <SidebarFoot session={session} />
      </header>
      <main ref={main} tabIndex={-1}>
        <OtherFailure />
        <CurrentPage key={pageKey} section={section} name={name} />
      </main>
      <Overlays />
      <Connection />
    </div>
  )
}

function Connection() {
  const { data } = useResource('connection', {}, CONNECTION_POLL_MS)
  useEffect(() => {
    connection.value = data ?? { options: [] }
  }, [JSON.stringify(data)])
  return null
}

function FindingCount() {
  const resource = useResource('findings', {}, FINDINGS_POLL_MS)
  useEffect(() => {
    findings.value = resource
    return () => {
      findings.value = {}
    }
  }, [resource])
  const problems = rowsOf(resource.data?.findings ?? [])
    .map(([first]) => first!)
    .filter(({ severity }) => severity !== 'info')
  if (problems.length === 0) return null
  return (
    <Badge tone={problems.some(({ severity }) => severity === 'critical') ? 'bad' : 'warn'}>
      {problems.length}
    </Badge>
  )
}

function SidebarFoot({ session }: { session: Session }) {
  const logOut = () => openDialog(<LogoutDialog session={session} />)
  return (
    <div class="sidebar-foot">
      <p>
        {session.requiresLogin && (
          <strong>
            <Text value={session.principal ?? ''} />
            <br />
          </strong>
        )}
        Served by node {session.nodeId} · v{session.version}
      </p>
      <div class="switches">
        <IconButton
          icon={isDark() ? 'sun' : 'moon'}
          label={`Use the ${isDark() ? 'light' : 'dark'} theme`}
          onClick={toggleTheme}
        />
        <button
          type="button"
          class="icon-button"
          title={`Show times in ${isUtc() ? 'the local time zone' : 'UTC'}`}
          onClick={toggleZone}
        >
          {isUtc() ? 'UTC' : 'Local time'}
        </button>
        <IconButton icon="keyboard" label="Keyboard shortcuts" onClick={openHelp} />
        {session.requiresLogin && <IconButton icon="leave" label="Log out" onClick={logOut} />}
      </div>
    </div>
  )
}

function CurrentPage({ section, name }: { section: string; name: string | undefined }) {
  // Preact calls the callback as a method, which `reportError` itself rejects.
  const [error] = useErrorBoundary((thrown) => reportError(thrown))
  if (error) return <DeadEnd title="This page failed to render" text={String(error)} />
  switch (section) {
    case '':
      return <OverviewPage />
    case 'topics':
      return name ? <TopicPage name={name} /> : <TopicsPage />
    case 'groups':
      return name === undefined ? <GroupsPage /> : <GroupPage name={name} />
    case 'queues':
      return <QueuesPage />
    case 'schemas':
      return name ? <SubjectPage name={name} /> : <SubjectsPage />
    case 'transactions':
      return <TransactionsPage />
    case 'nodes':
      return name ? <NodePage id={name} /> : <NodesPage />
    case 'timeline':
      return <TimelinePage />
    case 'access':
      return <AccessPage tab={name ?? ''} />
    default:
      return <DeadEnd title="Page not found" text="The console has no page at this address." />
  }
}

function DeadEnd({ title, text }: { title: string; text: string }) {
  return (
    <Page title={title}>
      <Empty icon="warn" title={text}>
        <a href={href([])}>Go to the overview</a>
      </Empty>
    </Page>
  )
}
