/**
 * Brokers and clients of different releases exchange Ottla's own APIs, and no schema of Kafka fixes their bytes. So
 * testing/own-apis.ndjson has what release 1.1.0 wrote for each version: one message with all fields, and one with only
 * the required ones, with the defaults that it read for the others. Its lines never change. A new field needs a tag or
 * a new version.
 */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync } from 'node:fs'
import { test } from 'node:test'
import { type AnyApi, decode, encode } from '../codec.ts'

type Released = { key: number; name: string; version: number; value: object; hex: string; defaults?: object }

const files = readdirSync(import.meta.dirname).filter((name) => /^\d{5}-/.test(name))
const modules = await Promise.all(files.map((name) => import(`./${name}`)))
const apis = modules.flatMap((module) => Object.values<AnyApi>(module))

const released = readFileSync(new URL('../testing/own-apis.ndjson', import.meta.url), 'utf8')
  .trim()
  .split('\n')
  .map((line): Released => JSON.parse(line, (_, value) => (value?.type === 'Buffer' ? Buffer.from(value) : value)))

for (const [name, messages] of Map.groupBy(released, (one) => one.name)) {
  test(`${name} is written and read as in release 1.1.0`, () => {
    for (const { key, version, value, hex, defaults } of messages) {
      const { request, response, listeners } = apis.find((api) => api.key === key)!
      const codec = [request, response].find((message) => message.name === name)!.at(version)
      assert.equal(encode(codec, value).toString('hex'), hex)
      assert.partialDeepStrictEqual(decode(codec, Buffer.from(hex, 'hex')), { ...defaults, ...value })
      assert.ok(listeners.includes('broker'), 'ApiVersions would not list it')
    }
  })
}
