/**
 * Takes one release under load through an upgrade from the last release, a typo, a lost node and scaling, with the
 * commands of docs/operate/kubernetes.md: `npm run interop -- chart-cluster`. See tests/README.md.
 */
import assert from 'node:assert/strict'
import { parseArgs } from 'node:util'
import { succeed } from '../../support/processes.ts'
import { releases } from '../../support/releases.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { waitUntil } from '../../support/wait-until.ts'
import type { SteadyClient } from '../hosts/steady-client.ts'
import { longestGapMs } from '../hosts/tally.ts'
import { GivenNamespace, POLLING } from './given-namespace.ts'
import { progress, verify } from './load.ts'
import type { Pod } from './objects.ts'
import { CHART, json, oldChartIn } from './release.ts'
import { CLIENT_POD, createSecrets, startClients, valuesFor } from './secured-release.ts'

const TEXT = { type: 'string', default: '' } as const
const { values: given } = parseArgs({
  options: {
    kubeconfig: TEXT,
    image: TEXT,
    'old-image': TEXT,
    'power-off': TEXT,
    librdkafka: { type: 'boolean', default: false },
  },
})
const VALUES = valuesFor(given.image)

/** Expects Helm to fail, and to leave the StatefulSets as they were. */
async function assertRejected(namespace: GivenNamespace, { args, reason }: { args: string[]; reason: RegExp }) {
  const generations = () => namespace.kubectl(['get', 'statefulsets', '--output=jsonpath={..metadata.generation}'])
  const before = await generations()
  const { exitCode, errors } = await namespace.helm(args)
  assert.equal(exitCode, 1)
  assert.match(await namespace.kubectl(['logs', 'job/ottla-check']), reason, errors)
  assert.equal(await generations(), before)
}

async function untilReady(namespace: GivenNamespace, pods: readonly string[]): Promise<void> {
  for (const pod of pods)
    for (const state of ['create', 'condition=Ready'])
      await namespace.kubectl(['wait', `--for=${state}`, `pod/${pod}`, '--timeout=9m'])
}

async function makeTypo(namespace: GivenNamespace): Promise<void> {
  const args = ['upgrade', 'ottla', CHART, ...VALUES, json('settings', { 'log.retention.hours': '7d' })]
  await assertRejected(namespace, { args, reason: /log\.retention\.hours/ })
  await namespace.kubectl(['delete', 'pod', 'ottla-broker-1'])
  await untilReady(namespace, ['ottla-broker-1'])
}

/** Without --power-off, the node keeps running, and only its pods and volumes are lost. */
async function loseNode(namespace: GivenNamespace): Promise<void> {
  const pods = (await namespace.list<Pod>('pods')).filter(
    ({ metadata, spec }) => spec.subdomain || metadata.name === CLIENT_POD,
  )
  const namesOf = (all: readonly Pod[]) => all.map(({ metadata }) => metadata.name).toSorted()
  const lost = Map.groupBy(pods, ({ spec }) => spec.nodeName)
    .values()
    .find((all) => /^ottla-broker-\d,ottla-etcd-\d$/.test(namesOf(all).join()))
  assert.ok(lost, 'No node has exactly one broker and one etcd member')
  const names = namesOf(lost)
  if (given['power-off'] !== '') {
    const node = lost[0]!.spec.nodeName!
    await succeed('sh', ['-c', given['power-off']], { env: { NODE: node } })
    await namespace.kubectl(['wait', '--for=condition=Ready=Unknown', `node/${node}`, '--timeout=5m'])
  }
  await namespace.kubectl(['delete', 'pvc', ...names.map((name) => `data-${name}`), '--wait=false'])
  await namespace.kubectl(['delete', 'pod', ...names, '--force'])
  await untilReady(namespace, names)
  assert.match(await namespace.kubectl(['logs', names[1]!, '-c', 'join']), /Replaced the member/)
  const plan = await namespace.kubectl(['exec', names[0]!, '--', 'sh', '-c', 'ottla cluster recover "$METADATA_STORE"'])
  assert.match(plan, /not on hold/)
}

