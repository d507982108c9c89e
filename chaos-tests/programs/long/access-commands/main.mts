// The commands of the guides to users, ACLs, roles and quotas.
import { odradek, startNode } from '../../terminal.mjs'

async function show(line: string, fields: string) {
  const rows: object[] = JSON.parse(await odradek(`${line} -o json`))
  console.log(`${line}:`, rows.map((row) => JSON.stringify(row, fields.split(' '))).sort().join('\n'))
}
const ACL = 'principal permission operation resource pattern name host'

await startNode('authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer', 'super.users=User:ANONYMOUS')
await odradek('user add alice --password-stdin', 'a long password\n')
await show('user list', 'name mechanisms')
await odradek('acl allow read --user alice --topic orders --group reports')
await odradek('acl allow write --user billing --topic orders- --prefix')
await odradek('acl allow read describe --role analysts --topic orders')
await show('acl list', ACL)
await odradek('acl delete --user alice --topic orders --yes')
await show('acl list', ACL)
await odradek('role add analysts alice')
await show('role list', 'role members')
await odradek('quota set producer_byte_rate=1048576 --default-client-id')
await odradek('quota set consumer_byte_rate=5000000 request_percentage=50 --user alice')
await show('quota list', 'user clientId limit value')
await odradek('quota delete --user alice')
await show('quota list', 'user clientId limit value')
await odradek('cluster health --exit-when-healthy')
