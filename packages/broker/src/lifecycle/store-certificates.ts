/** Reads the certificates with which a broker connects to its metadata store. */
import { decodeAscii } from '@ottla/base'
import { DiskError } from '@ottla/base/disk'
import { type BrokerConfig, parseMetadataStore } from '@ottla/config'
import type { BrokerPorts } from '../start-options.ts'

/** Returns the paths of the broker's own certificate, and of the CAs that it trusts. */
export function storeFilesOf(config: BrokerConfig): { readonly cert: string | null; readonly ca: string | null } {
  const store = parseMetadataStore(config.text('metadata.store')!)
  if (store.type === 'postgres')
    return { cert: store.sslClient?.cert ?? null, ca: store.sslRootCert === 'system' ? null : store.sslRootCert }
  return (store.type === 'etcd' ? store.tls : null) ?? { cert: null, ca: null }
}

/** Returns null if the file cannot be read. The text may have a private key. */
export function readPem(files: BrokerPorts['certificateFiles'], path: string): string | null {
  try {
    return decodeAscii(files.readFile(path))
  } catch (error) {
    if (error instanceof DiskError) return null
    throw error
  }
}
