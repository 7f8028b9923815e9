/**
 * Tests the HTTP gateway of a broker process: the manual's curl commands, the request guard, and the other services on
 * the same listener.
 */
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BrokerProcess } from '../support/broker-process.ts'
import { manualBlocks } from '../support/manual-blocks.ts'
import { succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const SHOP = 'https://shop.example.com'

test('the manual’s curl commands print the output shown in their comments', async () => {
  using directory = new TempDirectory('gateway')
  await using broker = await BrokerProcess.start({ dataDir: directory.of('data') })
  const blocks = manualBlocks().filter(({ place, language }) => place.includes('develop/http.md') && language === 'sh')
  assert.equal(blocks.length, 4)
  for (const { code } of blocks) {
    const script = code.replaceAll('127.0.0.1:9092', broker.bootstrap).replaceAll('curl ', "curl -s --noproxy '*' ")
    const expected = Array.from(code.matchAll(/^# (.*)$/gm), ([, line]) =>
      line!.replace(/[^\w…]/g, '\\$&').replaceAll('…', '.*'),
    )
    const { output: printed } = await succeed('bash', ['-ec', script], { cwd: directory.path })
    assert.match(printed.toString().trim(), new RegExp(`^${expected.join('\n')}$`))
  }
})

test('the gateway shares its port with the console, rejects untrusted requests, and uses the built-in registry', async () => {
  using directory = new TempDirectory('gateway')
  await using broker = await BrokerProcess.start({ dataDir: directory.path })
  const statusOf = async (path: string, init: RequestInit = {}): Promise<number> =>
    (await fetch(`http://${broker.bootstrap}${path}`, init)).status
  assert.match(await (await fetch(`http://${broker.bootstrap}/topics/orders`)).text(), /^<!doctype html>/)
  const form = { method: 'POST', body: new URLSearchParams({ a: 'b' }) }
  assert.equal(await statusOf('/topics/orders/records', { ...form, headers: { origin: SHOP } }), 403)
  assert.equal(await statusOf('/topics/orders/records', { ...form, headers: { 'x-forwarded-for': '192.0.2.7' } }), 403)
  assert.equal(
    await statusOf('/topics/orders/records', { method: 'POST', body: Buffer.alloc(16 * 1024 * 1024 + 1) }),
    413,
  )
  assert.equal(await statusOf('/topics/orders/records', form), 200)
  const schema = JSON.stringify({ type: 'record', name: 'R', fields: [{ name: 'id', type: 'long' }] })
  const register = { method: 'POST', body: JSON.stringify({ schema }), headers: { 'content-type': 'application/json' } }
  assert.equal(await statusOf('/registry/subjects/typed-value/versions', register), 200)
  assert.equal(await statusOf('/topics/typed/records?encode=value', { method: 'POST', body: '{"id":5}' }), 200)
  const stored = await (await fetch(`http://${broker.bootstrap}/topics/typed/records`)).text()
  assert.deepEqual([...Buffer.from(JSON.parse(stored).value)], [0, 0, 0, 0, 1, 10])
})

test('the gateway encodes and decodes each topic with the schema of its subject or alias', async () => {
  using directory = new TempDirectory('gateway')
  await using broker = await BrokerProcess.start({ dataDir: directory.path })
  const send = async (path: string, method = 'GET', body?: object): Promise<string> => {
    const init = {
      method,
      headers: { 'content-type': 'application/json' },
      ...(body && { body: JSON.stringify(body) }),
    }
    const response = await fetch(`http://${broker.bootstrap}${path}`, init)
    const text = await response.text()
    assert.equal(response.status, 200, text)
    return text
  }
  for (const [subject, names] of Object.entries({ 'plain-value': ['y', 'x'], points: ['x', 'y'] })) {
    const schema = JSON.stringify({ type: 'record', name: 'P', fields: names.map((name) => ({ name, type: 'int' })) })
    await send(`/registry/subjects/${subject}/versions`, 'POST', { schema })
  }
  await send('/registry/config/eu-value', 'PUT', { alias: 'points' })
  for (const [topic, payload] of Object.entries({ plain: [1, 4, 2], eu: [2, 2, 4] })) {
    await send(`/topics/${topic}/records?encode=value`, 'POST', { x: 1, y: 2 })
    const { value } = JSON.parse(await send(`/topics/${topic}/records`))
    assert.deepEqual([...Buffer.from(value)], [0, 0, 0, 0, ...payload])
    assert.deepEqual(JSON.parse(await send(`/topics/${topic}/records?decode=true`)).value, { x: 1, y: 2 })
  }
})

test('over HTTP/1.0, the gateway serves only bounded reads, with a Content-Length that lets clients detect truncation', async () => {
  using directory = new TempDirectory('gateway')
  await using broker = await BrokerProcess.start({
    dataDir: directory.path,
    args: ['--set=gateway.allow.anonymous=true'],
  })
  const curl = async (query: string, ...args: string[]): Promise<string> => {
    const url = `http://${broker.bootstrap}/topics/t/records${query}`
    return (await succeed('curl', ['-si', '--http1.0', '--noproxy', '*', url, ...args])).output.toString()
  }
  assert.match(await curl('', '-d', 'a'), /^HTTP\S+ 200/)
  assert.match(await curl(''), /^HTTP\S+ 400.*requires HTTP\/1\.1/s)
  assert.match(await curl('?limit=5'), /^HTTP\S+ 200.*content-length.*"value":"a"/s)
})
