/**
 * Checks that the API server accepts each documented variant, both as new objects and as an update of the objects of
 * release 0.3.0.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { parse, stringify } from 'yaml'
import { REPOSITORY } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { CHART, json, oldChartIn, PRODUCTION, Release, THREE_BROKERS } from './release.ts'
import type { TestCluster } from './test-cluster.ts'

/** No volume has this class, so no pod starts. */
const WITHOUT_PODS = '--set=storage.className=none,etcd.storage.className=none'
const NODE_PORTS = { enabled: true, type: 'NodePort', allowAnonymous: true, brokers: [{ host: 'a', port: 30_200 }] }
/** Values that both charts accept. The additions from the manual go on top of the last entry. */
const VARIANTS: readonly (readonly string[])[] = [
  [],
  ['--set=etcd.url=etcd://etcd.example:2379/ottla,podLabels.a=b,podAnnotations.c=d', json('external', NODE_PORTS)],
  [THREE_BROKERS],
  [THREE_BROKERS, PRODUCTION],
]
/** A Helm upgrade must refuse these values. */
const FIXED_AT_INSTALLATION = /^ *(nameOverride|fullnameOverride|internal):/m

export async function acceptedUpdates(cluster: TestCluster): Promise<string> {
  using directory = new TempDirectory('updates')
  await using release = await Release.prepare(cluster, 'updates')
  const { plane } = cluster
  const old = await oldChartIn(directory)
  const upgrade = (values: readonly string[], chart = CHART) =>
    release.helm([...values, WITHOUT_PODS, '--no-hooks'], chart)
  const inNamespace = `--namespace=${release.namespace}`
  /** This includes the Job, which Helm creates only as a hook. */
  const create = async (values: readonly string[]) => {
    const text = await plane.succeed('helm', ['template', 'fresh', CHART, inNamespace, ...values])
    const file = directory.write('objects.yaml', [text])
    await plane.succeed('kubectl', ['create', '--dry-run=server', '--validate=strict', '--filename', file])
  }
  for (const values of VARIANTS) {
    await plane.succeed('helm', ['uninstall', 'ottla', inNamespace, '--ignore-not-found'])
    await create(values)
    await plane.succeed('helm', upgrade(values, old))
    // This renders the templates with the old chart's defaults, which lack all newer values.
    await plane.succeed('helm', upgrade(['--reuse-values']))
    await plane.succeed('helm', upgrade(values))
  }
  const additions = valuesInManual()
  for (const text of additions) {
    const values = [...VARIANTS.at(-1)!, `--values=${directory.write('values.yaml', [text])}`]
    await create(values)
    if (!FIXED_AT_INSTALLATION.test(text)) await plane.succeed('helm', upgrade(values))
    else assert.match((await plane.attempt('helm', upgrade(values))).errors, /Cannot (rename|change)/)
  }
  await plane.succeed('helm', ['uninstall', 'ottla', inNamespace])
  return `${VARIANTS.length} variants, and ${additions.length} examples of the manual`
}

/** The YAML blocks of the Kubernetes page. An example for a parent chart has the values below the key `ottla`. */
function valuesInManual(): string[] {
  const page = readFileSync(`${REPOSITORY}docs/operate/kubernetes.md`, 'utf8')
  return Array.from(page.matchAll(/^```yaml\n(.*?)^```/gms), ([, text]) => text!).flatMap((text) => {
    const { dependencies, ottla } = parse(text)
    if (dependencies !== undefined) return []
    return ottla === undefined ? text : stringify(ottla)
  })
}
