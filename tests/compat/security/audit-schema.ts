/**
 * Validates audit events against OCSF. The Python package ocsf-json-schema contains the schema that OCSF publishes for
 * each version, and converts it to JSON Schemas that reject unknown attributes.
 */
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { encodeEvent, OCSF_VERSION, type Occurrence, untilAudited } from '@ottla/broker/testing/audit-events.ts'
import { AuditedCluster, administer, saslOf } from '@ottla/broker/testing/audited-apis.ts'
import { listGroupOffsets } from '@ottla/client/admin'
import { administerOverHttp, basic, send, startWithServices } from '@ottla/server/testing/audited-routes.ts'
import { assertAtLeast } from '../../support/least-work.ts'
import { TempDirectory } from '../../support/temp-directory.ts'
import { VENV_PYTHON } from '../../support/virtual-environment.ts'

const VALIDATE = `
import collections, json, sys
from jsonschema import Draft202012Validator
from ocsf_json_schema import OcsfJsonSchemaEmbedded, get_ocsf_schema
ocsf = OcsfJsonSchemaEmbedded(get_ocsf_schema(version=sys.argv[1]))
validators, counts, errors = {}, collections.Counter(), []
for event in json.load(sys.stdin):
    name = ocsf.lookup_class_name_from_uid(class_uid=event['class_uid'])
    if name not in validators:
        validators[name] = Draft202012Validator(ocsf.get_class_schema(class_name=name, profiles=[]))
    counts[name] += 1
    errors += [f'{name} {error.json_path}: {error.message[:200]}' for error in validators[name].iter_errors(event)]
print(json.dumps({'counts': counts, 'errors': errors}))
`

using directory = new TempDirectory('ocsf')
const python = directory.of('venv', 'bin', 'python')
execFileSync(VENV_PYTHON, ['-m', 'venv', directory.of('venv')])
execFileSync(python, [
  '-m',
  'pip',
  'install',
  '--quiet',
  '--disable-pip-version-check',
  'ocsf-json-schema==1.2.0',
  'jsonschema>=4,<5',
])

function validate(events: readonly object[]): { counts: object; errors: string[] } {
  return JSON.parse(
    execFileSync(python, ['-c', VALIDATE, OCSF_VERSION], { input: JSON.stringify(events), encoding: 'utf8' }),
  )
}

await using started = await startWithServices()
await using connections = new AuditedCluster()
const { broker } = started
const client = await connections.client(broker, 'root')
await listGroupOffsets(client, 'g')
await administerOverHttp(broker)
await administer(broker, await connections.connect(broker, saslOf('root')))
await send(broker, 'POST /api/v1/topics', { body: { name: 'denied' }, as: basic('ann') })
await send(broker, 'POST /api/v1/topics/auto/records', { body: { value: null } })
await send(broker, 'GET /api/v1/topics/auto/records')
await send(broker, 'POST /api/v1/topics/auto/records', { body: { value: null }, as: basic('ann') })
await send(broker, 'GET /api/v1/topics', { as: basic('mallory') })
const real = await untilAudited(client, 'User:ANONYMOUS Logon HTTP Failure')

// These need a fault, a shutdown or the end of an interval.
const run = { id: 'run', brokerId: 1 }
const actor = {
  principal: 'User:ann',
  fullName: 'Ann Lee',
  groups: new Set(['Group:ops']),
  address: '2001:db8::7',
  port: 4000,
  clientId: 'app',
  listener: 'CLIENT',
}
const others: Occurrence[] = [
  { kind: 'stop' },
  { kind: 'login', actor, login: { mechanism: 'TLS', failure: null } },
  {
    kind: 'action',
    actor,
    action: {
      operation: 'DeleteTopics',
      activity: 'delete',
      resource: { type: 'topic', name: 't' },
      status: 'unknown',
      code: 'REQUEST_TIMED_OUT',
    },
  },
  ...(['EVENTS_LOST', 'EVENTS_MAY_BE_LOST', 'EVENTS_NOT_ITEMIZED'] as const).map(
    (code) => ({ kind: 'gap', gap: { code, message: 'm', run } }) as const,
  ),
]
const encoded = others.map((what) =>
  JSON.parse(`${encodeEvent({ what, timeMs: 2, sinceMs: 1, count: 7 }, { clusterId: 'c', run, sequence: 0 })}`),
)

const { counts, errors } = validate([...real, ...encoded])
assert.deepEqual(errors, [])
assertAtLeast(10, { 'stored events': real.length })
const broken = [
  { ...real[0], extra: 1 },
  { ...real[0], time: undefined },
  { ...encoded[1], src_endpoint: { ip: 'host' } },
]
for (const event of broken) assert.notDeepEqual(validate([event]).errors, [], 'the validator accepts a broken event')
console.log(`${real.length} stored and ${encoded.length} encoded events are valid in OCSF ${OCSF_VERSION}:`, counts)
