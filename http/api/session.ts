/** The caller's identity, and the features that this node offers to it. */
import {
  bool,
  type Infer,
  int,
  list,
  named,
  nullable,
  object,
  oneOf,
  optional,
  text,
} from './schema.ts'

export const Capability = named('Capability', {
  isEnabled: bool(),
  reason: nullable(text(), 'Why the feature is disabled, and how to enable it.'),
})
export type Capability = Infer<typeof Capability>

export const Session = named('Session', {
  requiresLogin: bool('Whether the other routes need a session or an Authorization header.'),
  principal: nullable(text(), 'Null if login is required and the caller has not logged in.'),
  isRestricted: bool('Whether ACLs apply to the caller, whether or not they hide anything.'),
  loginMethods: list(oneOf(['password', 'token'])),
  nodeId: int('The node that serves this request.'),
  clusterId: nullable(text(), 'Null until the caller has logged in.'),
  version: nullable(text(), 'Null until the caller has logged in.'),
  capabilities: object({
    login: Capability,
    records: Capability,
    changes: Capability,
    faults: Capability,
  }),
  remainingNodes: optional(list(int(), 'The nodes that a logout everywhere did not reach.')),
})
export type Session = Infer<typeof Session>
