import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { TEST_PACKAGES } from './debian.ts'
import { REPOSITORY } from './processes.ts'

for (const name of ['README.md', 'README.zh-CN.md']) {
  test(`${name} lists the Debian packages that npm test installs`, () => {
    const paragraphs = readFileSync(REPOSITORY + name, 'utf8').split('\n\n')
    const paragraph = paragraphs.find((text) => text.includes('`apt-get`'))!
    const words = Array.from(paragraph.matchAll(/`([^`]+)`/g), ([, word]) => word!)
    assert.deepEqual(
      words.filter((word) => word !== 'apt-get' && !word.startsWith('npm ')),
      TEST_PACKAGES,
    )
  })
}
