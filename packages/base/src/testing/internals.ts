/**
 * Internals of this package that the simulator and the tests of other packages use. Product code cannot import them.
 */

export { loadMitLibrary } from '../gssapi/mit-library.ts'
export { CALL_MS_MAX, CALLS_MAX, RESTART_BACKOFF_MS } from '../gssapi/node-gssapi.ts'
export { tlsOptions } from '../network/tls/tls-client.ts'
export { CORE_PROBES } from '../probes/core-probes.ts'
export { REMOTE_PROBES } from '../probes/remote-probes.ts'
export { SHARE_PROBES } from '../probes/share-probes.ts'
export { syncfsObjection } from '../process/syncfs-rules.ts'
