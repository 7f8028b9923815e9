/** Implements `ottla setup install`: reads the host file, and shows the plan, the changes and the state of the host. */
import { join, resolve } from 'node:path'
import { assert, decodeText } from '@ottla/base'
import { describeCluster } from '@ottla/client/admin'
import * as setup from '@ottla/setup'
import { type CommandContext, print } from '../context.ts'
import { untilAborted } from '../input/interruption.ts'
import { fields, table } from '../output/output.ts'

export interface InstallOptions {
  readonly replace?: boolean
  readonly dryRun?: boolean
  readonly root?: string
}

const HOST_FILE_BYTES_MAX = 2 ** 22

export async function install(context: CommandContext, path: string, options: InstallOptions): Promise<void> {
  assert(context.openMachine !== undefined, 'The context has a machine')
  const { signal, streams } = context
  const target: setup.Target = {
    machine: await context.openMachine(),
    file: await readHostFile(context, path),
    job: options.root !== undefined ? 'stage' : options.replace === true ? 'replace' : 'install',
    root: options.root === undefined ? '/' : resolve(options.root),
    signal,
    print: (text) => print(context, text),
    warn: (text) => streams.writeError(text),
    async clusterIdAt(bootstrap, access) {
      await using client = await context.openClient(bootstrap, access)
      return (await describeCluster(client, { signal })).clusterId
    },
  }
  const plan = await setup.planInstallation(target)
  if (options.dryRun === true) return await print(context, planText(target, plan))
  const report = await setup.install(target, plan, () => print(context, changesText(target, plan)))
  if (report === null) return
  await print(context, fields(report.states))
  if (report.error !== null) throw report.error
  await print(context, report.advice.map((line) => `${line}\n`).join(''))
}

async function readHostFile({ streams, signal }: CommandContext, path: string): Promise<setup.HostFile> {
  let bytes = Buffer.alloc(0)
  for await (const chunk of untilAborted(path === '-' ? streams.input() : streams.file(path), signal)) {
    bytes = Buffer.concat([bytes, chunk])
    if (bytes.length > HOST_FILE_BYTES_MAX) break
  }
  const name = path === '-' ? 'standard input' : path
  return setup.parseHostFile(decodeText(bytes, name), name)
}

function planText({ file }: setup.Target, { changes, replacement, startsServices }: setup.Plan): string {
  let text = ''
  for (const change of changes.filter(({ action }) => action !== 'keep'))
    text += `==> ${change.path} (${setup.ownershipOf(change)})\n${setup.withoutSecrets(change, file)}\n`
  if (replacement !== null) text += `Would replace the etcd member ${file.host.name}.\n`
  if (startsServices) text += `Would start ${setup.isEtcdMember(file) ? 'etcd and ottla' : 'ottla'}.\n`
  return `${text}Nothing was changed.\n`
}

function changesText({ root }: setup.Target, { changes, accounts }: setup.Plan): string {
  const changed = changes.filter(({ action }) => action !== 'keep')
  const written = changed.filter(({ action }) => action === 'write')
  const rows = written.map((change) => [join(root, change.path), ...setup.ownershipOf(change).split(' ')])
  let text = rows.length > 0 ? table(['FILE', 'OWNER', 'MODE'], rows) : ''
  for (const change of changed.filter(({ action }) => action === 'renew'))
    text += `Renewed ${join(root, change.path)} until ${setup.expiryOf(change.text)}\n`
  for (const { path, keptBecause } of changes)
    if (keptBecause !== undefined) text += `Kept ${join(root, path)}, because ${keptBecause}\n`
  if (changed.length === 0) text += 'No file needs a change.\n'
  if (changed.some(({ reader }) => reader !== null && accounts[reader] === undefined))
    text += 'Only you can read the secrets for now. On the host, give the files these owners and modes.\n'
  return text
}
