// The commands of the README and the guides, as a script uses them: exit codes, records and JSON fields.
import { mkdirSync } from 'node:fs'
import { resolve } from 'node:path'
import { command, odradek, startNode } from '../../terminal.mjs'

/** Prints only the named fields, because a later release may add others. */
async function show(line: string, fields: string) {
  console.log(`${line}:`, JSON.stringify(JSON.parse(await odradek(`${line} -o json`)), fields.split(' ')))
}

mkdirSync('store')
await startNode(`rsm.config.storage.root=${resolve('store')}`, 'group.initial.rebalance.delay.ms=0')
await odradek('topic create orders --partitions 2')
await odradek('topic alter orders --config retention.ms=86400000')
await show('topic describe orders', 'name configs retention.ms partitions partition leader replicas isr')
await odradek('produce orders hello -k ann -H source=terminal')
await odradek('produce copy', await odradek('consume orders --from-beginning --exit --group billing -o json'))
await show('consume copy --from-beginning --exit', 'topic offset key value headers')
await show('group describe billing', 'name state offsets topic partition committed end lag')
await show('group reset billing --to beginning --yes', 'topic partition committed next')
await odradek('backup create')
await odradek('topic delete orders --yes')
console.log('a missing topic:', await command('topic describe orders').ended())
await odradek('backup restore --topic orders --yes')
console.log(await odradek('consume orders --from-beginning --exit'))
console.log('an unknown option:', await command('topic list --no-such-option').ended())
