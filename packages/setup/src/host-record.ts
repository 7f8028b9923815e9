/**
 * The record of what `ottla setup install` has put on a host: /etc/ottla/setup.json, which only root can read. It tells
 * hand edits from installed text, and an older host file from a newer one. A host that Ottla 1.1.0 has installed has none.
 *
 * It is written atomically, before and after the other files. In between, it lists both the earlier and the new text of
 * each file, so that after a kill neither looks like a hand edit.
 */
import { X509Certificate } from 'node:crypto'
import { join } from 'node:path'
import { isObject } from '@ottla/base'
import {
  fileText,
  type HostFile,
  having,
  isHostFile,
  isText,
  listOf,
  parsed,
  revisionOf,
  SETTINGS_DIRECTORY,
} from './host-file.ts'
import type { Machine, Target } from './machine.ts'
import { partsOf } from './merge.ts'
import { invocationOf, type ServiceName } from './services.ts'
import { type SystemFile, systemFiles } from './system-files.ts'

export const RECORD = `${SETTINGS_DIRECTORY}/setup.json`

export interface HostRecord {
  /** The newest file that has been installed. */
  readonly file: HostFile
  /** The texts that installations have offered, by path. */
  readonly written: Readonly<Record<string, readonly string[]>>
  /** The run of each service during which a file has changed that the service reads only at its start. */
  readonly restarts: Readonly<Partial<Record<ServiceName, string>>>
}

const isRecord = having({
  file: isHostFile,
  written: (written) => isObject(written) && Object.values(written).every(listOf(isText)),
  restarts: isObject,
})

export function readRecord(machine: Machine, root = '/'): HostRecord | null {
  const path = join(root, RECORD)
  const text = machine.read(path)
  return text === null ? null : parsed(text, isRecord, `${path} is damaged, or is from a later version of Ottla`)
}

/** Throws unless the file has every revision that the host has. */
export function checkRevision({ machine, root, file, isForced }: Target): void {
  const installed = readRecord(machine, root)?.file.cluster
  if (installed === undefined || isForced) return
  const { history } = file.cluster
  const other = installed.history.findIndex(({ id }, index) => id !== history[index]?.id)
  if (other === -1) return
  throw new Error(
    other === history.length
      ? `This file has revision ${revisionOf(file.cluster)}, but this host already has revision ${revisionOf(installed)}. Install the newest file. To go back on purpose, add --force`
      : `This host has revision ${other + 1} from another copy of the directory, and this file would undo it. Use that copy, or add --force`,
  )
}

/** Returns the texts that the host's files would have without hand edits. */
export function writtenTexts({ machine, root, file }: Target): HostRecord['written'] {
  const record = readRecord(machine, root)
  if (record !== null) return record.written
  const cluster = file.cluster.origin ?? file.cluster
  const host = cluster.hosts.find(({ nodeId }) => nodeId === file.host.nodeId) ?? file.host
  const textsOf = ({ path, text, caPath, parts }: SystemFile): string[] => {
    // The description has no certificates, so they are known by the CA that has signed them.
    if (caPath !== undefined) return []
    if (parts !== 'certificates') return [text]
    const offered = partsOf(parts, text).map(({ key }) => key)
    const own = partsOf(parts, machine.read(join(root, path)) ?? '').filter(
      (part) => part.key !== null && (offered.includes(part.key) || isOfCluster(part.text, file)),
    )
    return [own.map((part) => part.text).join('') || text]
  }
  return Object.fromEntries(systemFiles({ ...file, cluster, host }).map((one) => [one.path, textsOf(one)]))
}

/** Whether a CA that the set-up has made has signed this certificate. */
export function isOfCluster(certificate: string, { cluster }: { readonly cluster: { readonly id: string } }): boolean {
  try {
    return new X509Certificate(certificate).issuer.includes(cluster.id)
  } catch {
    return false
  }
}

/** Records that these changes begin. The caller calls the returned function once it has written them. */
export async function beginRecord(
  target: Target,
  changes: readonly (SystemFile & { readonly action: string })[],
): Promise<() => void> {
  const { machine, root, file } = target
  const restarts = { ...readRecord(machine, root)?.restarts }
  for (const { action, restarts: service } of root === '/' ? changes : []) {
    if (action !== 'update' || service === undefined) continue
    const invocation = await invocationOf(machine, service)
    if (invocation !== null) restarts[service] = invocation
  }
  const write = (earlier: HostRecord['written']): void => {
    const written = systemFiles(file).map(({ path, text }) => [path, [...new Set([...(earlier[path] ?? []), text])]])
    const text = fileText({ file, written: Object.fromEntries(written), restarts })
    if (text !== machine.read(join(root, RECORD))) machine.write(join(root, RECORD), text, { mode: 0o600 })
  }
  write(writtenTexts(target))
  return () => write({})
}

/** Returns the services that still run with the earlier text of a file, etcd first. */
export async function pendingRestarts(machine: Machine): Promise<ServiceName[]> {
  const restarts = readRecord(machine)?.restarts ?? {}
  const names = (['etcd', 'ottla'] as const).filter((name) => restarts[name] !== undefined)
  const invocations = await Promise.all(names.map((name) => invocationOf(machine, name)))
  return names.filter((name, index) => restarts[name] === invocations[index])
}
