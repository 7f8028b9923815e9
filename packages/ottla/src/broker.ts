/**
 * The module `ottla/broker`: runs a broker, or a cluster of several brokers, in the process of a test or an
 * application.
 *
 *     import { Broker } from 'ottla/broker'
 *
 *     await using broker = await Broker.start({ storage: 'memory', port: 0 })
 *     // broker.bootstrap is HOST:PORT for any client
 */
export type { StartOptions } from '@ottla/broker'
export type { LocalClusterOptions } from '@ottla/broker/local-cluster'
export { ConfigError } from '@ottla/config'
export { Broker, LocalCluster } from '@ottla/server/embedded'
