// Exports CSV for a spreadsheet, and for a program.
import { odradek, startNode } from '../../terminal.mjs'

await startNode()
await odradek('produce notes', '{"id":1,"text":"=1+1","amount":-2.5}\n{"id":2,"text":"a, b","amount":3}')
for (const flags of [[], ['--exact']]) {
  console.log(await odradek(['sql', '-o', 'csv', ...flags, 'select id, text, amount from notes order by id']))
}
