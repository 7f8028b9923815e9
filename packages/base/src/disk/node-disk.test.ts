import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { chmodSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { diskContract } from '../testing/disk-contract.ts'
import { NodeDisk } from './node-disk.ts'

const base = mkdtempSync(join(tmpdir(), 'ottla-disk-'))
after(() => rmSync(base, { recursive: true }))

function newRoot(): string {
  return mkdtempSync(join(base, 'root-'))
}

diskContract('NodeDisk', () => ({ disk: new NodeDisk(), root: newRoot() }))

/** A script for a child process that acquires the directory lock, reports success, and holds the lock until it is killed. */
const HOLDER = `
const [modulePath, root] = process.argv.slice(-2)
const { NodeDisk } = await import(modulePath)
globalThis.lock = new NodeDisk().lockDirectory(root)
process.stdout.write('locked')
process.stdin.resume()
`

describe('NodeDisk', () => {
  test('skips the directory fsync on Windows, which does not support it', async (t) => {
    const platform = Object.getOwnPropertyDescriptor(process, 'platform')!
    t.after(() => Object.defineProperty(process, 'platform', platform))
    const missing = `${newRoot()}/missing`
    assert.throws(() => new NodeDisk().syncDirectory(missing), { code: 'ENOENT' })
    Object.defineProperty(process, 'platform', { ...platform, value: 'win32' })
    new NodeDisk().syncDirectory(missing)
    await new NodeDisk().syncNames(missing)
  })

  test('creates directories with owner-only permissions, and leaves existing directories unchanged', () => {
    const root = newRoot()
    const modeOf = (path: string): number => statSync(path).mode & 0o777
    new NodeDisk().makeDirectory(`${root}/a/b`)
    assert.deepEqual([modeOf(`${root}/a`), modeOf(`${root}/a/b`)], [0o700, 0o700])
    chmodSync(`${root}/a`, 0o755)
    new NodeDisk().makeDirectory(`${root}/a`)
    assert.equal(modeOf(`${root}/a`), 0o755)
  })

  test('the error for a failed directory lock includes the likely cause', () => {
    const { path } = new NodeDisk().open(join(newRoot(), 'file'), { create: true })
    assert.throws(() => new NodeDisk().lockDirectory(path), /Check that it is a directory and that this user can write/)
  })

  test('a lock excludes other processes, and is released when its holder is killed', async () => {
    const root = newRoot()
    const modulePath = fileURLToPath(new URL('./node-disk.ts', import.meta.url))
    const holder = spawn(process.execPath, ['--input-type=module', '-e', HOLDER, modulePath, root])
    await once(holder.stdout, 'data')
    assert.throws(() => new NodeDisk().lockDirectory(root), { code: 'ELOCKED' })
    holder.kill('SIGKILL')
    await once(holder, 'exit')
    new NodeDisk().lockDirectory(root).release()
  })

  test('a write to a full disk throws an error with the code ENOSPC', { skip: process.platform !== 'linux' }, () => {
    const file = new NodeDisk().open('/dev/full')
    assert.throws(() => file.write(Buffer.from('a'), 0), { name: 'DiskError', code: 'ENOSPC' })
    file.close()
  })

  test('a file cannot be closed during a read or sync', async () => {
    const file = new NodeDisk().open(`${newRoot()}/a`, { create: true })
    for (const begin of [() => file.sync(), () => file.read(Buffer.alloc(1), 0)]) {
      const inFlight = begin()
      assert.throws(() => file.close(), /in flight/)
      await inFlight
    }
    file.close()
  })

  test('error messages include the operation, the path and the cause', () => {
    const path = `${newRoot()}/none`
    assert.throws(
      () => new NodeDisk().readFile(path),
      (error: Error) => error.message.startsWith(`Cannot read "${path}"`) && error.cause instanceof Error,
    )
  })
})
