/**
 * Resolves the names that a user gives to clusters. `--bootstrap @prod` uses the brokers listed for `prod` in the
 * clusters file.
 */

import { decodeText, errorMessageOf, isObject } from '@ottla/base'
import type { Disk } from '@ottla/base/disk'
import { UsageError } from '../arguments/arguments.ts'

/** The size limit of the clusters file, which is written by hand and therefore small. */
const FILE_BYTES_MAX = 1_000_000

export const CLUSTERS_HELP = `Named clusters:
  --bootstrap @prod connects to the brokers that ~/.config/ottla/clusters.json
  lists for "prod": {"prod": "kafka1:9092,kafka2:9092"}
  The environment variable OTTLA_CLUSTERS can name another file.`

/** Reads the clusters file, or returns null if it does not exist. */
export function readClustersFile(disk: Disk, env: Readonly<Record<string, string | undefined>>): Buffer | null {
  const configs = env['XDG_CONFIG_HOME'] ?? `${env['HOME'] ?? ''}/.config`
  const path = env['OTTLA_CLUSTERS'] ?? `${configs}/ottla/clusters.json`
  if (!disk.exists(path)) return null
  return disk.readFile(path)
}

/** Replaces `@NAME` by the brokers of that cluster; returns any other text unchanged. Throws UsageError. */
export function resolveBootstrap(bootstrap: string, file: () => Buffer | null): string {
  if (!bootstrap.startsWith('@')) return bootstrap
  const name = bootstrap.slice(1)
  const bytes = file()
  if (bytes === null)
    throw new UsageError(`Cluster "${name}" is unknown: the clusters file does not exist (see ottla --help)`)
  const clusters = parsed(bytes)
  const found = clusters[name]
  if (typeof found === 'string') return found
  const known = Object.keys(clusters).join(', ')
  throw new UsageError(
    `Cluster "${name}" is unknown: the clusters file defines ${known === '' ? 'no clusters' : known}`,
  )
}

function parsed(bytes: Buffer): Readonly<Record<string, unknown>> {
  const text = decodeText(bytes, 'the clusters file')
  try {
    if (bytes.length > FILE_BYTES_MAX) throw new Error(`it is larger than ${FILE_BYTES_MAX} bytes`)
    const value: unknown = JSON.parse(text)
    if (isObject(value)) return value
    throw new Error('it is not a JSON object')
  } catch (error) {
    throw new UsageError(`Cannot read the clusters file: ${errorMessageOf(error)}`)
  }
}
