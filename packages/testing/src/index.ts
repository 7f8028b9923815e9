/**
 * The module `ottla/testing`: a cluster that runs in the test's process and that the test controls.
 *
 *     import { TestCluster } from 'ottla/testing'
 *
 *     await using cluster = await TestCluster.start()
 *     cluster.dropResponses('Produce')
 *     // cluster.bootstrap is HOST:PORT for any client
 */
export type { ApiName } from './api-keys.ts'
export type { ConnectionFilter, Fault, FaultOptions } from './faults.ts'
export { TestCluster } from './test-cluster.ts'
export type { TestClusterOptions } from './test-cluster-options.ts'
