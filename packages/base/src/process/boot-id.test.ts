import assert from 'node:assert/strict'
import { test } from 'node:test'
import { type BootSystem, bootId } from './boot-id.ts'

function system(platform: string, overrides: Partial<BootSystem> = {}): BootSystem {
  const missing = (): never => {
    throw new Error('ENOENT')
  }
  return { platform, readFile: missing, run: missing, hostName: () => 'one', bootMs: () => 1_002_000, ...overrides }
}

function windows(count: string, overrides: Partial<BootSystem> = {}): string | null {
  const run = () => `\r\nHKEY_LOCAL_MACHINE\\…\\PrefetchParameters\r\n    BootId    REG_DWORD    ${count}\r\n\r\n`
  return bootId(system('win32', { run, ...overrides }))
}

test('Linux and macOS have the id that their kernel reports', () => {
  assert.equal(bootId(system('linux', { readFile: () => 'a-1\n' })), 'a-1')
  const run = (_: string, args: readonly string[]) => (args.includes('kern.bootsessionuuid') ? 'B-2\n' : '')
  assert.equal(bootId(system('darwin', { run })), 'B-2')
})

test('on Windows, the id is stable within a boot, and differs if the counter, the boot time or the machine does', () => {
  assert.equal(windows('0x2a', { bootMs: () => 1_002_300 }), windows('0x2a'))
  const others = [
    windows('0x2b'),
    windows('0x2a', { bootMs: () => 1_030_000 }),
    windows('0x2a', { hostName: () => 'two' }),
  ]
  assert.equal(new Set([null, windows('0x2a'), ...others]).size, 5)
})

test('an id that is unreadable or empty is unknown', () => {
  for (const platform of ['linux', 'darwin', 'win32', 'freebsd']) {
    assert.equal(bootId(system(platform)), null)
    assert.equal(bootId(system(platform, { readFile: () => '\n', run: () => '\n' })), null)
  }
})
