/** The options of a broker or a cluster, without the code that runs it. */
export {
  BROKERS_MAX,
  brokersFor,
  checkClusterOptions,
  isFormatted,
  isOnEtcd,
  type LocalClusterOptions,
  lockSharedDirectory,
  openSharedStore,
  optionsOfBroker,
  optionsOnEtcd,
  withEvenLeaders,
  withListenersOfFiles,
} from './cluster-options.ts'
export { portsFor } from './default-ports.ts'
export { BrowserConnections, NO_CONSOLE } from './network/browser-connections.ts'
export type { SchemaIds, SchemaRules, SchemaUse } from './partition/leader/schema-ids.ts'
export { bracketed, configFor, type HttpServices, httpUrl, type StartOptions } from './start-options.ts'
