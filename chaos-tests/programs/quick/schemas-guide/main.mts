// The program of the guide to schemas.
import { start } from '../../terminal.mjs'

console.log(await start('schemas.mjs').output())
