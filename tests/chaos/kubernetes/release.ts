/** One release of the chart in its own namespace, which enforces the `restricted` pod security standard. */
import { REPOSITORY, succeed } from '../../support/processes.ts'
import type { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { TestCluster } from './test-cluster.ts'

export const CHART = `${REPOSITORY}deploy/helm/ottla`
export const THREE_BROKERS = `--values=${REPOSITORY}deploy/helm/examples/three-brokers.yaml`
export const PRODUCTION = `--values=${REPOSITORY}deploy/helm/examples/production.yaml`
export const PATIENCE = { timeoutMs: 600_000, intervalMs: 500 }
/** Release 0.3.0, the first with the chart. */
const OLD_REVISION = '8a7fb3eac'

export const json = (name: string, value: unknown) => `--set-json=${name}=${JSON.stringify(value)}`

/** Extracts the chart of a release, by default 0.3.0, from the Git history, and returns its path. */
export async function oldChartIn(directory: TempDirectory, revision = OLD_REVISION): Promise<string> {
  const archive = directory.of('chart.tgz')
  const args = ['archive', '--prefix=ottla/', `--output=${archive}`, `${revision}:deploy/helm/ottla`]
  await succeed('git', args, { cwd: REPOSITORY })
  await succeed('tar', ['--extract', `--file=${archive}`, `--directory=${directory.path}`])
  return directory.of('ottla')
}

export interface StatefulSet {
  readonly metadata: { readonly generation: number }
  readonly spec: { readonly replicas: number }
  readonly status: { observedGeneration?: number; updatedReplicas?: number; readyReplicas?: number; replicas: number }
}

export function isRolledOut({ metadata, spec, status }: StatefulSet): boolean {
  const counts = [status.replicas, status.updatedReplicas, status.readyReplicas]
  return status.observedGeneration === metadata.generation && counts.every((count) => count === spec.replicas)
}

export class Release implements AsyncDisposable {
  readonly cluster: TestCluster
  readonly namespace: string

  private constructor(cluster: TestCluster, namespace: string) {
    this.cluster = cluster
    this.namespace = namespace
  }

  static async prepare(cluster: TestCluster, name: string): Promise<Release> {
    const labels = {
      'pod-security.kubernetes.io/enforce': 'restricted',
      'pod-security.kubernetes.io/warn': 'restricted',
    }
    await cluster.plane.call('POST /api/v1/namespaces', { metadata: { name, labels } })
    return new Release(cluster, name)
  }

  /** Helm's arguments to install or upgrade this release. */
  helm(values: readonly string[], chart = CHART): string[] {
    return ['upgrade', '--install', 'ottla', chart, `--namespace=${this.namespace}`, '--timeout=5m', ...values]
  }

  /** Installs or upgrades, and waits until all pods are up to date and ready. */
  async deploy(values: readonly string[], chart = CHART): Promise<void> {
    await this.cluster.plane.succeed('helm', this.helm(values, chart))
    await this.rolledOut()
  }

  async rolledOut(): Promise<void> {
    const path = `/apis/apps/v1/namespaces/${this.namespace}/statefulsets`
    await waitUntil(
      'the rollout',
      async () => (await this.cluster.plane.list<StatefulSet>(path)).every(isRolledOut),
      PATIENCE,
    )
  }

  /** Runs `ottla` in the first broker's container. */
  async ottla(args: readonly string[], input = ''): Promise<string> {
    const [command, ...rest] = this.cluster.pods('broker')[0]!.exec(['ottla', ...args])
    return (await succeed(command!, rest, { input })).output.toString()
  }

  async [Symbol.asyncDispose](): Promise<void> {
    const { cluster } = this
    await cluster.plane.succeed('kubectl', ['delete', 'statefulsets,jobs', '--all', `--namespace=${this.namespace}`])
    await waitUntil(
      'the pods to stop',
      () => cluster.pods('broker').length + cluster.pods('etcd').length === 0,
      PATIENCE,
    )
  }
}
