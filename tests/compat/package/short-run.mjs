/**
 * A smoke test of the installed package, for each supported runtime. It covers a broker with disk storage, TLS, SASL and ACLs;
 * each compression codec; both group protocols; a transaction; a restart; and the ottla command with its console.
 * package.test.ts runs it where the package is installed, with the paths of a certificate authority, a certificate and its key.
 */
import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { formats, Kafka, TypedTopic } from 'ottla'
import { Broker } from 'ottla/broker'

const [ca, cert, key, directory] = process.argv.slice(2)
const CODECS = ['none', 'gzip', 'snappy', 'lz4', 'zstd']
const RECORDS = 200

const settings = {
  listeners: 'SASL_SSL://127.0.0.1:0',
  'inter.broker.listener.name': 'SASL_SSL',
  'ssl.keystore.type': 'PEM',
  'ssl.keystore.certificate.chain': readFileSync(cert, 'utf8'),
  'ssl.keystore.key': readFileSync(key, 'utf8'),
  'ssl.truststore.type': 'PEM',
  'ssl.truststore.certificates': readFileSync(ca, 'utf8'),
  'sasl.enabled.mechanisms': 'PLAIN,SCRAM-SHA-256',
  'listener.name.sasl_ssl.plain.sasl.jaas.config': 'PlainLoginModule required user_alice="secret";',
  'authorizer.class.name': 'org.apache.kafka.metadata.authorizer.StandardAuthorizer',
  'super.users': 'User:alice',
  'group.initial.rebalance.delay.ms': '0',
  'num.partitions': '3',
}

async function served(use) {
  const broker = await Broker.start({ dataDirectory: directory, settings })
  const sasl = { mechanism: 'plain', username: 'alice', password: 'secret' }
  const kafka = new Kafka({ brokers: broker.bootstrap, ssl: { ca: readFileSync(ca) }, sasl })
  await use(kafka)
  await kafka.close()
  await broker[Symbol.asyncDispose]()
}

async function readAll(kafka, options) {
  const consumer = await kafka.consumer({
    topics: ['orders'],
    from: 'beginning',
    isolation: 'read_committed',
    ...options,
  })
  const seen = new Set()
  for await (const record of consumer.records()) {
    const { error, value } = orders.decode(record)
    assert.equal(error, null)
    seen.add(value.id)
    if (seen.size === CODECS.length * RECORDS + 1) break
  }
  await consumer.leave()
}

const orders = new TypedTopic('orders', { value: formats.json() })

await served(async (kafka) => {
  const admin = await kafka.admin()
  const [created] = await admin.createTopics([{ name: 'orders' }])
  assert.deepEqual([created.error, created.partitions], [null, 3])
  for (const [index, compression] of CODECS.entries()) {
    const producer = await kafka.producer({ compression })
    const records = Array.from({ length: RECORDS }, (_, at) => ({ key: `k${at}`, value: { id: index * RECORDS + at } }))
    await producer.sendBatch(
      'orders',
      records.map((record) => orders.encode(record)),
    )
  }
  const transactional = await kafka.producer({ transactionalId: 'billing' })
  // The second transaction begins after the markers of the first are written.
  const aborted = transactional.transaction(async (transaction) => {
    await orders.send(transaction, { value: { id: 'aborted' } })
    throw new Error('no')
  })
  await assert.rejects(aborted, /no/)
  await transactional.transaction((transaction) => orders.send(transaction, { value: { id: 'committed' } }))
  await readAll(kafka, { group: 'classic', protocol: 'classic' })
})

await served(async (kafka) => await readAll(kafka, { group: 'next', protocol: 'consumer' }))

// The ottla command runs only on Node.
if (!('Deno' in globalThis || 'Bun' in globalThis)) {
  const command = new URL('./node_modules/ottla/dist/ottla.cjs', import.meta.url).pathname
  const args = [command, 'start', '--data', `${directory}-2`, '--listen', '127.0.0.1:0', '--end-with-stdin']
  const broker = spawn(process.execPath, args, { stdio: ['pipe', 'pipe', 'ignore'] })
  const [ready] = await once(broker.stdout, 'data')
  const page = await fetch(`http://${/^ready kafka:\/\/(\S+)/.exec(`${ready}`)[1]}/api/v1/cluster`)
  assert.equal(page.status, 200)
  broker.stdin.end()
  assert.deepEqual(await once(broker, 'close'), [0, null])
}
console.log(`done on ${process.version}`)
