/** Decides everything that an installation does, and changes nothing. */
import { join } from 'node:path'
import { errorMessageOf } from '@ottla/base'
import { askOthers, checkCluster, checkInstalledHost } from './cluster-checks.ts'
import { etcdSetting, hasEtcdData } from './etcd-data.ts'
import { EtcdMembers, type Replacement } from './etcd-members.ts'
import { type Accounts, type FileChange, isMarked, planFiles } from './file-changes.ts'
import { CLUSTER_ID_FILE, checkHost, checkStaging } from './host-checks.ts'
import type { Machine, Target } from './machine.ts'
import { planRestarts } from './rotated-services.ts'
import { type ServiceName, serviceOf } from './services.ts'
import { SetupError } from './setup-error.ts'
import { ETCD_SETTINGS, type EtcdBootstrap, isEtcdMember, withBootstrap } from './system-files.ts'

export interface Plan {
  readonly changes: readonly FileChange[]
  readonly accounts: Accounts
  readonly startsServices: boolean
  /** The running services that a rotation needs restarted at once. */
  readonly restarts: readonly ServiceName[]
  readonly replacement: Replacement | null
}

export function planInstallation(target: Target): Promise<Plan> {
  return (target.job === 'stage' ? planStaging(target) : planHost(target)).catch((error) => {
    throw new Error(`${errorMessageOf(error)}\nNothing was changed.`, { cause: error })
  })
}

/** Files below another root get their owners only if that root has the users, as an image does. */
async function planStaging(target: Target): Promise<Plan> {
  const { machine, root } = target
  if (!isMarked(target)) checkStaging(target)
  const changes = await planFiles(target, { isComplete: false })
  const accounts = machine.isRoot ? accountsIn(machine.read(join(root, 'etc/passwd')) ?? '') : {}
  return { changes, accounts, startsServices: false, restarts: [], replacement: null }
}

/**
 * The installation is complete once the broker has recorded its cluster. A later run then starts nothing, because the
 * operator may have stopped the broker for a restore, or removed it from the cluster.
 */
async function planHost(target: Target): Promise<Plan> {
  const { machine, file, job } = target
  if (!machine.isRoot)
    throw new SetupError('Run this command as root, or write the files elsewhere with --root', 'not-root')
  const isFirstRun = !isMarked(target)
  const [ottla, etcd] = await Promise.all([serviceOf(machine, 'ottla'), serviceOf(machine, 'etcd')])
  const isComplete = !isFirstRun && machine.read(CLUSTER_ID_FILE) !== null
  const changes = await planFiles(target, { isComplete })
  if (isComplete) await checkInstalledHost(target, changes)
  else {
    const answers = await askOthers(target, changes)
    const running = answers.values().find((answer) => answer.type === 'answered')
    await checkHost({ ...target, ottla, etcd, isFirstRun, running })
    await checkCluster(target, { changes, answers })
  }
  const restarts = isComplete ? await planRestarts(target, changes) : []
  const plan = {
    changes,
    accounts: await accountsOf(machine, changes),
    startsServices: !isComplete,
    restarts,
    replacement: null,
  }
  if (!isEtcdMember(file)) return plan
  const members = new EtcdMembers(machine, file)
  if (job === 'install') {
    if (hasEtcdData(machine)) return plan
    const bootstrap = await members.bootstrap({ hasBrokerJoined: isComplete })
    return isComplete ? plan : withEtcdBootstrap(machine, plan, bootstrap)
  }
  // If an earlier replacement has come as far as starting its member, this run only finishes it.
  const hasJoined = etcdSetting(machine, 'ETCD_INITIAL_CLUSTER_STATE') === 'existing'
  if (hasJoined && etcd.isRunning && hasEtcdData(machine)) return plan
  const replacement = await members.planReplacement()
  return {
    ...withEtcdBootstrap(machine, plan, replacement.bootstrap),
    startsServices: true,
    restarts: restarts.filter((name) => name !== 'etcd'),
    replacement,
  }
}

function withEtcdBootstrap(machine: Machine, plan: Plan, bootstrap: EtcdBootstrap): Plan {
  const changes = plan.changes.map((change): FileChange => {
    if (change.path !== ETCD_SETTINGS) return change
    const text = withBootstrap(change.text, bootstrap)
    const isRewritten = change.action === 'keep' && text !== machine.read(ETCD_SETTINGS)
    return { ...change, text, action: isRewritten ? 'write' : change.action }
  })
  return { ...plan, changes }
}

async function accountsOf(machine: Machine, changes: readonly FileChange[]): Promise<Accounts> {
  // getent fails if one of the users is missing, but still prints the other.
  const accounts = accountsIn((await machine.run('getent', ['passwd', 'ottla', 'etcd'])).output)
  for (const { reader } of changes) {
    if (reader !== null && accounts[reader] === undefined)
      throw new Error(`The user ${reader} does not exist. Run: useradd --system --user-group ${reader}`)
  }
  return accounts
}

function accountsIn(passwd: string): Accounts {
  const entries = passwd.split('\n').map((line) => line.split(':'))
  return Object.fromEntries(entries.map(([name, , uid, gid]) => [name, { uid: Number(uid), gid: Number(gid) }]))
}
