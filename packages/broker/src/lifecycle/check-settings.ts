/**
 * Checks what a broker can reject at startup without its data or its cluster: the settings, the first users, and the
 * certificates, keytabs and password files. It binds no port, and opens no log directory and no store.
 */
import { type IgnoredKey, type MetadataStoreLocation, parseMetadataStore } from '@ottla/config'
import { addedUser } from '../security/sasl/added-users.ts'
import { type BrokerPorts, configFor, type StartOptions } from '../start-options.ts'
import { httpTls, listenerSecurity } from './listeners.ts'

/** Resolves with the settings that have no effect. Rejects with ConfigError or DiskError. */
export async function checkSettings(
  options: StartOptions,
  { ports, hasLocalPeers }: { readonly ports: BrokerPorts; readonly hasLocalPeers: boolean },
): Promise<readonly IgnoredKey[]> {
  const { config, ignored } = configFor(options)
  for (const text of options.addScram ?? []) addedUser(text, ports.random)
  const store = parseMetadataStore(config.text('metadata.store')!)
  for (const path of filesOf(store)) if (path != null) ports.certificateFiles.readFile(path)
  const shared = {
    ...ports,
    files: ports.certificateFiles,
    config: () => config,
    image: () => ({ scramUsers: new Map(), tokens: new Map() }),
    hasPeers: hasLocalPeers || store.type !== 'embedded',
  }
  await using opened = new AsyncDisposableStack()
  for (const { name, securityProtocol } of config.listeners) {
    const isBetweenBrokers = shared.hasPeers && name === config.interBrokerListenerName
    opened.use(await listenerSecurity(securityProtocol, { ...shared, name, isBetweenBrokers }))
  }
  if (options.http?.tls === true) opened.use(await httpTls(ports, shared.config))
  return ignored
}

function filesOf(store: MetadataStoreLocation): (string | null | undefined)[] {
  if (store.type === 'embedded') return []
  const password = store.type === 'etcd' ? store.account?.password : store.password
  const tls = store.type === 'etcd' ? store.tls : postgresTls(store)
  return [tls?.ca, tls?.cert, tls?.key, password && 'file' in password ? password.file : null]
}

function postgresTls({ sslMode, sslClient, sslRootCert }: Extract<MetadataStoreLocation, { type: 'postgres' }>) {
  return sslMode === 'disable' ? null : { ...sslClient, ca: sslRootCert === 'system' ? null : sslRootCert }
}
