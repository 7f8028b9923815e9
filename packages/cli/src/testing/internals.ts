/** Internals of this package that the simulator and the tests of other packages use. Product code cannot import them. */
export { parseRate } from '../arguments.ts'
export { Execution } from '../balance/execution.ts'
export { type BrokerLoad, type Move, planBalance } from '../balance/plan.ts'
export { readCluster } from '../balance/snapshot.ts'
export { Throttle } from '../balance/throttle.ts'
export { runCommand } from '../run.ts'
