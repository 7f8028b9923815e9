/** Tests the manifests in deploy/kubernetes. They have not been deployed to a real cluster. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { settingsFromEnvironment } from '@ottla/config'
import { needs } from '../support/debian.ts'
import { PYTHON, REPOSITORY, run } from '../support/processes.ts'

const FOLDER = `${REPOSITORY}deploy/kubernetes`
const CHECK = [`${REPOSITORY}tests/compat/check-manifests.py`, `${REPOSITORY}tests/support/fixtures/kubernetes.json`]

test('the manifests use only fields that Kubernetes defines', await needs('python3-jsonschema'), async () => {
  const files = readdirSync(FOLDER).map((name) => `${FOLDER}/${name}`)
  assert.equal(files.length, 2)
  const { output, errors, exitCode } = await run(PYTHON, [...CHECK, ...files])
  assert.equal(exitCode, 0, `${output}${errors}`)
})

test('each KAFKA_… environment variable in the manifests maps to a broker setting', () => {
  const names = readFileSync(`${FOLDER}/ottla.yaml`, 'utf8').match(/\bKAFKA_\w+/g)!
  const { settings, others } = settingsFromEnvironment(Object.fromEntries(names.map((name) => [name, 'x'])))
  assert.deepEqual([Object.keys(settings).toSorted(), others], [['advertised.listeners', 'log.dirs'], []])
})
