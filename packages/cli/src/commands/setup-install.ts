/**
 * Implements `ottla setup install`. It first decides everything without a change, and then changes the host in an
 * order in which the same command can continue after a kill:
 *
 * 1. It writes the marker, by which a later run knows the host as its own, and then the other files.
 * 2. With `--replace`, it moves etcd's old data aside, and replaces the member.
 * 3. It enables and starts etcd and the broker.
 *
 * The installation is complete once the broker has recorded its cluster. A later run then starts nothing, because the
 * operator may have stopped the broker for a restore, or removed it from the cluster.
 */
import { join, resolve } from 'node:path'
import { assert, decodeText, errorMessageOf } from '@ottla/base'
import { describeCluster } from '@ottla/client/admin'
import { expiryOf, tlsOf } from '@ottla/setup/certificates.ts'
import { EtcdMembers, type Replacement } from '@ottla/setup/etcd-members.ts'
import {
  type Accounts,
  type FileChange,
  isMarked,
  ownershipOf,
  planFiles,
  type Target,
  withoutSecrets,
  writeFiles,
} from '@ottla/setup/file-changes.ts'
import { CLUSTER_ID_FILE, checkHost, DATA_DIRECTORIES, dataIn, foreignDataText } from '@ottla/setup/host-checks.ts'
import { type HostFile, PORTS, parseHostFile } from '@ottla/setup/host-file.ts'
import type { Machine } from '@ottla/setup/machine.ts'
import { serviceOf, systemctl } from '@ottla/setup/services.ts'
import { ETCD_DATA, ETCD_SETTINGS, type EtcdBootstrap, isEtcdMember, withBootstrap } from '@ottla/setup/system-files.ts'
import { type CommandContext, print } from '../context.ts'
import { CommandError, DeniedError } from '../exit-codes.ts'
import { untilAborted } from '../input/interruption.ts'
import { table } from '../output/output.ts'
import { HostStatus } from './setup-status.ts'

export interface InstallOptions {
  readonly replace?: boolean
  readonly dryRun?: boolean
  readonly root?: string
}

interface Plan {
  readonly changes: readonly FileChange[]
  readonly accounts: Accounts
  readonly startsServices: boolean
  readonly replacement: Replacement | null
}

const HOST_FILE_BYTES_MAX = 2 ** 22

export async function install(context: CommandContext, path: string, options: InstallOptions): Promise<void> {
  assert(context.openMachine !== undefined, 'The context has a machine')
  const machine = await context.openMachine()
  const file = await readHostFile(context, path)
  const target = { machine, file, root: options.root === undefined ? '/' : resolve(options.root) }
  const planning = options.root === undefined ? planHost(context, target, options) : planRoot(context, target)
  const plan = await planning.catch((error) => {
    throw new CommandError(`${errorMessageOf(error)}\nNothing was changed.`, { cause: error })
  })
  if (options.dryRun === true) return await showPlan(context, file, plan)
  context.signal.throwIfAborted()
  writeFiles(target, plan.changes, plan.accounts)
  await showChanges(context, target, plan)
  if (options.root !== undefined) return
  if (plan.replacement !== null) await replaceMember(context, target, plan.replacement)
  if (plan.startsServices) await startServices(target)
  const status = new HostStatus(context, target)
  if (options.replace === true) await status.untilWhole()
  else if (plan.startsServices) await status.untilStarted()
  await status.report()
}

async function readHostFile({ streams, signal }: CommandContext, path: string): Promise<HostFile> {
  let bytes = Buffer.alloc(0)
  for await (const chunk of untilAborted(path === '-' ? streams.input() : streams.file(path), signal)) {
    bytes = Buffer.concat([bytes, chunk])
    if (bytes.length > HOST_FILE_BYTES_MAX) break
  }
  return parseHostFile(decodeText(bytes, path === '-' ? 'the input' : path), path === '-' ? 'The input' : path)
}

