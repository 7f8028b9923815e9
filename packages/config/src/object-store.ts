/** Opens the store configured in `object.store`. Only brokers with tiered storage load this file, and the AWS SDK is loaded only for S3. */

import { decodeText } from '@ottla/base'
import { DiskError, NodeDisk } from '@ottla/base/disk'
import type { ObjectStore } from '@ottla/base/objects'
import { secureContextProblem } from '@ottla/base/tls'
import { ConfigError } from './load.ts'
import { parseObjectStore } from './object-store-location.ts'

/** Opens the object store at the given URL. Rejects with ConfigError. */
export async function openConfiguredObjects(text: string): Promise<ObjectStore> {
  const location = parseObjectStore(text)
  if (location.type === 'directory') {
    const { DirectoryObjectStore } = await import('@ottla/base/objects/directory')
    return new DirectoryObjectStore(location.path)
  }
  const authorities = location.ca === null ? null : caCertificatesIn(location.ca)
  const { S3ObjectStore } = await import('@ottla/base/objects/s3')
  return await S3ObjectStore.open({ ...location, authorities })
}

/** Reads the CA certificates from a PEM file. Throws ConfigError. */
function caCertificatesIn(path: string): string {
  try {
    // Strip any byte order mark, which prevents OpenSSL from finding a certificate.
    const { text } = decodeText(new NodeDisk().readFile(path))
    const problem = secureContextProblem({
      identity: null,
      trusted: text,
      ciphers: null,
      versionMin: 'TLSv1.2',
      versionMax: 'TLSv1.3',
    })
    if (problem === null) return text
    throw new ConfigError([`Cannot use the certificates in "${path}" in "object.store": ${problem}`])
  } catch (error) {
    if (error instanceof DiskError) throw new ConfigError([`Cannot use "object.store": ${error.message}`])
    throw error
  }
}
