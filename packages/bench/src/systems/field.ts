/** The systems of a run, from which the rows build their contenders. */
import { type Contender, OTTLA, RELEASE, type Round } from '../row.ts'
import type { Workbench } from '../workbench.ts'
import { kafkaSystem } from './kafka.ts'
import { type OttlaSystem, ottlaSystem } from './ottla.ts'
import { SharedBrokers, type SharedBrokersOptions } from './shared-brokers.ts'
import type { System } from './system.ts'

export interface Field {
  readonly bench: Workbench
  readonly ottla: OttlaSystem
  readonly release: OttlaSystem
  readonly kafka: System
  readonly shared: SharedBrokers
}

export function fieldOf(bench: Workbench, options: SharedBrokersOptions): Field {
  return {
    bench,
    ottla: ottlaSystem(bench, OTTLA),
    release: ottlaSystem(bench, RELEASE),
    kafka: kafkaSystem(bench),
    shared: new SharedBrokers(bench, options),
  }
}

/** Returns a contender for each system, which starts its own brokers. */
export function ownBrokers(
  systems: readonly System[],
  open: (system: System, stack: AsyncDisposableStack) => Promise<Round>,
): Contender[] {
  return systems.map((system) => ({ name: system.name, install: system.install, open: (stack) => open(system, stack) }))
}
