/** Checks that a wrong page fails its test, and that an update rewrites only what differs. */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { ManualPage } from './manual-page.ts'
import { TempDirectory } from './temp-directory.ts'

const block = (language: string, ...lines: string[]): string[] => [`\`\`\`${language}`, ...lines, '```', '']

test('ignores ids, sizes and the width of columns, but no other difference', async () => {
  using directory = new TempDirectory('manual-page')
  const step = (shown: string): string[] => [
    ...block('sh', "echo 'e1DHbY4Hcre9u_LLqwWAeA  2 partitions  512 B'"),
    ...block('text', shown),
  ]
  const lines = [...step('4wcrhIaFSeuFd2OG9blBlQ 2 partitions 1.5 KiB'), ...step('ID 3 partitions 512 B')]
  using page = new ManualPage(directory.write('page.md', lines), { isUpdate: false })
  await page.run('echo')
  await assert.rejects(page.run('echo'), /page\.md:13 shows:\nID 3 partitions/)
})

test('fails on output that the page lacks, on a failed command, on an unknown address, and on output that nothing compares', async () => {
  using directory = new TempDirectory('manual-page')
  const lines = [
    ...block('sh', 'false', 'true'),
    ...block('sh', 'echo kafka1:9092'),
    ...block('sh', 'echo warning >&2'),
    'The broker logs:',
    ...block('text', 'warning'),
  ]
  using page = new ManualPage(directory.write('page.md', lines), { isUpdate: false })
  await assert.rejects(page.run('false'), /Exit code 1/)
  await assert.rejects(page.run('kafka1'), /no server for an address/)
  await assert.rejects(page.run('warning'), /has no text block below it/)
  assert.throws(() => page.assertAllOutputCompared(), /no step of its test compares/)
  await page.shows('warning', () => 'warning')
  page.assertAllOutputCompared()
})

test('an update rewrites the blocks that differ, with their indentation and the addresses of the page', async () => {
  using directory = new TempDirectory('manual-page')
  const pageWith = (...output: string[]): string[] => [
    ...[...block('sh', 'echo 0 of 1; echo at kafka1:9092; echo; echo done'), ...block('text', ...output)].map((line) =>
      `   ${line}`.trimEnd(),
    ),
    ...block('sh', 'echo 2 B'),
    ...block('text', '1 B'),
  ]
  const file = directory.write('page.md', pageWith())
  {
    using page = new ManualPage(file, { isUpdate: true })
    page.substitute('kafka1:9092', '127.0.0.1:40000')
    page.omit(/^\d+ of \d+$/)
    await page.run('kafka1')
    await page.run('2 B')
  }
  assert.equal(readFileSync(file, 'utf8'), `${pageWith('at kafka1:9092', '', 'done').join('\n')}\n`)
})