/** Files below another root get their owners only if that root has the users, as an image does. */
async function planRoot({ clock }: CommandContext, target: Target): Promise<Plan> {
  const { machine, root } = target
  // A later run takes all data below a marker for its own.
  const used = DATA_DIRECTORIES.map((path) => join(root, path)).find((path) => dataIn(machine, path).length > 0)
  if (!isMarked(target) && used !== undefined) throw new CommandError(foreignDataText(used))
  const changes = planFiles(target, { isComplete: false, nowMs: clock.wallMs() })
  const accounts = machine.isRoot ? accountsIn(machine.read(join(root, 'etc/passwd')) ?? '') : {}
  return { changes, accounts, startsServices: false, replacement: null }
}

async function planHost(context: CommandContext, target: Target, { replace = false }: InstallOptions): Promise<Plan> {
  const { machine, file } = target
  if (!machine.isRoot) throw new DeniedError('Run this command as root, or write the files elsewhere with --root')
  const isFirstRun = !isMarked(target)
  const [ottla, etcd] = await Promise.all([serviceOf(machine, 'ottla'), serviceOf(machine, 'etcd')])
  const isComplete = !isFirstRun && machine.read(CLUSTER_ID_FILE) !== null
  const nowMs = () => context.clock.wallMs()
  if (!isComplete) {
    const clusterId = () => runningClusterId(context, file)
    const hasMemberData = hasEtcdData(machine)
    const findings = await checkHost({ machine, file, ottla, etcd, isFirstRun, hasMemberData, nowMs, clusterId })
    const problems = findings.filter(({ kind }) => kind === 'problem').map(({ text }) => text)
    if (problems.length > 0) throw new CommandError(problems.join('\n'))
    for (const { text } of findings) context.streams.writeError(`Warning: ${text}\n`)
  }
  const changes = planFiles(target, { isComplete, nowMs: nowMs() })
  const plan = { changes, accounts: await accountsOf(machine, changes), startsServices: !isComplete, replacement: null }
  if (!isEtcdMember(file)) return plan
  const members = new EtcdMembers(machine, file)
  if (!replace) {
    if (hasEtcdData(machine)) return plan
    const bootstrap = await members.bootstrap({ hasBrokerJoined: isComplete })
    return isComplete ? plan : withEtcdBootstrap(machine, plan, bootstrap)
  }
  // If an earlier replacement has come as far as starting its member, this run only finishes it.
  const hasJoined = /^ETCD_INITIAL_CLUSTER_STATE=existing$/m.test(machine.read(ETCD_SETTINGS) ?? '')
  if (hasJoined && etcd.isRunning && hasEtcdData(machine)) return plan
  const replacement = await members.planReplacement()
  return { ...withEtcdBootstrap(machine, plan, replacement.bootstrap), startsServices: true, replacement }
}

function withEtcdBootstrap(machine: Machine, plan: Plan, bootstrap: EtcdBootstrap): Plan {
  const changes = plan.changes.map((change): FileChange => {
    if (change.path !== ETCD_SETTINGS) return change
    const present = change.action === 'keep' ? machine.read(ETCD_SETTINGS) : null
    const text = withBootstrap(present ?? change.text, bootstrap)
    return { ...change, text, action: text === present ? 'keep' : 'write' }
  })
  return { ...plan, changes }
}

async function accountsOf(machine: Machine, changes: readonly FileChange[]): Promise<Accounts> {
  // getent fails if one of the users is missing, but still prints the other.
  const accounts = accountsIn((await machine.run('getent', ['passwd', 'ottla', 'etcd'])).output)
  for (const { reader } of changes) {
    if (reader !== null && accounts[reader] === undefined)
      throw new CommandError(`The user ${reader} does not exist. Run: useradd --system --user-group ${reader}`)
  }
  return accounts
}

function accountsIn(passwd: string): Accounts {
  const entries = passwd.matchAll(/^(ottla|etcd):[^:]*:(\d+):(\d+):/gm)
  return Object.fromEntries(Array.from(entries, ([, name, uid, gid]) => [name, { uid: Number(uid), gid: Number(gid) }]))
}

