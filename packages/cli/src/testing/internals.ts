/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */
export { parseRate } from '../arguments.ts'
export { runCommand } from '../run.ts'
export { nodeMachine } from '../setup/node-machine.ts'
