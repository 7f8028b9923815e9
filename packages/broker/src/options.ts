/** The configuration and options of a broker, without the code that runs it. */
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
export { withProvidedValues } from './config/providers.ts'
export {
  type BrokerConfig,
  ConfigError,
  type IgnoredKey,
  isEveryAddress,
  isLoopback,
  isSecret,
  items,
  type Listener,
  loadConfig,
  metadataStorePlace,
  seemsToProtect,
  settingsFromEnvironment,
} from './config.ts'
export { portsFor } from './default-ports.ts'
export { BrowserConnections, NO_CONSOLE } from './network/browser-connections.ts'
export { bracketed, configFor, type HttpServices, httpUrl, type StartOptions } from './start-options.ts'
