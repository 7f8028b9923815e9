/**
 * Tests what can be tested in deploy/ without Helm, Kubernetes or Docker. `npm run interop -- chart` installs the
 * chart.
 */
import assert from 'node:assert/strict'
import { globSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { settingsFromEnvironment } from '@ottla/config'
import { parse } from 'yaml'
import { needs } from '../../support/debian.ts'
import { PYTHON, REPOSITORY, run } from '../../support/processes.ts'

const DEPLOY = `${REPOSITORY}deploy/`
const read = (path: string): string => readFileSync(DEPLOY + path, 'utf8')

test('the manifests use only fields that Kubernetes defines', await needs('python3-jsonschema'), async () => {
  const check = [
    `${REPOSITORY}tests/compat/deploy/check-manifests.py`,
    `${REPOSITORY}tests/support/fixtures/kubernetes.json`,
  ]
  const files = globSync(`${DEPLOY}kubernetes/*`)
  assert.equal(files.length, 2)
  const { output, errors, exitCode } = await run(PYTHON, [...check, ...files])
  assert.equal(exitCode, 0, `${output}${errors}`)
})

test('the chart and the manifests have the version of the package', () => {
  const { version } = JSON.parse(read('../package.json'))
  const chart = parse(read('helm/ottla/Chart.yaml'))
  assert.deepEqual([chart.version, chart.appVersion], [version, version])
  for (const name of ['one-broker', 'three-brokers']) {
    const message = 'Run npm run record -- chart-manifests'
    assert.ok(read(`kubernetes/${name}.yaml`).includes(`"localhost/ottla:${version}"`), message)
  }
})

test('no file pulls an image that a stranger could publish', () => {
  const files = globSync('{compose,kubernetes}/*.yaml', { cwd: DEPLOY })
  const images = files.flatMap((path) => Array.from(read(path).matchAll(/^ *image: "?([^:\n]+)/gm), ([, name]) => name))
  images.push(parse(read('helm/ottla/values.yaml')).image.repository)
  assert.deepEqual(new Set(images), new Set(['localhost/ottla', 'quay.io/coreos/etcd']))
})

test('each variable of the Compose files is a broker setting', () => {
  const names = globSync('compose/*.yaml', { cwd: DEPLOY }).flatMap((path) => read(path).match(/\bKAFKA_\w+/g)!)
  const { others, misspelt } = settingsFromEnvironment(Object.fromEntries(names.map((name) => [name, 'x'])))
  assert.deepEqual([...others, ...misspelt], [])
})

test('the schema of the chart has a rule for each value', () => {
  const { properties } = JSON.parse(read('helm/ottla/values.schema.json'))
  const values = parse(read('helm/ottla/values.yaml'))
  assert.deepEqual(Object.keys(properties).toSorted(), [...Object.keys(values), 'enabled', 'global'].toSorted())
})
