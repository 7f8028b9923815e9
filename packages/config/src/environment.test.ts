import assert from 'node:assert/strict'
import { test } from 'node:test'
import { looksLikeSecuritySetting, settingsFromEnvironment } from './environment.ts'

test('environment variables are mapped to settings as in Apache Kafka’s container image', () => {
  const { settings, others } = settingsFromEnvironment({
    KAFKA_NUM_PARTITIONS: '6',
    KAFKA_LISTENERS: 'PLAINTEXT://:9092',
    KAFKA_RSM_CONFIG_MY__KEY___NAME: 'a',
    KAFKA_LOG_DIRS: undefined,
    HOME: '/root',
  })
  assert.deepEqual(settings, {
    'num.partitions': '6',
    listeners: 'PLAINTEXT://:9092',
    'rsm.config.my_key-name': 'a',
  })
  assert.deepEqual(others, [])
})

test('variables that match no setting are ignored and reported', () => {
  const environment = { KAFKA_SERVICE_HOST: '10.0.0.1', KAFKA_PORT: 'tcp://10.0.0.1:9092', KAFKA_HEAP_OPTS: '-Xmx1G' }
  const { settings, others } = settingsFromEnvironment(environment)
  assert.deepEqual(settings, {})
  assert.deepEqual(others, ['KAFKA_SERVICE_HOST', 'KAFKA_PORT', 'KAFKA_HEAP_OPTS'])
})

test('rejects a variable that misspells a setting, and suggests the correct name', () => {
  const environment = {
    KAFKA_AUTHORIZER_CLASSNAME: 'x',
    KAFKA_SUPERUSERS: 'User:a',
    KAFKA_SSL_CLIENTAUTH: 'required',
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAPS: 'A:SSL',
  }
  const { misspelt, others } = settingsFromEnvironment(environment)
  assert.deepEqual(others, [])
  assert.deepEqual(Object.fromEntries(misspelt), {
    KAFKA_AUTHORIZER_CLASSNAME: 'KAFKA_AUTHORIZER_CLASS_NAME',
    KAFKA_SUPERUSERS: 'KAFKA_SUPER_USERS',
    KAFKA_SSL_CLIENTAUTH: 'KAFKA_SSL_CLIENT_AUTH',
    KAFKA_LISTENER_SECURITY_PROTOCOL_MAPS: 'KAFKA_LISTENER_SECURITY_PROTOCOL_MAP',
  })
})

test('an unknown variable that looks security-related causes a warning', () => {
  const protecting = [
    'KAFKA_AUTHORIZER_CLASS',
    'KAFKA_SUPER_USER',
    'KAFKA_SSL_CLIENT_AUTHENTICATION',
    'KAFKA_CONSOLE_MASKS',
    'KAFKA_CONNECTIONS_MAX_REAUTH',
    'KAFKA_INTER_BROKER_LISTENER',
    'KAFKA_CFG_LISTENERS',
    'KAFKA_CFG_AUTHORIZER_CLASS_NAME',
  ]
  const others = [
    'KAFKA_HEAP_OPTS',
    'KAFKA_PORT',
    'KAFKA_SSL_SERVICE_HOST',
    'KAFKA_SSL_PORT_9093_TCP_ADDR',
    'KAFKA_CONNECT_GROUP',
  ]
  assert.deepEqual([...protecting, ...others].filter(looksLikeSecuritySetting), protecting)
})
