/** Checks that the connection limits let at least some clients connect, and selects the limits that apply. */
import { type BrokerConfig, CONFIG_SOURCE, type ConfigSetting, NO_OVERRIDES } from './broker-config.ts'

const PER_ADDRESS = 'max.connections.per.ip'
const OVERRIDES = 'max.connections.per.ip.overrides'

/** Returns the reason why these settings would lock out all clients, or null if clients can connect. */
export function lockoutReason(config: BrokerConfig): string | null {
  if (config.connectionsMax === 0) {
    return 'Cannot use max.connections=0: no client could connect; remove the setting to disable the limit'
  }
  const closed = config.listeners.find(({ name }) => config.listenerConnectionsMax(name) === 0)
  if (closed !== undefined) {
    return `Cannot use listener.name.${closed.name.toLowerCase()}.max.connections=0: no client could connect to this listener`
  }
  if (config.connectionsPerIpMax > 0 || (hasAddress(config) && !mayLackOverridesOnPeers(config))) return null
  return `Cannot use ${PER_ADDRESS}=0 unless "${OVERRIDES}" lists an address (such as 10.0.0.1:100): no client could connect`
}

/**
 * The configuration to use for connection limits. Dynamic changes that would lock out every client are ignored, because
 * they survive restarts and no operator could connect to revert them.
 */
export function configForConnections(config: BrokerConfig): BrokerConfig {
  const isOpen = config.connectionsMax > 0 && (config.connectionsPerIpMax > 0 || hasAddress(config))
  return isOpen ? config : config.withDynamic(NO_OVERRIDES)
}

function hasAddress(config: BrokerConfig): boolean {
  return config.connectionsPerIpMaxOverrides.entries().some(([host, max]) => max > 0 && isAddress(host))
}

/**
 * Whether the address overrides may be missing on other brokers. A cluster-wide change is validated on only one broker,
 * and the other brokers' configuration files may lack this broker's address overrides.
 */
function mayLackOverridesOnPeers(config: BrokerConfig): boolean {
  const [limit] = config.settings(PER_ADDRESS)
  const [overrides] = config.settings(OVERRIDES)
  return isDynamic(limit!) && !isDynamic(overrides!)
}

function isDynamic({ source }: ConfigSetting): boolean {
  return source === CONFIG_SOURCE.dynamicBroker || source === CONFIG_SOURCE.dynamicDefaultBroker
}

function isAddress(host: string): boolean {
  return host.includes(':') || /^\d+(\.\d+){3}$/.test(host)
}
