/** Users, ACLs and quotas. */
import {
  bool,
  type Infer,
  int,
  list,
  named,
  nullable,
  object,
  oneOf,
  real,
  text,
} from './schema.ts'

export const AclResource = oneOf([
  'topic',
  'group',
  'cluster',
  'transactionalId',
  'delegationToken',
  'user',
])
export type AclResource = Infer<typeof AclResource>

export const AclOperation = oneOf([
  'read',
  'write',
  'create',
  'delete',
  'alter',
  'describe',
  'clusterAction',
  'describeConfigs',
  'alterConfigs',
  'idempotentWrite',
])
export type AclOperation = Infer<typeof AclOperation>

export const Acl = named('Acl', {
  principal: text(),
  host: text(),
  permission: oneOf(['allow', 'deny']),
  operation: text('An operation such as `read`, or `all`.'),
  resource: text('A resource type such as `topic`.'),
  pattern: oneOf(['literal', 'prefixed']),
  name: text(),
})
export type Acl = Infer<typeof Acl>

export const User = named('User', {
  name: text(),
  mechanisms: list(object({ mechanism: text(), iterations: int() })),
  roles: list(text()),
  isSuperUser: bool(),
})
export type User = Infer<typeof User>

export const Quota = named('Quota', {
  entity: list(object({ type: text(), name: nullable(text(), 'Null for the default entity.') })),
  limits: list(object({ name: text(), value: real() })),
})
export type Quota = Infer<typeof Quota>

export const AccessDecision = named('AccessDecision', {
  isAllowed: bool(),
  basis: oneOf(['no-authorizer', 'super-user', 'deny-acl', 'allow-acl', 'no-acl', 'no-match']),
  explanation: text(),
  acl: nullable(Acl, 'The ACL that decides the request.'),
  command: nullable(text(), 'A command that would allow a denied request.'),
})
export type AccessDecision = Infer<typeof AccessDecision>
