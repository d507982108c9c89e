// The programs of the guide to `odradek/testing`.
import { createRequire } from 'node:module'
import { caseFile, Program, start } from '../../terminal.mjs'

console.log((await start('cluster.mts').output()).replace(/:\d+/g, ':PORT'))
console.log('node:test:', await start('orders.test.mjs').ended())
const mocha = createRequire(import.meta.url).resolve('mocha/bin/mocha.js')
console.log((await new Program([mocha, caseFile('orders.spec.mjs')]).output()).match(/\d+ passing/)?.[0])
