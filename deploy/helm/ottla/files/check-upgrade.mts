/**
 * Decides whether an upgrade or a rollback may begin: `check-upgrade.mts START_SCRIPT UPGRADE`. It changes nothing in the cluster, and
 * contacts it only if brokers would be removed, so that an upgrade can repair a cluster that is down.
 */
import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'

interface Size {
  readonly brokers: number
  readonly brokersPerPod: number
  /** The chart's default of min.insync.replicas. */
  readonly minInSync: number
}

interface Upgrade extends Size {
  readonly isMinInSyncSet: boolean
  /** Whether the brokers' pods have labels or annotations of their own, for which an injector may add files and variables. */
  readonly mayHaveInjector: boolean
  /** The paths of the brokers' claims and disks, which this pod does not mount. */
  readonly unmounted: readonly string[]
  /** The directory below which the volumes are mounted, with a trailing slash. */
  readonly mounts: string
  /** The listeners whose certificates cert-manager may issue only during the upgrade. */
  readonly issued: readonly string[]
  /** How the operator runs `ottla`. */
  readonly ottla: string
}

interface Partition {
  readonly replicas: readonly number[]
}

interface DrainPlan {
  readonly moves: readonly { readonly from: readonly number[] }[]
  readonly running: readonly Partition[]
}

