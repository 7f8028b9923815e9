/** A new namespace in a cluster that the caller has named. All commands run in it, and its disposal deletes it. */
import { randomUUID } from 'node:crypto'
import { type Finished, run, succeed } from '../../support/processes.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { CHART, isRolledOut, PATIENCE, type StatefulSet } from './release.ts'

/** Each poll starts kubectl. */
export const POLLING = { ...PATIENCE, intervalMs: 3000 }

export class GivenNamespace implements AsyncDisposable {
  readonly name = `ottla-test-${randomUUID().slice(0, 8)}`
  /** The options that direct kubectl and Helm to this namespace. */
  readonly options: readonly string[]

  private constructor(kubeconfig: string) {
    this.options = [`--kubeconfig=${kubeconfig}`, `--namespace=${this.name}`]
  }

  static async create(kubeconfig: string): Promise<GivenNamespace> {
    // These variables would take Helm to another cluster than the file names.
    for (const name of Object.keys(process.env)) if (name.startsWith('HELM_KUBE')) delete process.env[name]
    const namespace = new GivenNamespace(kubeconfig)
    const labels = { 'pod-security.kubernetes.io/enforce': 'restricted' }
    await namespace.add({ kind: 'Namespace', metadata: { name: namespace.name, labels } })
    return namespace
  }

  async kubectl(args: readonly string[], input = ''): Promise<string> {
    return String((await succeed('kubectl', [...this.options, ...args], { ...PATIENCE, input })).output)
  }

  async add(object: object): Promise<void> {
    await this.kubectl(['create', '--filename=-'], JSON.stringify({ apiVersion: 'v1', ...object }))
  }

  async list<Item>(kind: string): Promise<Item[]> {
    return JSON.parse(await this.kubectl(['get', kind, '--output=json'])).items
  }

  /** Runs `ottla` in the first broker's container. */
  ottla(args: readonly string[]): Promise<string> {
    return this.kubectl(['exec', 'ottla-broker-0', '--', 'ottla', ...args])
  }

  helm(args: readonly string[]): Promise<Finished> {
    return run('helm', [...this.options, ...args, '--timeout=9m'], PATIENCE)
  }

  /** Installs or upgrades, and waits until all pods are up to date and ready. */
  async deploy(values: readonly string[], chart = CHART): Promise<void> {
    const { exitCode, errors } = await this.helm(['upgrade', '--install', 'ottla', chart, ...values])
    if (exitCode !== 0) throw new Error(errors)
    await waitUntil(
      'the rollout',
      async () => (await this.list<StatefulSet>('statefulsets')).every(isRolledOut),
      POLLING,
    )
  }

  async [Symbol.asyncDispose](): Promise<void> {
    await this.kubectl(['delete', 'namespace', this.name, '--wait=false'])
    // A pod on a node without power would keep the namespace forever.
    await this.kubectl(['delete', 'pods', '--all', '--force', '--wait=false'])
  }
}
