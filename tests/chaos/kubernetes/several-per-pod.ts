/** Grows an installation of the last release to two brokers in each pod, and drains a node. */
import assert from 'node:assert/strict'
import { releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import { oldChartIn, PATIENCE, Release } from './release.ts'
import type { RunningPod } from './running-pod.ts'
import type { TestCluster } from './test-cluster.ts'

const IDS = [0, 1, 2, 1000, 1001, 1002]

export async function severalPerPod(cluster: TestCluster): Promise<string> {
  using directory = new TempDirectory('several')
  await using release = await Release.prepare(cluster, 'several')
  await release.deploy(['--set=etcd.enabled=true,brokers=3'], await oldChartIn(directory, releases().at(-1)!.commit))
  await release.ottla(['topic', 'create', 'old', '--partitions', '6'])
  await release.ottla(['produce', 'old'], 'first\n')
  await release.deploy(['--reuse-values', '--set=brokersPerPod=2'])
  await release.ottla(['cluster', 'balance', '--execute'])
  await release.ottla(['topic', 'create', 'new', '--partitions', '6'])
  for (const topic of ['old', 'new']) await assertSpread(release, topic)
  await drainNode(release)
  assert.equal(await release.ottla(['consume', 'old']), 'first\n')
  return ''
}

/** Every broker has a replica, and every partition has one replica in each pod. */
async function assertSpread(release: Release, topic: string): Promise<void> {
  const [{ partitions }] = JSON.parse(await release.ottla(['topic', 'describe', topic, '--json']))
  const replicas: number[][] = partitions.map((partition: { replicas: number[] }) => partition.replicas)
  assert.deepEqual(new Set(replicas.flat()), new Set(IDS))
  for (const ids of replicas) assert.deepEqual(ids.map((id) => id % 1000).toSorted(), [0, 1, 2])
}

/** One eviction takes all brokers off the node. No other is allowed until they are in sync, on a spare node. */
async function drainNode(release: Release): Promise<void> {
  const { cluster } = release
  const { plane } = cluster
  const [first, second, drained] = cluster.pods('broker') as [RunningPod, RunningPod, RunningPod]
  const evict = ({ path, pod }: RunningPod, query = '') =>
    plane.call(`POST ${path}/eviction${query}`, {
      apiVersion: 'policy/v1',
      kind: 'Eviction',
      metadata: { name: pod.metadata.name },
    })
  const mayEvict = (pod: RunningPod) =>
    evict(pod, '?dryRun=All').then(
      () => true,
      () => false,
    )
  const node = `/api/v1/nodes/${drained.pod.spec.nodeName}`
  await using stack = new AsyncDisposableStack()
  await plane.call(`PATCH ${node}`, { spec: { unschedulable: true } })
  stack.defer(async () => void (await plane.call(`PATCH ${node}`, { spec: { unschedulable: false } })))
  await waitUntil('the budget to allow an eviction', () => mayEvict(drained), PATIENCE)
  await evict(drained)
  await assert.rejects(evict(second), /429/)
  await waitUntil('the pod to stop', () => !cluster.pods('broker').includes(drained), PATIENCE)
  await release.ottla(['produce', 'new'], 'during\n')
  await assert.rejects(evict(first), /429/)
  await plane.addNode('spare', 'a')
  stack.defer(async () => void (await plane.call('DELETE /api/v1/nodes/spare')))
  await waitUntil('the budget to allow the next eviction', () => mayEvict(second), PATIENCE)
  assert.equal(cluster.pods('broker')[2]!.pod.spec.nodeName, 'spare')
  assert.doesNotMatch(await release.ottla(['topic', 'list', '--under-replicated']), /\b(old|new)\b/)
  assert.equal(await release.ottla(['consume', 'new']), 'during\n')
}
