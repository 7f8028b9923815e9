/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */

export { parseRate } from '../arguments/arguments.ts'
export { runCommand } from '../run.ts'
