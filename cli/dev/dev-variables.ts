/**
 * Sorts the `KAFKA_` variables in the environment of `odradek dev`. A node reads them as settings,
 * but they may belong to the application under test, so none of them may keep it from starting.
 */
import { loadSettings } from '../../kafka/config/load.ts'
import { isUnsafeToIgnore, settingName } from '../../kafka/config/mistakes.ts'
import { Problems } from '../../kafka/config/problems.ts'
import { brokerSetting } from '../../kafka/config/settings.ts'
import { chosenFor, type DevPlan, fileOf, ownSettings } from './dev-node.ts'

const PREFIX = /^KAFKA_(CFG_)?(?=[A-Z0-9_]+$)/
const LISTENERS = /^((advertised\.)?listeners|listener\.security\.protocol\.map)$/
const FILES = /^(metadata\.log\.dir$|ssl\.(key|trust))/

const settingOf = (variable: string): string => settingName(variable.replace(PREFIX, ''))

/** Throws UserError if the settings are invalid without the ignored variables too. */
export function sortVariables(
  environment: Readonly<Record<string, string | undefined>>,
  plans: readonly DevPlan[],
  flags: Readonly<Record<string, string>>,
  hasCommand = false,
): { applied: string[]; ignored: string[] } {
  const all = Object.keys(environment).filter((variable) => {
    const name = settingOf(variable)
    const isRead = brokerSetting(name) || isUnsafeToIgnore(name, environment[variable] ?? '')
    return PREFIX.test(variable) && isRead
  })
  const load = (variables: readonly string[]) => {
    const visible = { ...environment }
    for (const variable of all) if (!variables.includes(variable)) delete visible[variable]
    for (const plan of plans) {
      const file = { path: `node-${plan.id}.properties`, text: fileOf(plan, plans, {}) }
      loadSettings({ file, environment: visible, flags, profile: 'dev' })
    }
  }
  const areValid = (variables: readonly string[]) => new Problems().check(() => load(variables))
  const candidates = all.filter((variable) => {
    const name = settingOf(variable)
    const turnsOff = name === 'schema.registry.address' && environment[variable] === ''
    return (turnsOff && !hasCommand) || !isReserved(name, plans, hasCommand)
  })
  let applied = candidates
  if (!areValid(candidates)) {
    applied = []
    // The second pass accepts the variables that depend on a later one.
    for (const variable of [...candidates, ...candidates]) {
      if (!applied.includes(variable) && areValid([...applied, variable])) applied.push(variable)
    }
    load(applied)
  }
  return { applied, ignored: all.filter((variable) => !applied.includes(variable)) }
}

/** Whether any value for all nodes would contradict the options of `odradek dev`. */
function isReserved(name: string, plans: readonly DevPlan[], hasCommand: boolean): boolean {
  // A command gets the planned addresses and credentials, so the nodes must keep to the plan.
  if (hasCommand && (ownSettings(plans).has(name) || LISTENERS.test(name) || FILES.test(name))) {
    return true
  }
  if (plans[0]!.external !== undefined && LISTENERS.test(name)) return true
  if (plans.length > 1 && name === 'controller.quorum.voters') return true
  return new Set(plans.map((plan) => chosenFor(plan, plans)[name])).size > 1
}
