/** Connects to the etcd cluster that `metadata.store` specifies, and reads the etcd password file. */

import type { Disk } from '@ottla/base/disk'
import type { EtcdLocation } from '@ottla/config'
import { type EtcdStore, type EtcdStoreOptions, openEtcdStore, readPassword } from '@ottla/metadata/etcd'

type Ports = Pick<EtcdStoreOptions, 'clock' | 'timers' | 'backgroundThreads' | 'logger'> & { readonly disk: Disk }

/**
 * Rejects with DiskError if a file cannot be read, and with StoreUnavailable or StoreBroken if the store cannot be
 * opened.
 */
export async function openConfiguredEtcd(location: EtcdLocation, { disk, ...ports }: Ports): Promise<EtcdStore> {
  const { addresses, prefix, compacts, tls } = location
  return openEtcdStore({ ...ports, addresses, prefix, compacts, tls, account: accountOf(location, disk) })
}

/**
 * Returns the etcd credentials. Throws DiskError or TextDecodingError if the password file cannot be read.
 */
export function accountOf({ account }: Pick<EtcdLocation, 'account'>, disk: Disk): EtcdStoreOptions['account'] {
  if (account === null) return null
  const { user, password } = account
  if ('text' in password) return { user, password: password.text }
  return { user, password: readPassword(disk, password.file), passwordFile: password.file }
}
