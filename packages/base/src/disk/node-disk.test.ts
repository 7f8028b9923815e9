import assert from 'node:assert/strict'
import childProcess from 'node:child_process'
import { once } from 'node:events'
import fs, { chmodSync, mkdtempSync, rmSync, statSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, describe, type TestContext, test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { Child } from '../../../../tests/support/child.ts'
import { diskContract } from '../testing/disk-contract.ts'
import { NodeDisk } from './node-disk.ts'

const base = mkdtempSync(join(tmpdir(), 'ottla-disk-'))
after(() => rmSync(base, { recursive: true }))

function newRoot(): string {
  return mkdtempSync(join(base, 'root-'))
}

diskContract('NodeDisk', () => ({ disk: new NodeDisk(), root: newRoot() }))

/**
 * A script for a child process that acquires the directory lock, reports success, and holds the lock until it is
 * killed.
 */
const HOLDER = `
const [modulePath, root] = process.argv.slice(-2)
const { NodeDisk } = await import(modulePath)
globalThis.lock = new NodeDisk().lockDirectory(root)
process.stdout.write('locked')
process.stdin.resume()
`

describe('NodeDisk', () => {
  test('a prefetch closes what it has opened, and leaves errors to the read', async (t) => {
    const [disk, root] = [new NodeDisk(), newRoot()]
    disk.replaceFile(`${root}/small`, Buffer.from('text'))
    const { mock } = t.mock.method(fs, 'close')
    for (const path of [`${root}/small`, root, `${root}/missing`]) await disk.prefetch(path)
    assert.deepEqual([mock.callCount(), `${disk.readFile(`${root}/small`)}`], [2, 'text'])
    assert.throws(() => disk.readFile(`${root}/missing`), { code: 'ENOENT' })
  })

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
    await using holder = new Child([process.execPath, '--input-type=module', '-e', HOLDER, modulePath, root], {
      stdin: 'pipe',
      stderr: 'inherit',
    })
    await holder.untilPrinted(/./)
    assert.throws(() => new NodeDisk().lockDirectory(root), { code: 'ELOCKED' })
    await holder.kill()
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

describe('NodeDisk.space', () => {
  const GIB = 2 ** 30
  const VIRTIOFS = { bsize: 2 ** 20, blocks: 100 * 2 ** 18, bavail: 2 ** 18 }
  const skip = process.platform !== 'linux'

  /** Replaces the results of statfs and of `df`, and returns the mock of `df`, which fails if it has no output. */
  function reporting(t: TestContext, { statfs, df }: { statfs: object; df: () => string | null }) {
    t.mock.method(fs, 'statfsSync', () => statfs)
    const execFile = (...args: unknown[]) => {
      const [output, onEnd] = [df(), args.at(-1) as (error: Error | null, output: string) => void]
      queueMicrotask(() => onEnd(output === null ? new Error('df is not installed') : null, output ?? ''))
    }
    return t.mock.method(childProcess, 'execFile', execFile).mock
  }

  for (const [what, statfs] of [
    ['frsize', { ...VIRTIOFS, frsize: 4096 }],
    ['bsize on a local file system, if Node omits frsize', { ...VIRTIOFS, bsize: 4096 }],
  ] as const) {
    test(`counts in ${what}, and starts no process`, (t) => {
      const df = reporting(t, { statfs, df: () => '' })
      assert.deepEqual([new NodeDisk().space(base), df.callCount()], [{ totalBytes: 100 * GIB, usableBytes: GIB }, 0])
    })
  }

  test('derives the unit from this system’s df if Node omits frsize, without waiting for it', { skip }, async (t) => {
    const { blocks, bavail, bsize } = fs.statfsSync(base)
    const blockBytes = new NodeDisk().space(base).totalBytes / blocks
    t.mock.method(fs, 'statfsSync', () => ({ blocks, bavail, bsize: 256 * bsize }))
    const [disk, df] = [new NodeDisk(), t.mock.method(childProcess, 'execFile').mock]
    const units = () => Math.round(disk.space(base).totalBytes / blocks / blockBytes)
    assert.equal(units(), 256)
    await once(df.calls[0]!.result!, 'close')
    assert.equal(units(), 1)
  })

  test('runs df once for each file system, and tolerates a size that has changed since', { skip }, async (t) => {
    const output = 'Filesystem 1024-blocks Used Available Capacity Mounted on\nshare 2 104000000 5 7 99% /my data\n'
    const df = reporting(t, { statfs: VIRTIOFS, df: () => output })
    const disk = new NodeDisk()
    disk.space(base)
    await Promise.resolve()
    const sizes = [base, newRoot()].map((path) => disk.space(path).totalBytes)
    assert.deepEqual([sizes, df.callCount()], [[100 * GIB, 100 * GIB], 1])
  })

  test('falls back to bsize if df fails, and does not run it again', { skip }, async (t) => {
    const df = reporting(t, { statfs: VIRTIOFS, df: () => null })
    const disk = new NodeDisk()
    disk.space(base)
    await Promise.resolve()
    const sizes = [base, base].map((path) => disk.space(path).usableBytes)
    assert.deepEqual([sizes, df.callCount()], [[256 * GIB, 256 * GIB], 1])
  })
})
