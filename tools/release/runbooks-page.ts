/** Renders the runbooks as the page that nodes serve. It covers only the Markdown that they use. */
import { posix } from 'node:path'

const escaped = (text: string): string => text.replaceAll('&', '&amp;').replaceAll('<', '&lt;')

/** Nodes serve no other page of the manual, so a link to one becomes its path. */
function inline(text: string): string {
  return escaped(text)
    .replace(/\[([^\]]+)\]\(([^)]+)\)/g, (_, label: string, target: string) =>
      target.startsWith('#')
        ? `<a href="${target}">${label}</a>`
        : `${label} <small>(${posix.join('docs/operate', target)})</small>`,
    )
    .replace(/`([^`]+)`/g, '<code>$1</code>')
}

function block(text: string): string {
  const lines = text.split('\n')
  const [, marks, title] = /^(#+) (.*)/.exec(text) ?? []
  if (marks !== undefined) {
    const id = title!.toLowerCase().replaceAll(' ', '-')
    return `<h${marks.length} id="${id}">${inline(title!)}</h${marks.length}>`
  }
  if (text.startsWith('```')) return `<pre>${escaped(lines.slice(1, -1).join('\n'))}</pre>`
  if (text.startsWith('- ')) return `<ul>${inline(text).replace(/^- /gm, '<li>')}</ul>`
  if (!text.startsWith('|')) return `<p>${inline(text)}</p>`
  const rows = lines.toSpliced(1, 1).map((line, at) => {
    return `<tr>${inline(line.slice(0, -1)).replaceAll('|', at === 0 ? '<th>' : '<td>')}`
  })
  return `<table>${rows.join('')}</table>`
}

export function runbooksPage(markdown: string): string {
  const blocks = markdown.replaceAll('\r', '').trim().split(/\n\n+/)
  return [
    '<!doctype html><html lang="en"><title>Odradek runbooks</title>',
    '<meta name="viewport" content="width=device-width">',
    '<meta name="color-scheme" content="light dark">',
    ...blocks.map(block),
  ].join('\n')
}
