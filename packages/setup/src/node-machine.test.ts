import assert from 'node:assert/strict'
import childProcess from 'node:child_process'
import dgram from 'node:dgram'
import dns from 'node:dns/promises'
import { EventEmitter } from 'node:events'
import fs from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { basename } from 'node:path'
import { type TestContext, test } from 'node:test'
import { TempDirectory } from '../../../tests/support/temp-directory.ts'
import { nodeMachine as machine } from './node-machine.ts'

const POSIX = { skip: process.platform === 'win32' }
const modeOf = (path: string): string => (fs.statSync(path).mode & 0o777).toString(8)

/** Replaces a function of a built-in module until the test ends. */
function replace(t: TestContext, module: object, name: string, by: (...args: never[]) => unknown): void {
  const real = Reflect.get(module, name)
  const set = (value: unknown) => Reflect.set(module, name, value) && syncBuiltinESMExports()
  set(by)
  t.after(() => set(real))
}

function withUmask(t: TestContext, mask: number): void {
  const before = process.umask(mask)
  t.after(() => process.umask(before))
}

/**
 * Returns what a power failure would leave: of a file what it was at its last fsync, and of a directory the names that
 * it then had. Fails if a file gets its final name before its content is durable.
 */
function watchDurability(t: TestContext, root: string): (path: string) => string | undefined {
  const { fsyncSync, renameSync } = fs
  const files = new Map<number, string>()
  const names = new Map<string, number>()
  replace(t, fs, 'fsyncSync', (descriptor: number) => {
    fsyncSync(descriptor)
    const { ino, size, mode } = fs.fstatSync(descriptor)
    files.set(ino, `${size} bytes, ${(mode & 0o777).toString(8)}`)
    for (const { parentPath, name } of fs.readdirSync(root, { recursive: true, withFileTypes: true }))
      if (fs.statSync(parentPath).ino === ino)
        names.set(`${parentPath}/${name}`, fs.statSync(`${parentPath}/${name}`).ino)
  })
  replace(t, fs, 'renameSync', (from: string, to: string) => {
    assert.ok(fs.statSync(from).isDirectory() || files.has(fs.statSync(from).ino), `${basename(to)} is durable`)
    renameSync(from, to)
  })
  return (path) =>
    names.has(path) ? (fs.statSync(path).isDirectory() ? 'directory' : files.get(names.get(path)!)) : undefined
}

test('files, directories and renames survive a power failure', POSIX, (t) => {
  using root = new TempDirectory('setup')
  const durable = watchDurability(t, root.path)
  machine.makeDirectory(root.of('a/b'), { mode: 0o700 })
  assert.deepEqual([durable(root.of('a')), durable(root.of('a/b'))], ['directory', 'directory'])
  for (const text of ['one', 'second']) {
    machine.write(root.of('a/b/file'), text, { mode: 0o640 })
    assert.equal(durable(root.of('a/b/file')), `${text.length} bytes, 640`)
  }
  machine.rename(root.of('a/b'), root.of('a/c'))
  assert.equal(durable(root.of('a/c')), 'directory')
})

for (const umask of [0, 0o077]) {
  test(
    `modes are exact with the umask ${umask.toString(8)}, and a secret is private from its first byte`,
    POSIX,
    (t) => {
      using root = new TempDirectory('setup')
      withUmask(t, umask)
      const { writeFileSync } = fs
      replace(t, fs, 'writeFileSync', (descriptor: number, text: string) => {
        assert.equal(fs.fstatSync(descriptor).mode & 0o077, 0)
        writeFileSync(descriptor, text)
      })
      machine.makeDirectory(root.of('a/b'), { mode: 0o750 })
      machine.makeDirectory(root.of('a/b'), { mode: 0o777 })
      machine.write(root.of('a/public'), '', { mode: 0o644 })
      machine.write(root.of('a/secret'), '', { mode: 0o644 })
      machine.write(root.of('a/secret'), 'hunter2', { mode: 0o600 })
      assert.deepEqual(
        ['a', 'a/b', 'a/public', 'a/secret'].map((path) => modeOf(root.of(path))),
        ['755', '750', '644', '600'],
      )
      assert.deepEqual(machine.list(root.of('a')).toSorted(), ['b', 'public', 'secret'])
    },
  )
}

test('root gives a file to its owner', POSIX, () => {
  using root = new TempDirectory('setup')
  const write = () => machine.write(root.of('file'), '', { mode: 0o640, owner: { uid: 1, gid: 2 } })
  assert.equal(machine.isRoot, process.getuid!() === 0)
  if (!machine.isRoot) return assert.throws(write, { code: 'EPERM' })
  write()
  const { uid, gid } = fs.statSync(root.of('file'))
  assert.deepEqual([uid, gid], [1, 2])
})

