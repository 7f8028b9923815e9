/**
 * The list of all brokers that can be measured. Add a new broker here. A workload that does not apply to every broker lists the brokers
 * that it supports.
 */

import { KAFKA } from './kafka.ts'
import { EARLIER, OTTLA } from './ottla.ts'
import type { SystemName, SystemUnderTest } from './system-under-test.ts'

export const SYSTEM_NAMES: Readonly<Record<SystemName, SystemUnderTest>> = {
  ottla: OTTLA,
  earlier: EARLIER,
  kafka: KAFKA,
}

/** The brokers that Ottla can be compared with. */
export const PEERS: readonly SystemName[] = ['kafka', 'earlier']

export function isPeer(name: string): name is SystemName {
  return (PEERS as readonly string[]).includes(name)
}
