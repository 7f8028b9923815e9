/** What `.ci/publish` refuses before it asks a registry. A stand-in for npm ends the script, so none is contacted. */
import assert from 'node:assert/strict'
import { chmodSync, cpSync, mkdirSync } from 'node:fs'
import { dirname } from 'node:path'
import { test } from 'node:test'
import { REPOSITORY, run, succeed } from '../support/processes.ts'
import { TempDirectory } from '../support/temp-directory.ts'

const PUBLIC = ['https://npm.invalid', 'images.invalid/owner'] as const
const REHEARSAL = ['http://127.0.0.1:1', '127.0.0.1:2/owner'] as const
const REACHED_NPM = 'Cannot publish: npm was called\n'
const UNPUBLISHED = {
  'README.md': 'Nothing is published yet, so you build each of these from the clone:',
  'README.zh-CN.md': '目前尚未发布任何安装包',
  'docs/start/install.md': 'Ottla is not on\nnpm yet',
}
const skip = process.platform !== 'linux' && 'needs Linux'

/** Runs the script on a package with these pages, and returns its error. */
async function publish(pages: Record<string, string>, registries: readonly string[]): Promise<string> {
  using root = new TempDirectory('publish')
  for (const folder of ['bin', 'packages/kafkajs', 'package/docs/start'])
    mkdirSync(root.of(folder), { recursive: true })
  cpSync(`${REPOSITORY}.ci`, root.of('.ci'), { recursive: true })
  root.write('package.json', ['{ "name": "ottla", "version": "1.0.0" }'])
  root.write('packages/kafkajs/package.json', ['{ "name": "ottla-kafkajs", "version": "2.2.4" }'])
  root.write('ottla-kafkajs-2.2.4.tgz', [])
  for (const [page, text] of Object.entries(pages)) root.write(`package/${page}`, [text])
  await succeed('tar', ['-czf', 'ottla-1.0.0.tgz', 'package'], { cwd: root.path })
  chmodSync(root.write('bin/npm', ['#!/bin/sh', 'echo npm was called >&2; exit 1']), 0o755)
  const env = { PATH: `${root.of('bin')}:${dirname(process.execPath)}:${process.env['PATH']}` }
  return (await run('bash', [root.of('.ci/publish'), ...registries], { env })).errors
}

test('a package that calls itself unpublished is refused if either registry is public', { skip }, async () => {
  for (const registries of [PUBLIC, [PUBLIC[0], REHEARSAL[1]], [REHEARSAL[0], PUBLIC[1]]]) {
    const [message, ...pages] = (await publish(UNPUBLISHED, registries)).trim().split('\n')
    assert.match(message!, /^Cannot publish: these pages of ottla-1\.0\.0\.tgz say that Ottla is unpublished/)
    assert.deepEqual(pages.toSorted(), Object.keys(UNPUBLISHED))
  }
})

test('a rehearsal accepts a package that calls itself unpublished', { skip }, async () => {
  assert.equal(await publish(UNPUBLISHED, REHEARSAL), REACHED_NPM)
})

test('a public registry gets a package whose pages the owner has changed', { skip }, async () => {
  const pages = { 'README.md': 'Ottla is published on npm: `npm install ottla`' }
  assert.equal(await publish(pages, PUBLIC), REACHED_NPM)
})
