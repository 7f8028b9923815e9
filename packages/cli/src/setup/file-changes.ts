/**
 * Decides which of a host's files `ottla setup install` writes, and writes them. Once a file is installed it belongs to
 * the operator: only a certificate is ever replaced, and only by a later one.
 */
import { dirname, join } from 'node:path'
import { CommandError } from '../exit-codes.ts'
import { certificateProblem, leafOf } from './certificates.ts'
import type { HostFile } from './host-file.ts'
import type { Machine, Permissions } from './machine.ts'
import { ETCD_DIRECTORY, MARKER, markerText, type SystemFile, systemFiles } from './system-files.ts'

export interface FileChange extends SystemFile {
  readonly action: 'write' | 'renew' | 'keep'
}

export interface Target {
  readonly machine: Machine
  readonly file: HostFile
  /** The directory that stands for `/`. */
  readonly root: string
}

/** The ids of each service's user and group. An image or a staging directory may have none. */
export type Accounts = Partial<Record<'ottla' | 'etcd', { readonly uid: number; readonly gid: number }>>

/** Returns whether an earlier run has written to this host. Throws CommandError if that run had another file. */
export function isMarked({ machine, file, root }: Target): boolean {
  const marker = machine.read(join(root, MARKER))
  if (marker === null || marker === markerText(file)) return marker !== null
  const [id, name] = marker.trim().split(' ')
  throw new CommandError(
    id === file.cluster.id
      ? `This file is for ${file.host.name}, but this host was installed as ${name}. Use ${name}.host`
      : `This host belongs to another cluster: ${join(root, MARKER)} has the id ${id}, and this file has ${file.cluster.id}`,
  )
}

/** On a complete installation, a missing file stays missing, because the operator has removed it. */
export function planFiles(target: Target, { isComplete, nowMs }: { isComplete: boolean; nowMs: number }): FileChange[] {
  const { machine, file, root } = target
  const isOurs = isMarked(target)
  const actionOf = ({ path, text, caPath }: SystemFile): FileChange['action'] => {
    const present = machine.read(join(root, path))
    if (present === text) return 'keep'
    if (present === null) return isComplete ? 'keep' : 'write'
    // The packages of Ottla and etcd install files that have only comments.
    if (!/^\s*[^#\s]/m.test(present)) return isComplete ? 'keep' : 'write'
    if (!isOurs)
      throw new CommandError(
        `${join(root, path)} exists, so this host may belong to another cluster. If nothing needs that file, move it away`,
      )
    return caPath !== undefined && isSuperseded(present, text) ? 'renew' : 'keep'
  }
  const changes = systemFiles(file).map((one) => ({ ...one, action: actionOf(one) }))
  for (const { action, caPath, text } of changes) {
    if (action === 'keep' || caPath === undefined) continue
    const ca = changes.find(({ path }) => path === caPath)!
    const trusted = ca.action === 'keep' ? (machine.read(join(root, caPath)) ?? ca.text) : ca.text
    const problem = certificateProblem({ ca: trusted, identity: text }, { host: file.host.name, nowMs })
    if (problem !== null) throw new CommandError(`The certificate in this file ${problem}`)
  }
  return changes
}

/** A certificate that cannot be parsed is of no use to the host. */
function isSuperseded(present: string, offered: string): boolean {
  try {
    return leafOf(present).validFromDate <= leafOf(offered).validFromDate
  } catch {
    return true
  }
}

export function writeFiles({ machine, root }: Target, changes: readonly FileChange[], accounts: Accounts): void {
  for (const change of changes) {
    if (change.action === 'keep') continue
    const directory = dirname(change.path)
    const ofDirectory = directory === ETCD_DIRECTORY ? { mode: 0o700, owner: accounts.etcd } : { mode: 0o755 }
    machine.makeDirectory(join(root, directory), ofDirectory)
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
