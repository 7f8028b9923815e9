/** Internals of this package that the simulator and the tests of other packages use. Product code cannot import them. */
export { CORE_PROBES } from '../probes/core-probes.ts'
export { REMOTE_PROBES } from '../probes/remote-probes.ts'
export { SHARE_PROBES } from '../probes/share-probes.ts'
