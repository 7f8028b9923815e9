import assert from 'node:assert/strict'
import { test } from 'node:test'
import { brokerConfig } from '../testing/broker-fixture.ts'
import { auditedAccessOf, protectionOf } from './join-cluster.ts'

test('a broker publishes which of its listeners request client certificates', () => {
  const config = brokerConfig({
    listeners: 'SECURE://127.0.0.1:1,LOGIN://127.0.0.1:2,BOTH://127.0.0.1:3,OPEN://127.0.0.1:4',
    'listener.security.protocol.map': 'SECURE:SSL,LOGIN:SASL_SSL,BOTH:SASL_SSL,OPEN:PLAINTEXT',
    'inter.broker.listener.name': 'SECURE',
    'sasl.enabled.mechanisms': 'SCRAM-SHA-256,PLAIN',
    'ssl.client.auth': 'requested',
    'listener.name.both.ssl.client.auth': 'required',
  })
  assert.deepEqual(Object.fromEntries(protectionOf(config)), {
    'authorizer.class.name': '',
    'listener SECURE': 'SSL ssl.client.auth=requested',
    'listener LOGIN': 'SASL_SSL PLAIN SCRAM-SHA-256',
    'listener BOTH': 'SASL_SSL ssl.client.auth=required PLAIN SCRAM-SHA-256',
    'listener OPEN': 'PLAINTEXT',
  })
})

test('a broker publishes its authentication and principal mapping rules', () => {
  const rules = 'RULE:^CN=(.*?),.*$/$1/'
  const config = brokerConfig({
    listeners: 'SECURE://127.0.0.1:1,LOGIN://127.0.0.1:2,PLAIN://127.0.0.1:3',
    'listener.security.protocol.map': 'SECURE:SSL,LOGIN:SASL_SSL,PLAIN:SASL_SSL',
    'inter.broker.listener.name': 'SECURE',
    'sasl.enabled.mechanisms': 'OAUTHBEARER',
    'listener.name.plain.sasl.enabled.mechanisms': 'PLAIN',
    'ssl.client.auth': 'required',
    'ssl.principal.mapping.rules': rules,
    'sasl.oauthbearer.expected.audience': 'kafka,billing',
    'listener.name.login.oauthbearer.sasl.oauthbearer.expected.issuer': 'https://login',
  })
  const published = [...protectionOf(config)].filter(([name]) => name.split(' ').length === 3)
  assert.deepEqual(Object.fromEntries(published), {
    'listener SECURE ssl.principal.mapping.rules': rules,
    'listener LOGIN sasl.oauthbearer.expected.audience': 'billing,kafka',
    'listener LOGIN sasl.oauthbearer.expected.issuer': 'https://login',
  })
})

test('a broker publishes which topics it audits, in any order, and even if there are none', () => {
  const published = (topics: string) =>
    auditedAccessOf(brokerConfig({ 'audit.enable': 'true', 'audit.access.topics': topics }))
  assert.deepEqual([...published('b, a*,b')!.values()], ['a*,b', '600000'])
  assert.deepEqual([published('')!.get('audit.access.topics'), auditedAccessOf(brokerConfig())], ['', null])
})
