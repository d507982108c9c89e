/** Generates docs/reference/grants.md from the table of purposes. */
import { PURPOSE_NAMES, PURPOSES } from '../../kafka/cluster-file/grants.ts'
import { generatedFrom, table } from './markdown.ts'

const KINDS = { required: 'required', same: 'default: NAME', list: 'a list' }

export function grantsPage(): string {
  const rows = PURPOSE_NAMES.map((purpose) => {
    const { description, fields, needs } = PURPOSES[purpose]
    const named = Object.entries<keyof typeof KINDS>(fields)
    const acls = needs.map(
      ([resource, name, ...operations]) => `${operations.join(', ')} on ${resource} \`${name}\``,
    )
    return [
      `\`${purpose}: NAME\``,
      description,
      named.map(([field, kind]) => `\`${field}\` (${KINDS[kind]})`).join(', '),
      acls.join('; '),
    ]
  })
  return `# Grants

This page lists the purposes that a grant in a [cluster file](../operate/cluster-file.md) can name,
and the ACLs that each needs. A word in capitals stands for the value of that field, and a name that
ends in \`*\` is a prefix. ${generatedFrom('kafka/cluster-file/grants.ts')}

${table(['Grant', 'Purpose', 'Further fields', 'ACLs'], rows)}
`
}