async function runningClusterId(context: CommandContext, { cluster, listener }: HostFile): Promise<string | null> {
  const bootstrap = cluster.hosts.map(({ name }) => `${name}:${PORTS.clients}`).join(',')
  const sasl = { mechanism: 'SCRAM-SHA-256', username: 'broker', password: cluster.passwords.broker } as const
  try {
    await using client = await context.openClient(bootstrap, { sasl, tls: tlsOf(listener) })
    return (await describeCluster(client, { signal: context.signal })).clusterId
  } catch (error) {
    context.streams.writeError(`Warning: Cannot ask the other brokers for the cluster id: ${errorMessageOf(error)}\n`)
    return null
  }
}

function etcdDataOf(machine: Machine): string {
  const configured = /^ETCD_DATA_DIR=["']?([^"'\n]+)/m.exec(machine.read(ETCD_SETTINGS) ?? '')?.[1]
  return resolve(configured ?? ETCD_DATA)
}

/** As for etcd itself, the write-ahead log decides. */
function hasEtcdData(machine: Machine): boolean {
  return machine.list(`${etcdDataOf(machine)}/member/wal`).some((name) => name.endsWith('.wal'))
}

/** Only the subdirectory is moved, because the data directory may be a mount point. */
async function replaceMember(context: CommandContext, { machine, file }: Target, plan: Replacement): Promise<void> {
  await systemctl(machine, 'stop', 'etcd')
  const data = etcdDataOf(machine)
  if (machine.list(data).includes('member')) {
    const aside = `${data}/member.replaced-${context.clock.wallMs()}`
    machine.rename(`${data}/member`, aside)
    await print(context, `Moved the old member's data to ${aside}\n`)
  }
  await new EtcdMembers(machine, file).replace(plan, context.signal)
  await print(context, `Replaced the etcd member ${file.host.name}\n`)
}

async function startServices({ machine, file }: Target): Promise<void> {
  await systemctl(machine, 'daemon-reload')
  if (isEtcdMember(file)) {
    // Without data, a running etcd is the empty one of Debian's package. A start completes only with a quorum.
    if (!hasEtcdData(machine)) await systemctl(machine, 'stop', 'etcd')
    await systemctl(machine, 'enable', 'etcd')
    await systemctl(machine, 'start', '--no-block', 'etcd')
  }
  await systemctl(machine, 'enable', 'ottla')
  await systemctl(machine, 'start', 'ottla')
}

async function showPlan(context: CommandContext, file: HostFile, plan: Plan): Promise<void> {
  for (const change of plan.changes.filter(({ action }) => action !== 'keep'))
    await print(context, `==> ${change.path} (${ownershipOf(change)})\n${withoutSecrets(change, file)}\n`)
  if (plan.replacement !== null) await print(context, `Would replace the etcd member ${file.host.name}.\n`)
  if (plan.startsServices) await print(context, `Would start ${isEtcdMember(file) ? 'etcd and ' : ''}ottla.\n`)
  await print(context, 'Nothing was changed.\n')
}

async function showChanges(context: CommandContext, { root }: Target, { changes, accounts }: Plan): Promise<void> {
  const written = changes.filter(({ action }) => action === 'write')
  const renewed = changes.filter(({ action }) => action === 'renew')
  const rows = written.map((change) => [join(root, change.path), ...ownershipOf(change).split(' ')])
  if (rows.length > 0) await print(context, table(['FILE', 'OWNER', 'MODE'], rows))
  for (const { path, text } of renewed) await print(context, `Renewed ${join(root, path)} until ${expiryOf(text)}\n`)
  for (const { path, keptBecause } of changes) {
    if (keptBecause !== undefined) await print(context, `Kept ${join(root, path)}, because ${keptBecause}\n`)
  }
  if (written.length + renewed.length === 0) await print(context, 'No file needs a change.\n')
  if ([...written, ...renewed].some(({ reader }) => reader !== null && accounts[reader] === undefined))
    await print(context, 'Only you can read the secrets for now. On the host, give the files these owners and modes.\n')
}
