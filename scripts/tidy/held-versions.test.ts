import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { heldVersionFindings } from './held-versions.ts'

const DEPENDABOT = readFileSync(new URL('../../.github/dependabot.yml', import.meta.url), 'utf8')

test('a held library is reported in each manifest that names another version, or a range', () => {
  const versions = { held: '1.10.7', later: '1.10.8', range: '^1.10.7' }
  const manifests = Object.entries(versions).map(([path, version]): [string, string] => [
    path,
    JSON.stringify({ dependencies: { snappy: '^7.0.0', '@node-rs/crc32': version } }, null, 2),
  ])
  assert.deepEqual(
    heldVersionFindings(DEPENDABOT, new Map(manifests)).map(({ path, line }) => `${path}:${line}`),
    ['later:4', 'range:4'],
  )
})
