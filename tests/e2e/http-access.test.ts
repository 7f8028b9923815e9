/** Tests the access policy that all HTTP services of a broker process share. */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import { sendHttp } from '../support/http-call.ts'
import { TempDirectory } from '../support/temp-directory.ts'

/** A route of the console, of the gateway and of the registry. */
const PATHS = ['/api/v1/topics', '/openapi.json', '/registry/subjects']

async function statusesAt(origin: string, headers: Record<string, string> = {}): Promise<number[]> {
  return await Promise.all(PATHS.map(async (path) => (await sendHttp(origin + path, { headers })).status))
}

const start = (directory: TempDirectory, ...settings: string[]) =>
  BrokerProcess.start({ dataDir: directory.path, args: settings.flatMap((one) => ['--set', one]) })

test('one token closes every service that is not opened by name, and the console still reads the registry', async () => {
  using directory = new TempDirectory('http-access')
  await using broker = await start(directory, 'console.token=T', 'gateway.allow.anonymous=true')
  const origin = `http://${broker.bootstrap}`
  const authorization = 'Bearer T'
  assert.deepEqual(await statusesAt(origin), [401, 200, 403])
  assert.deepEqual(await statusesAt(origin, { authorization, host: 'kafka.example.com' }), [200, 403, 403])
  assert.match((await sendHttp(`${origin}/registry/subjects`)).text, /closed because console\.token is set/)
  const { status, text } = await sendHttp(`${origin}/topics/t/records?encode=value`, { method: 'POST', body: '1' })
  assert.deepEqual([status, /t-value.*not found/i.test(text)], [404, true])
  assert.equal((await sendHttp(`${origin}/api/v1/subjects`, { headers: { authorization } })).text, '[]')
})

test('on a loopback listener, every service rejects a host name that is not allowed', async () => {
  using directory = new TempDirectory('http-access')
  await using broker = await start(directory, 'http.allowed.hosts=kafka.test')
  const origin = `http://${broker.bootstrap}`
  assert.deepEqual(await statusesAt(origin, { host: 'rebound.test:9092' }), [403, 403, 403])
  assert.deepEqual(await statusesAt(origin, { host: 'kafka.test:9092' }), [200, 200, 200])
  assert.equal((await sendHttp(`${origin}/ready?x=1`)).text, 'ready\n')
})
