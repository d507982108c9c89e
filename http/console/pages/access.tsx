/** Why was my request denied? The ACL that decides a request, and the users, ACLs and quotas. */
import { useSignal } from '@preact/signals'
import type { ComponentChildren } from 'preact'
import { type Acl, AclOperation, AclResource } from '../../api/access.ts'
import type { RequestOf } from '../../api/routes.ts'
import { type Resource, useResource } from '../api/hooks.ts'
import { session } from '../api/session.ts'
import { byteRate, count, UNKNOWN } from '../format.ts'
import { route, setQuery } from '../location.ts'
import { href } from '../route.ts'
import { Choice, Field, useQueryField } from '../ui/form.tsx'
import { Card, Empty, Notice, Page, Tabs } from '../ui/layout.tsx'
import { EmptyList, Loaded, LoadedList, paging } from '../ui/resource.tsx'
import { type Column, FilterBox, Table } from '../ui/table.tsx'
import { Badge, Command, Example, Prose, Text } from '../ui/text.tsx'

const POLL_MS = 10_000

const TABS = {
  '': ['Check a request', Check],
  users: ['Users and roles', Users],
  acls: ['ACLs', Acls],
  quotas: ['Quotas', Quotas],
} as const

export function AccessPage({ tab }: { tab: string }) {
  const current = Object.hasOwn(TABS, tab) ? (tab as keyof typeof TABS) : ''
  const Tab = TABS[current][1]
  const tabs = Object.entries(TABS).map(([path, [label]]) => {
    return { label, href: href(['access', path]), isCurrent: path === current }
  })
  return (
    <Page title="Access">
      <Tabs label="Access" tabs={tabs} />
      <Tab />
    </Page>
  )
}

const ACL_COLUMNS: readonly Column<Acl>[] = [
  { label: 'Principal', class: 'wide', cell: ({ principal }) => <Text value={principal} /> },
  {
    label: 'Permission',
    cell: ({ permission }) => (
      <Badge tone={permission === 'allow' ? 'good' : 'bad'}>{permission}</Badge>
    ),
  },
  { label: 'Operation', cell: ({ operation }) => operation },
  {
    label: 'Resource',
    class: 'wide',
    cell: ({ resource, pattern, name }) => (
      <>
        <span class="muted">
          {resource} {pattern === 'prefixed' && 'with prefix '}
        </span>
        <Text value={name} />
      </>
    ),
  },
  { label: 'From host', class: 'minor', cell: ({ host }) => <Text value={host} /> },
]

function Check() {
  const { query } = route.value
  const principal = useQueryField('principal', session.value?.principal ?? '')
  const operation = useQueryField('operation', 'read')
  const resource = useQueryField('resource', 'topic')
  const name = useQueryField('name')
  const host = useQueryField('host')
  const checks = useSignal(0)
  const isCluster = resource.value === 'cluster'
  const submit = (event: Event) => {
    event.preventDefault()
    checks.value++
    const user = principal.value.trim()
    setQuery({
      principal: user === '' || user.includes(':') ? user : `User:${user}`,
      operation: operation.value,
      resource: resource.value,
      name: isCluster ? undefined : name.value.trim(),
      host: host.value.trim(),
    })
  }
  return (
    <>
      <Card title="Why was my request denied?">
        <form class="controls" onSubmit={submit}>
          <Field label="Principal" value={principal} placeholder="User:alice" />
          <Choice label="Operation" value={operation} options={AclOperation.json.enum!} />
          <Choice label="Resource type" value={resource} options={AclResource.json.enum!} />
          {!isCluster && <Field label="Resource name" value={name} isRequired />}
          <Field label="Client address" value={host} placeholder="Your own" />
          <button type="submit" class="primary">
            Check
          </button>
        </form>
      </Card>
      {query['operation'] === undefined ? (
        <Empty icon="access" title="Describe a request to see the ACL that decides it">
          <p>
            A producer needs write on its topic. A consumer needs read on its topic and on its
            group.
          </p>
        </Empty>
      ) : (
        <Decision key={JSON.stringify([query, checks.value])} />
      )}
    </>
  )
}

