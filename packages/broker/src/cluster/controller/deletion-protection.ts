/** The topic setting `deletion.protection`, which makes the loss of a topic's records take two deliberate steps. Pure. */
import { isTieringWanted } from '@ottla/config'
import { ProtocolError } from '@ottla/protocol'

type Values = ReadonlyMap<string, string>

const SETTING = 'deletion.protection'
const RETENTION_SETTINGS = ['cleanup.policy', 'retention.ms', 'retention.bytes']

export function isProtected(configs: Values): boolean {
  return configs.get(SETTING)?.trim().toLowerCase() === 'true'
}

export function protectionError(action: string): ProtocolError {
  return new ProtocolError('POLICY_VIOLATION', `Cannot ${action}: the topic has ${SETTING}=true. Set it to false first`)
}

/** Also rejects a request that removes the protection at the same time, as a non-incremental AlterConfigs does by omission. */
export function checkProtectedRetention(before: Values, after: Values): void {
  if (!isProtected(before)) return
  const changed = RETENTION_SETTINGS.find((name) => before.get(name) !== after.get(name))
  if (changed !== undefined) throw protectionError(`change ${changed}`)
  if (isTieringWanted(before) && !isTieringWanted(after))
    throw protectionError('disable tiered storage, which deletes the records in the object store')
}
