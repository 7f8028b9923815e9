/** Exports the broker and cluster options without loading the broker implementation. */
export {
  BROKERS_MAX,
  brokersFor,
  checkClusterOptions,
  hasExternalStore,
  initialTopicsOf,
  isFormatted,
  type LocalClusterOptions,
  lockSharedDirectory,
  newNodeIdsOf,
  openSharedStore,
  optionsOfBroker,
  optionsWithExternalStore,
  withFastLeaderRebalance,
  withListenersOfFiles,
} from './cluster-options.ts'
export { portsFor } from './default-ports.ts'
export type { HealthScope, JudgedHealth, JudgedLag } from './metrics/judged-health.ts'
export type { AdminPages } from './metrics/server.ts'
export { BrowserConnections, type HttpOwner, NO_CONSOLE } from './network/browser-connections.ts'
export type { SchemaIds, SchemaRules, SchemaUse } from './partition/leader/schema-ids.ts'
export {
  bracketed,
  configFor,
  DEFAULTS,
  type HeldBroker,
  type HttpServices,
  httpUrl,
  type InitialTopics,
  type OpenListener,
  type Retirement,
  type ServiceTrail,
  type StartOptions,
} from './start-options.ts'
