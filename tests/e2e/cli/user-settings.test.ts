/** Tests `ottla user settings` on a listener with TLS and SCRAM. */
import assert from 'node:assert/strict'
import { after, test } from 'node:test'
import { selfSigned } from '@ottla/base/testing/certificates.ts'
import { Broker } from '@ottla/broker'
import { openClient } from '@ottla/client'
import { describeCluster } from '@ottla/client/admin'
import { OTTLA, run } from '../../support/processes.ts'
import { TempDirectory } from '../../support/temp-directory.ts'

const PASSWORD = 'a"b\\c $x é=,;#'
const directory = new TempDirectory('user-settings')
const { key, chain } = selfSigned('broker')
const ca = directory.write('ca.pem', [chain])
const broker = await Broker.start({
  storage: 'memory',
  addScram: ['SCRAM-SHA-256=[name=admin,password=admins-secret]'],
  settings: {
    listeners: 'SASL_SSL://127.0.0.1:0',
    'inter.broker.listener.name': 'SASL_SSL',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-256,SCRAM-SHA-512',
    'sasl.mechanism.inter.broker.protocol': 'SCRAM-SHA-256',
    'ssl.keystore.type': 'PEM',
    'ssl.keystore.location': directory.write('broker.pem', [key, chain]),
  },
})
after(async () => {
  await broker[Symbol.asyncDispose]()
  directory[Symbol.dispose]()
})
const admin = directory.write('admin.properties', [
  `bootstrap.servers=${broker.bootstrap}`,
  'security.protocol=SASL_SSL',
  `ssl.ca.location=${ca}`,
  'sasl.mechanism=SCRAM-SHA-256',
  'sasl.username=admin',
  'sasl.password=admins-secret',
])
async function ottla(args: readonly string[], { code = 0, input = '' } = {}): Promise<string> {
  const { exitCode, output, errors } = await run(OTTLA, args, { input })
  assert.equal(exitCode, code, errors)
  return code === 0 ? `${output}` : errors
}
const asAdmin = ['--command-config', admin]
const withPassword = ['--password-file', directory.write('password', [`\ufeff${PASSWORD}\r`, ''])]
await ottla(['user', 'set', 'shop', '--mechanism', 'SCRAM-SHA-512', ...asAdmin], { input: `${PASSWORD}\n` })

const settingsFor = (client: string, more = withPassword) =>
  ottla(['user', 'settings', 'shop', '--for', client, ...asAdmin, ...more])

test("the printed files connect on their own, with the user's mechanism and any password", async () => {
  const librdkafka = Object.entries(JSON.parse(await settingsFor('librdkafka')))
  assert.equal(new Map(librdkafka).get('sasl.password'), PASSWORD)
  assert.equal(new Map(librdkafka).get('ssl.ca.pem'), chain)
  for (const client of ['java', 'kcat']) {
    const file = directory.write(client, [await settingsFor(client)])
    assert.match(await ottla(['cluster', '--command-config', file]), /127\.0\.0\.1/)
  }
  const { brokers, ...options } = JSON.parse(await settingsFor('ottla'))
  await using client = await openClient({ bootstrap: brokers, ...options })
  assert.equal((await describeCluster(client)).brokers.length, 1)
})

test("the settings have no password unless it is given, and never the operator's", async () => {
  for (const client of ['java', 'ottla', 'librdkafka', 'kcat']) {
    const text = await settingsFor(client, [])
    assert.match(text, /PASSWORD/)
    assert.doesNotMatch(text, /admins-secret/)
  }
})

test('an unknown user, and a connection without SASL, are errors', async () => {
  assert.match(await ottla(['user', 'settings', 'shpo', ...asAdmin], { code: 4 }), /shpo does not exist/)
  assert.match(await ottla(['user', 'settings', 'shop', '--bootstrap', broker.bootstrap], { code: 2 }), /SASL listener/)
})
