import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { TEST_PACKAGES } from './debian.ts'
import { REPOSITORY } from './processes.ts'

test('CONTRIBUTING.md lists the Debian packages that npm test installs', () => {
  const paragraphs = readFileSync(`${REPOSITORY}CONTRIBUTING.md`, 'utf8').split('\n\n')
  const paragraph = paragraphs.find((text) => text.includes('`apt-get`'))!
  const words = Array.from(paragraph.matchAll(/`([^`]+)`/g), ([, word]) => word!)
  assert.deepEqual(
    words.filter((word) => word !== 'apt-get' && !word.startsWith('npm ')),
    TEST_PACKAGES,
  )
})
