import assert from 'node:assert/strict'
import { test } from 'node:test'
import { applicationSettings } from './application-settings.ts'

const LOGIN = { mechanism: 'SCRAM-SHA-512', username: 'shop', password: 'secret' }
const accessWith = (tls: { ca: string | null; caFile?: string } | null) => ({ brokers: ['a:1', 'b:2'], tls, ...LOGIN })
const [PLAIN, PUBLIC, PRIVATE] = [accessWith(null), accessWith({ ca: null }), accessWith({ ca: 'PEM', caFile: '/ca' })]

test("Ottla's client gets TLS only for a listener that has it, and a CA only if it is private", () => {
  const common = { brokers: 'a:1,b:2', sasl: LOGIN }
  assert.deepEqual(
    [PLAIN, PUBLIC, PRIVATE].map((access) => JSON.parse(applicationSettings('ottla', access))),
    [common, { ...common, ssl: true }, { ...common, ssl: { ca: 'PEM' } }],
  )
})

test('librdkafka gets the certificate, and kcat the name of its file', () => {
  const common = {
    'bootstrap.servers': 'a:1,b:2',
    'security.protocol': 'SASL_SSL',
    'sasl.mechanism': 'SCRAM-SHA-512',
    'sasl.username': 'shop',
    'sasl.password': 'secret',
  }
  const lines = Object.entries(common).map(([name, value]) => `${name}=${value}\n`)
  assert.deepEqual(JSON.parse(applicationSettings('librdkafka', PRIVATE)), { ...common, 'ssl.ca.pem': 'PEM' })
  assert.equal(applicationSettings('kcat', PRIVATE), `${lines.join('')}ssl.ca.location=/ca\n`)
  assert.equal(applicationSettings('kcat', PUBLIC), lines.join(''))
  assert.equal(applicationSettings('kcat', PLAIN), lines.join('').replace('SASL_SSL', 'SASL_PLAINTEXT'))
})

test('Java gets a file of properties', () => {
  assert.match(
    applicationSettings('java', PRIVATE),
    /^bootstrap.servers=a:1,b:2\nsecurity.protocol=SASL_SSL\n.*username="shop" password="secret";\n.*certificates=PEM\n$/s,
  )
})
