import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { ROOT } from '../test/tiers.ts'

const COMPILED = ['@foxglove/wasm-lz4', '@node-rs/crc32', 'lz4-napi', 'lz4-wasm-nodejs', 'snappy']
const LICENSES = 'deploy/LICENSES.compiled.txt'

test('the licenses of compiled code are for the versions in the lock file', () => {
  const { packages } = JSON.parse(readFileSync(join(ROOT, 'package-lock.json'), 'utf8'))
  const lines = readFileSync(join(ROOT, LICENSES), 'utf8').split(/\r?\n/)
  for (const name of COMPILED) {
    const { version } = packages[`node_modules/${name}`]
    assert.ok(lines.includes(`  ${name} ${version}`), `Renew ${LICENSES} for ${name} ${version}`)
  }
})