async function scaleUp(namespace: GivenNamespace): Promise<void> {
  await namespace.deploy([...VALUES, '--set=brokers=5'])
  await namespace.ottla(['cluster', 'balance', '--execute'])
}

async function scaleDown(namespace: GivenNamespace): Promise<void> {
  const reason = /with replicas of .* ottla cluster drain 3 4 --execute/s
  await assertRejected(namespace, { args: ['upgrade', 'ottla', CHART, ...VALUES], reason })
  await assertRejected(namespace, { args: ['rollback', 'ottla', '2'], reason })
  // Helm leaves a rejected rollback pending. Revision 2 has three brokers, and revision 4 is deployed.
  const { exitCode, errors } = await namespace.helm(['rollback', 'ottla', '4'])
  assert.equal(exitCode, 0, errors)
  for (const id of ['3', '4']) await namespace.ottla(['broker', 'alter', id, '--set', 'cordoned.log.dirs=*'])
  await namespace.ottla(['cluster', 'drain', '3', '4', '--execute'])
  await namespace.deploy(VALUES)
  await namespace.ottla(['broker', 'unregister', '3', '4'])
}

const STEPS: Readonly<Record<string, (namespace: GivenNamespace) => Promise<void>>> = {
  upgrade: (namespace) => namespace.deploy(VALUES),
  typo: makeTypo,
  'lost node': loseNode,
  'three to five': scaleUp,
  'five to three': scaleDown,
}

async function runSteps(namespace: GivenNamespace, clients: readonly SteadyClient[]): Promise<void> {
  const isInSync = async () =>
    JSON.parse(await namespace.ottla(['topic', 'list', '--under-replicated', '--json'])).length === 0
  await progress(clients)
  for (const [name, step] of Object.entries(STEPS)) {
    const fromMs = Date.now()
    await step(namespace)
    await waitUntil('all replicas to be in sync', isInSync, POLLING)
    await progress(clients)
    assert.match(await namespace.ottla(['broker', 'describe', '0']), /^min\.insync\.replicas +2\b/m)
    const untilMs = Date.now()
    const pauses = clients.map(
      ({ topic, acked }) =>
        `${topic} ${longestGapMs(
          acked.map(({ atMs }) => atMs),
          { fromMs, untilMs },
        )} ms`,
    )
    console.log(
      `${name}: ${Math.round((untilMs - fromMs) / 1000)} s; longest pause of all writes: ${pauses.join(', ')}`,
    )
  }
  await Promise.all(clients.map((client) => client.finish()))
  for (const client of clients) console.log(await verify(client, namespace))
}

async function runRelease(namespace: GivenNamespace): Promise<void> {
  using directory = new TempDirectory('chart')
  await using stack = new AsyncDisposableStack()
  const credentials = await createSecrets(namespace)
  const last = releases().at(-1)!
  await namespace.deploy(valuesFor(given['old-image']), await oldChartIn(directory, last.commit))
  console.log(`Installed ${last.name} in the namespace ${namespace.name}`)
  const clients = await startClients(namespace, {
    image: given.image,
    credentials,
    directory,
    hasLibrdkafka: given.librdkafka,
  })
  await runSteps(
    namespace,
    clients.map((client) => stack.use(client)),
  )
}

async function main(): Promise<number> {
  if (given.kubeconfig === '' || ![given.image, given['old-image']].every((image) => /:[\w.-]+$/.test(image))) {
    console.error(
      'Name a cluster with --kubeconfig FILE, and its images with --image NAME:TAG and --old-image NAME:TAG',
    )
    return 2
  }
  await using namespace = await GivenNamespace.create(given.kubeconfig)
  const interrupted = Promise.withResolvers<never>()
  for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, interrupted.reject)
  try {
    await Promise.race([runRelease(namespace), interrupted.promise])
    return 0
  } catch (error) {
    console.error(error)
    console.error(await namespace.kubectl(['get', 'pods', '--output=wide']))
    const pods = '--selector=app.kubernetes.io/name=ottla'
    console.error(await namespace.kubectl(['logs', pods, '--all-containers', '--prefix', '--ignore-errors']))
    return 1
  }
}

process.exit(await main())
