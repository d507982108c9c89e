/** Node settings for tests. The default is a single node on free local ports. */
import { loadSettings } from '../load.ts'
import type { Settings } from '../settings.ts'

const DEFAULTS = {
  'process.roles': 'broker,controller',
  'node.id': '1',
  listeners: 'PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0',
  'controller.listener.names': 'CONTROLLER',
  'http.address': '',
}

/** `flags` overrides the defaults and must include at least `log.dirs`. */
export function nodeSettings(flags: Readonly<Record<string, string>>): Settings {
  return loadSettings({ profile: 'test', flags: { ...DEFAULTS, ...flags } })
}

/** Returns the settings of a node on a simulated host, using Kafka's default ports. */
export function simNodeSettings(
  { id, host = `node-${id}` }: { readonly id: number; readonly host?: string },
  flags: Readonly<Record<string, string>>,
): Settings {
  const listeners = `PLAINTEXT://${host}:9092,CONTROLLER://${host}:9093`
  return nodeSettings({ 'node.id': String(id), listeners, 'log.dirs': '/data', ...flags })
}
