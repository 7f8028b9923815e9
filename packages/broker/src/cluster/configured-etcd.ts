/** Connects to the etcd cluster that `metadata.store` specifies, and reads the etcd password file. */

import { decodeText } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import type { EtcdLocation } from '@ottla/config'
import { type EtcdStore, type EtcdStoreOptions, openEtcdStore } from '@ottla/metadata/etcd'

type Ports = Pick<EtcdStoreOptions, 'clock' | 'timers' | 'backgroundThreads' | 'logger'> & { readonly disk: Disk }

/** Rejects with DiskError if a file cannot be read, and with StoreUnavailable or StoreBroken if the store cannot be opened. */
export async function openConfiguredEtcd(location: EtcdLocation, { disk, ...ports }: Ports): Promise<EtcdStore> {
  const { addresses, prefix, compacts, tls } = location
  return openEtcdStore({ ...ports, addresses, prefix, compacts, tls, account: accountOf(location, disk) })
}

/** Returns the etcd credentials. The password file may have any text encoding. Throws DiskError if the file cannot be read. */
export function accountOf({ account }: Pick<EtcdLocation, 'account'>, disk: Disk): EtcdStoreOptions['account'] {
  return account && { user: account.user, password: passwordOf(account.password, disk) }
}

function passwordOf(password: { text: string } | { file: string }, disk: Disk): string {
  if ('text' in password) return password.text
  return decodeText(disk.readFile(password.file)).text.split(/\r?\n/, 1)[0]!
}
