/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */
export { explained } from '../start-errors.ts'
