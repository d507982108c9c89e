// A user who may not read a topic restores records into it, first while it is empty.
import { readdirSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { command, odradek, startNode } from '../../terminal.mjs'

await startNode(
  'authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'allow.everyone.if.no.acl.found=true',
)
for (const name of ['monday', 'tuesday', 'all']) await odradek(`topic create ${name} --partitions 1`)
for (const name of ['monday', 'tuesday']) await odradek(`produce ${name} ${name}`)
await odradek('acl allow write describe-configs --user ANONYMOUS --topic all')
// The segment files of a running node can lack the last two seconds.
await sleep(3000)
for (const folder of readdirSync('data').filter((name) => name.endsWith('day-0')).sort()) {
  console.log(folder, await command(`topic restore data/${folder} --to all:0`).ended())
}
await odradek('acl allow read --user ANONYMOUS --topic all')
console.log(await odradek('consume all --from-beginning --exit'))
