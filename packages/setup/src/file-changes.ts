/**
 * Decides which of a host's files `ottla setup install` writes, and writes them. Once a file is installed it belongs to
 * the operator: only a certificate is ever replaced, and only by its renewal.
 */
import { X509Certificate } from 'node:crypto'
import { dirname, join } from 'node:path'
import { certificateProblem, expiryOf } from './certificates.ts'
import { type HostFile, SETTINGS_DIRECTORY } from './host-file.ts'
import type { Permissions, Target } from './machine.ts'
import { MARKER, markerText, type SystemFile, systemFiles } from './system-files.ts'

export interface FileChange extends SystemFile {
  readonly action: 'write' | 'renew' | 'keep'
  /** For a certificate that differs from the host file's, why it stays. */
  readonly keptBecause?: string
}

/** The ids of each service's user and group. An image or a staging directory may have none. */
export type Accounts = Partial<Record<'ottla' | 'etcd', { readonly uid: number; readonly gid: number }>>

/** Returns whether an earlier run has written to this host. Throws if that run had another file. */
export function isMarked({ machine, file, root }: Target): boolean {
  const marker = machine.read(join(root, MARKER))
  if (marker === null || marker === markerText(file)) return marker !== null
  const [id, name] = marker.trim().split(' ')
  throw new Error(
    id === file.cluster.id
      ? `This file is for ${file.host.name}, but this host was installed as ${name}. Use ${name}.host`
      : `This host belongs to another cluster: ${join(root, MARKER)} has the id ${id}, and this file has ${file.cluster.id}`,
  )
}

/** On a complete installation, a missing file stays missing, because the operator has removed it. */
export async function planFiles(target: Target, { isComplete }: { isComplete: boolean }): Promise<FileChange[]> {
  const { machine, file, root } = target
  const isOurs = isMarked(target)
  const decide = ({ path, text, caPath }: SystemFile): Pick<FileChange, 'action' | 'keptBecause'> => {
    const present = machine.read(join(root, path))
    if (present === text) return { action: 'keep' }
    // The packages of Ottla and etcd install files that have only comments.
    if (present === null || !/^\s*[^#\s]/m.test(present)) return { action: isComplete ? 'keep' : 'write' }
    if (!isOurs)
      throw new Error(
        `${join(root, path)} exists, so this host may belong to another cluster. If nothing needs that file, move it away`,
      )
    if (caPath === undefined) return { action: 'keep' }
    const isSupplied = file.cluster.hasCompanyCa && caPath === `${SETTINGS_DIRECTORY}/ca.pem`
    const keptBecause = reasonToKeep(present, { offered: text, isSupplied })
    return keptBecause === null ? { action: 'renew' } : { action: 'keep', keptBecause }
  }
  const changes = systemFiles(file).map((one) => ({ ...one, ...decide(one) }))
  for (const { action, caPath, text: identity } of changes) {
    if (action === 'keep' || caPath === undefined) continue
    const ca = changes.find(({ path }) => path === caPath)!
    const trusted = ca.action === 'keep' ? (machine.read(join(root, caPath)) ?? ca.text) : ca.text
    const problem = await certificateProblem(machine, {
      ca: trusted,
      identity,
      host: file.host.name,
      isForClients: false,
    })
    if (problem !== null) throw new Error(`The certificate in this file ${problem}`)
  }
  return changes
}

/**
 * Clients may rely on the issuer and the names of a certificate that the operator has put on the host. So only one that
 * the operator has supplied may change them. A certificate that cannot be parsed is of no use to the host.
 */
function reasonToKeep(present: string, { offered, isSupplied }: { offered: string; isSupplied: boolean }) {
  try {
    const [old, next] = [new X509Certificate(present), new X509Certificate(offered)]
    if (!isSupplied && (old.issuer !== next.issuer || old.subjectAltName !== next.subjectAltName))
      return `it has another issuer or other names than the certificate in this file. Renew it yourself before ${expiryOf(present)}`
    return old.validFromDate > next.validFromDate ? 'it was issued later than the certificate in this file' : null
  } catch {
    return null
  }
}

export function writeFiles({ machine, root }: Target, changes: readonly FileChange[], accounts: Accounts): void {
  for (const change of changes) {
    if (change.action === 'keep') continue
    machine.makeDirectory(join(root, dirname(change.path)), { mode: 0o755 })
    machine.write(join(root, change.path), change.text, permissionsOf(change, accounts))
  }
}

/** The owner and mode that a file needs on its host. */
export function ownershipOf({ reader }: SystemFile): string {
  return { ottla: 'root:ottla 640', etcd: 'etcd:etcd 600', everyone: 'root:root 644' }[reader ?? 'everyone']
}

function permissionsOf({ reader }: SystemFile, accounts: Accounts): Permissions {
  if (reader === null) return { mode: 0o644 }
  const account = accounts[reader]
  if (account === undefined || reader === 'etcd') return { mode: 0o600, owner: account }
  return { mode: 0o640, owner: { uid: 0, gid: account.gid } }
}

/** Returns the text of a file for `--dry-run`. */
export function withoutSecrets({ path, text }: SystemFile, { cluster }: HostFile): string {
  if (/\.(pem|key)$|password$/.test(path)) return '(not shown)\n'
  return Object.values(cluster.passwords).reduce((shown, password) => shown.replaceAll(password, '********'), text)
}
