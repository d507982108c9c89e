// The programs of the guides to schemas and to testing that are new in this release.
import { start } from '../../terminal.mjs'

console.log(await start('events.mjs').output())
console.log((await start('cluster.mts').output()).replace(/:\d+/g, ':PORT'))
