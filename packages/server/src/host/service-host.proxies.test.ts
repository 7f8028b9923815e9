/** Tests which thread parses a connection, and whose address a request has behind a proxy. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Broker } from '@ottla/broker'
import { httpGet } from '@ottla/broker/testing/http-get.ts'
import { SERVICES } from '../services.ts'
import { servingBrokers } from '../serving-brokers.ts'
import { ServiceHost } from './service-host.ts'

const OPTIONS = { storage: 'memory', port: 0, settings: { 'http.trusted.proxies': '127.0.0.1' } } as const

const hasOwner = async (host: ServiceHost, { path = '/registry/subjects', address = '192.0.2.7' } = {}) =>
  (await host.ownerOf(Buffer.from(`GET ${path} HTTP/1.1\r\n`), { listener: 'PLAINTEXT', address })) !== null

test('the brokers get the address that a trusted proxy has forwarded', async (t) => {
  await using host = new ServiceHost(OPTIONS, SERVICES)
  await using broker = await Broker.start(host.added(OPTIONS))
  host.serve(servingBrokers([broker]))
  const sign = t.mock.method(broker, 'signPrincipal')
  assert.equal((await httpGet(broker.port, '/ready', 'X-Forwarded-For: 192.0.2.7')).status, 200)
  assert.deepEqual(sign.mock.calls[0]?.arguments, [{ address: '192.0.2.7', principal: null }])
})

test('a service on the data path takes a connection while the brokers serve, unless it comes from a proxy', async () => {
  await using broker = await Broker.start(OPTIONS)
  await using host = new ServiceHost(OPTIONS, SERVICES)
  assert.equal(await hasOwner(host), false)
  host.serve(servingBrokers([broker]))
  const connections = [{}, { address: '127.0.0.1' }, { path: '/api/v1/topics' }]
  assert.deepEqual(await Array.fromAsync(connections, (one) => hasOwner(host, one)), [true, false, false])
  const [duringStop] = await Promise.all([hasOwner(host), host[Symbol.asyncDispose]()])
  assert.equal(duringStop, false)
})

test('a connection stays with the broker if the services cannot be opened', async () => {
  await using broker = await Broker.start(OPTIONS)
  await using host = new ServiceHost(OPTIONS, SERVICES)
  host.serve({ ...servingBrokers([broker]), listeners: () => assert.fail('planted') })
  assert.equal(await hasOwner(host), false)
})
