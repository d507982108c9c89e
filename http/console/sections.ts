/** The sections in the sidebar. `key` opens a section when it is pressed after `g`. */
export const SECTIONS = [
  { path: '', label: 'Overview', icon: 'overview', key: 'o' },
  { path: 'topics', label: 'Topics', icon: 'topics', key: 't' },
  { path: 'groups', label: 'Groups', icon: 'groups', key: 'g' },
  { path: 'queues', label: 'Queues', icon: 'queues', key: 'q' },
  { path: 'schemas', label: 'Schemas', icon: 'schemas', key: 's' },
  { path: 'transactions', label: 'Transactions', icon: 'transactions', key: 'x' },
  { path: 'nodes', label: 'Nodes', icon: 'nodes', key: 'n' },
  { path: 'timeline', label: 'Timeline', icon: 'timeline', key: 'l' },
  { path: 'access', label: 'Access', icon: 'access', key: 'a' },
] as const
