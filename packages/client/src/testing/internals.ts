/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */
export type { Lane } from '../connections.ts'
export { FrameReader } from '../frame-reader.ts'