const SLOT_ID_STEP = 1000
const COMMAND_MS_MAX = 120_000
const OUTPUT_BYTES_MAX = 64 * 1_048_576
const MISSING_INPUT = /Cannot resolve \$\{|ENOENT|No such file/
const REJECTED = `Nothing was changed. To proceed without this check, pass --no-hooks to Helm.
If this was a rollback, Helm accepts no upgrade until a rollback has succeeded, such as one to the deployed revision.`

const [startScript, upgradeText] = process.argv.slice(2) as [string, string]
const upgrade: Upgrade = JSON.parse(upgradeText)
const read = (path: string): string => readFileSync(upgrade.mounts + path, 'utf8')
const filesIn = (path: string): string[] => readdirSync(upgrade.mounts + path).filter((name) => !name.startsWith('.'))

function run([command, ...args]: readonly string[]) {
  const limits = { timeout: COMMAND_MS_MAX, maxBuffer: OUTPUT_BYTES_MAX, killSignal: 'SIGKILL' } as const
  const { status, signal, stdout, stderr, error } = spawnSync(command!, args, { ...limits, encoding: 'utf8' })
  return { isDone: status === 0, output: stdout ?? '', errors: error?.message ?? signal ?? stderr.trim() }
}

/** Returns null before the installation, when Argo CD runs this hook too. */
function installedSize(): Size | null {
  if (filesIn('ottla/release').length > 0) {
    const number = (name: keyof Size) => Number(read(`ottla/release/${name}`))
    return { brokers: number('brokers'), brokersPerPod: number('brokersPerPod'), minInSync: number('minInSync') }
  }
  // The charts up to 0.6.0 have a file for each broker.
  const ids = filesIn('ottla/legacy').flatMap((name) => /^node\.id=(\d+)/.exec(read(`ottla/legacy/${name}`))?.[1] ?? [])
  const brokers = ids.filter((id) => Number(id) < SLOT_ID_STEP).length
  return brokers === 0 ? null : { brokers, brokersPerPod: ids.length / brokers, minInSync: brokers < 3 ? 1 : 2 }
}

function idsOf({ brokers, brokersPerPod }: Size): number[] {
  const length = brokers * brokersPerPod
  return Array.from({ length }, (_, index) => Math.floor(index / brokers) * SLOT_ID_STEP + (index % brokers))
}

/** Substitutes the files that a broker will have, but this pod has not. */
function writeSubstitutes(): void {
  if (existsSync(`${upgrade.mounts}zone`)) writeFileSync(`${upgrade.mounts}zone/name`, 'zone')
  for (const listener of upgrade.issued) {
    const directory = `${upgrade.mounts}tls/${listener}`
    for (const name of filesIn('tls/internal')) writeFileSync(`${directory}/${name}`, read(`tls/internal/${name}`))
    writeFileSync(`${directory}/tls-combined.pem`, `${read('tls/internal/tls.key')}\n${read('tls/internal/tls.crt')}`)
  }
}

function mayAffectOnlyThisPod(reason: string): boolean {
  if (!MISSING_INPUT.test(reason)) return false
  const paths = reason.match(/\/[^\s"':]*/g) ?? []
  const isNamed = (mount: string): boolean => paths.some((path) => `${path}/`.startsWith(mount.replace(/\/?$/, '/')))
  return upgrade.mayHaveInjector || upgrade.unmounted.some(isNamed)
}

function settingsProblem(): string | null {
  writeSubstitutes()
  const { isDone, errors } = run([startScript, '--check'])
  if (isDone) return null
  const reasons = errors.slice(Math.max(0, errors.search(/^ottla: /m))).split('\n')
  if (!reasons.every(mayAffectOnlyThisPod)) return `The brokers would not start with these settings:\n${errors}`
  console.error(`Cannot check the settings without a file or variable that only the brokers may have:\n${errors}`)
  return null
}

/** Helm keeps the default by itself. Tools that only render the chart cannot look it up. */
function minInSyncProblem({ minInSync }: Size): string | null {
  if (upgrade.isMinInSyncSet || upgrade.minInSync === minInSync) return null
  const change = `min.insync.replicas of the existing topics would change from ${minInSync} to ${upgrade.minInSync}`
  return `${change}. To keep it, add "min.insync.replicas: ${minInSync}" to the value "settings".`
}

/** Throws the command's message if it fails. */
function query<Result>(args: readonly string[]): Result {
  const { isDone, output, errors } = run(['ottla', ...args, '--json'])
  if (!isDone) throw new Error(errors)
  return JSON.parse(output)
}

/** The replicas of each partition that is moving, or that a drain would move. It leaves those of internal topics that fit nowhere else. */
function plannedPlacements(ids: readonly number[]): Partition[] {
  if (ids.length === 0) return []
  try {
    const { moves, running } = query<DrainPlan>(['cluster', 'drain', ...ids.map(String)])
    return [...moves.map(({ from }) => ({ replicas: from })), ...running]
  } catch (error) {
    const unregistered = Number(/Broker (\d+) does not exist/.exec(String(error))?.[1])
    if (!ids.includes(unregistered)) throw error
    return plannedPlacements(ids.filter((id) => id !== unregistered))
  }
}

function undrainedCount(ids: readonly number[]): number {
  if (ids.length === 0) return 0
  // A plan omits the partitions without a leader, because they cannot be moved.
  const partitions = [...plannedPlacements(ids), ...query<Partition[]>(['topic', 'list', '--without-leader'])]
  return partitions.filter(({ replicas }) => replicas.some((id) => ids.includes(id))).length
}

function drainProblem(ids: readonly number[]): string | null {
  const brokers = `${ids.length === 1 ? 'broker' : 'brokers'} ${ids.join(', ')}`
  const remedy = [
    'Drain first, and then try again:',
    ...ids.map((id) => `  ${upgrade.ottla} broker alter ${id} --set 'cordoned.log.dirs=*'`),
    `  ${upgrade.ottla} cluster drain ${ids.join(' ')} --execute`,
  ].join('\n')
  try {
    const count = undrainedCount(ids)
    if (count === 0) return null
    return `Cannot remove ${brokers}, with replicas of ${count} ${count === 1 ? 'partition' : 'partitions'}. ${remedy}`
  } catch (error) {
    return `Cannot remove ${brokers}, which may still have replicas:\n${(error as Error).message}\n${remedy}\nIf the cluster is down, repair it at its present size.`
  }
}

function problemsOf(installed: Size): string[] {
  const departing = new Set(idsOf(installed)).difference(new Set(idsOf(upgrade)))
  return [settingsProblem(), minInSyncProblem(installed), drainProblem([...departing])].filter((one) => one !== null)
}

const installed = installedSize()
const problems = installed === null ? [] : problemsOf(installed)
console.log(problems.length === 0 ? 'The change may proceed.' : [...problems, REJECTED].join('\n'))
process.exitCode = problems.length === 0 ? 0 : 1