function Decision() {
  const { principal, operation, resource, name, host } = route.value.query
  const request = { principal, operation, resource, name, host } as RequestOf<'explainAccess'>
  return (
    <Loaded resource={useResource('explainAccess', request, POLL_MS)}>
      {({ isAllowed, explanation, acl, command }) => (
        <>
          <Notice tone={isAllowed ? 'good' : 'bad'} title={isAllowed ? 'Allowed' : 'Denied'}>
            <Prose text={explanation} />
          </Notice>
          {acl && (
            <Card title="The deciding ACL" isFlush>
              <Table label="The deciding ACL" columns={ACL_COLUMNS} rows={[acl]} keyOf={() => 0} />
            </Card>
          )}
          {command && (
            <Card title="To allow it">
              <Command text={command} />
            </Card>
          )}
        </>
      )}
    </Loaded>
  )
}

interface ListProps<Row> {
  readonly what: string
  readonly resource: Resource<{ readonly items: readonly Row[]; readonly total: number }>
  readonly columns: readonly Column<Row>[]
  /** A command that adds the first item. */
  readonly command: string
  readonly children?: ComponentChildren
}

function List<Row>({ what, resource, columns, command, children }: ListProps<Row>) {
  const empty = (
    <EmptyList what={what}>
      <Empty icon="access" title={`No ${what}`}>
        <Example of={command} />
      </Empty>
    </EmptyList>
  )
  return (
    <>
      {children}
      <div class="toolbar">
        <FilterBox label={`Filter ${what}`} />
      </div>
      <LoadedList
        resource={resource}
        label={what}
        columns={columns}
        keyOf={(row) => JSON.stringify(row)}
        empty={empty}
      />
    </>
  )
}

function Users() {
  return (
    <List
      what="users"
      resource={useResource('users', paging(), POLL_MS)}
      command="odradek user add alice"
      columns={[
        {
          label: 'User',
          class: 'wide',
          cell: ({ name, isSuperUser }) => (
            <span class="row">
              <a class="name" href={href(['access', 'acls'], { q: `User:${name}` })}>
                <Text value={name} />
              </a>
              {isSuperUser && <Badge tone="info">Super user</Badge>}
            </span>
          ),
        },
        {
          label: 'Roles',
          class: 'wide',
          cell: ({ roles }) => <Text value={roles.join(', ') || UNKNOWN} />,
        },
        {
          label: 'Credentials',
          class: 'wide',
          cell: ({ mechanisms }) => mechanisms.map(({ mechanism }) => mechanism).join(', '),
        },
      ]}
    />
  )
}

function Acls() {
  const acls = useResource('acls', paging(), POLL_MS)
  const command = 'odradek acl allow read --user alice --topic orders'
  return (
    <List what="ACLs" resource={acls} columns={ACL_COLUMNS} command={command}>
      {route.value.query['q'] && (
        <small>Includes the prefix, wildcard and role ACLs that apply to this name.</small>
      )}
      {acls.data?.isEnabled === false && (
        <Notice tone="info" title="ACLs are not enforced">
          Every client may do everything, because no listener authenticates and{' '}
          <code>authorizer.class.name</code> is not set.
        </Notice>
      )}
    </List>
  )
}

function Quotas() {
  return (
    <List
      what="quotas"
      resource={useResource('quotas', paging(), POLL_MS)}
      command="odradek quota --help"
      columns={[
        {
          label: 'Applies to',
          class: 'wide',
          cell: ({ entity }) =>
            entity.map(({ type, name }) => (
              <p key={type}>
                <span class="muted">{type}</span>{' '}
                {name === null ? <Badge>default</Badge> : <Text value={name} />}
              </p>
            )),
        },
        {
          label: 'Limits',
          cell: ({ limits }) =>
            limits.map(({ name, value }) => (
              <p key={name}>
                <code>{name}</code> {name.endsWith('byte_rate') ? byteRate(value) : count(value)}
              </p>
            )),
        },
      ]}
    />
  )
}