test('what a killed command has left is replaced, and a link there is not followed', POSIX, () => {
  using root = new TempDirectory('setup')
  fs.writeFileSync(root.of('other'), 'theirs')
  fs.symlinkSync(root.of('other'), root.of('file.setup-tmp'))
  fs.mkdirSync(root.of('directory.setup-tmp'), { mode: 0o755 })
  machine.write(root.of('file'), 'ours', { mode: 0o600 })
  machine.makeDirectory(root.of('directory'), { mode: 0o700 })
  assert.deepEqual([machine.read(root.of('file')), machine.read(root.of('other'))], ['ours', 'theirs'])
  assert.deepEqual(machine.list(root.path).toSorted(), ['directory', 'file', 'other'])
  assert.equal(modeOf(root.of('directory')), '700')
})

test('a failed write leaves the earlier file, and no open descriptor', (t) => {
  using root = new TempDirectory('setup')
  machine.write(root.of('file'), 'earlier', { mode: 0o600 })
  let opened = -1
  replace(t, fs, 'fsyncSync', (descriptor: number) => {
    opened = descriptor
    throw new Error('EIO')
  })
  assert.throws(() => machine.write(root.of('file'), 'later', { mode: 0o600 }), /EIO/)
  assert.throws(() => fs.fstatSync(opened), { code: 'EBADF' })
  assert.equal(machine.read(root.of('file')), 'earlier')
})

test('a file of Windows is read as text, and only a missing one is absent', () => {
  using root = new TempDirectory('setup')
  fs.writeFileSync(root.of('file'), Buffer.from('\ufeffa\r\nb\r\n', 'utf16le'))
  assert.equal(machine.read(root.of('file')), 'a\nb\n')
  assert.deepEqual([machine.read(root.of('none')), machine.list(root.of('none'))], [null, []])
  assert.throws(() => machine.read(root.path), { code: 'EISDIR' })
  assert.throws(() => machine.list(root.of('file')), { code: 'ENOTDIR' })
  assert.ok(machine.freeBytes(root.path) > 0)
})

test('a name has all of its addresses, or none', async (t) => {
  assert.deepEqual(await machine.resolve('127.0.0.1'), ['127.0.0.1'])
  assert.ok(machine.addresses().includes('127.0.0.1'))
  replace(t, dns, 'lookup', () => Promise.reject(new Error('ENOTFOUND')))
  assert.deepEqual(await machine.resolve('none'), [])
})

/** A unit test starts no process. tests/e2e/production.test.ts runs real ones. */
test('a program has a time limit, and its result has both streams, or else the error', async (t) => {
  type Ending = readonly [error: Error | null, output: string, errors: string]
  let ending: Ending
  replace(
    t,
    childProcess,
    'execFile',
    (_: string, __: string[], { timeout }: { timeout: number }, done: (...ending: Ending) => void) => {
      assert.ok(timeout > 0)
      done(...ending)
    },
  )
  const cases: [Ending, object][] = [
    [[null, 'a\n', 'b\n'], { isOk: true, output: 'a\nb' }],
    [[null, '', ''], { isOk: true, output: '' }],
    [[new Error('failed'), '', 'why\n'], { isOk: false, output: 'why' }],
    [[new Error('ENOENT'), '', ''], { isOk: false, output: 'ENOENT' }],
  ]
  for (const [given, result] of cases) {
    ending = given
    assert.deepEqual(await machine.run('program', []), result)
  }
})

test('the source address is that of a connected socket of the right family, which is closed again', async (t) => {
  const events: string[] = []
  let failure: 'connect' | 'bind' | null = null
  replace(t, dgram, 'createSocket', (type: string) => {
    const socket = Object.assign(new EventEmitter(), {
      connect: (_: number, __: string, done: (error?: Error) => void) =>
        failure === 'bind'
          ? socket.emit('error', new Error('EPERM'))
          : done(failure ? new Error('No route') : undefined),
      address: () => ({ address: `own ${type}` }),
      close: () => events.push('closed'),
    }) as EventEmitter
    return socket
  })
  assert.equal(await machine.sourceAddress('192.0.2.1'), 'own udp4')
  assert.equal(await machine.sourceAddress('2001:db8::1'), 'own udp6')
  for (failure of ['connect', 'bind'] as const) assert.equal(await machine.sourceAddress('192.0.2.1'), null)
  assert.equal(events.length, 4)
})
