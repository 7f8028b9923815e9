/**
 * Owns the code cache of `ottla start` in the installed package. Node's own cache has only the top level of a file, because Node stores it
 * before the file runs. This one is stored when the broker has started, and has all functions of a start. That saves a sixth of its time.
 *
 * A cache file has the name of its source file and the version of Node. Numbers are big-endian:
 *
 * | bytes | content               |
 * | ----- | --------------------- |
 * | 4     | CRC-32 of the source  |
 * | 4     | CRC-32 of V8's data   |
 * | …     | V8's data             |
 *
 * Validity: both checksums are right. V8 checks its own version and flags, but of the source only the length, and its data not at all.
 * Crash rule: no file is synced. A torn or missing one is recreated.
 */
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import Module, { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

/** The broker has started by then. Much later, V8 would have flushed the functions that only startup needs. */
const STORE_AFTER_MS = 1000
const HEADER_BYTES = 8

/** Node calls this method for each CommonJS file. It is not documented, and all tools that transform modules replace it. */
type Compile = (this: Module, source: string, path: string, ...more: unknown[]) => unknown

interface Uncached {
  readonly script: Script
  readonly cachePath: string
  readonly sourceCrc: number
}

/** The files of `sourceDirectory` that are loaded within the next second get their code from `cacheDirectory`. */
export function useCodeCache(sourceDirectory: string, cacheDirectory: string): void {
  const prototype = Module.prototype as Module & { _compile: Compile }
  const ofNode = prototype._compile
  const uncached: Uncached[] = []
  prototype._compile = function (source, path, ...more) {
    // A script cannot import ES modules.
    if (dirname(path) !== sourceDirectory || source.includes('import(')) return ofNode.call(this, source, path, ...more)
    const cachePath = join(cacheDirectory, `${basename(path)}.${process.version}.${process.arch}`)
    const sourceCrc = crc32(source)
    const cachedData = readCache(cachePath, sourceCrc)
    const wrapped = `(function (exports, require, module, __filename, __dirname) {${source}\n})`
    const script = new Script(wrapped, { filename: path, ...(cachedData && { cachedData }) })
    if (cachedData === null || script.cachedDataRejected === true) uncached.push({ script, cachePath, sourceCrc })
    return script.runInThisContext().call(this.exports, this.exports, createRequire(path), this, path, sourceDirectory)
  }
  // One file in each turn of the event loop: the largest takes 10 ms.
  const storeNext = (): void => {
    prototype._compile = ofNode
    const next = uncached.pop()
    if (next === undefined) return
    writeCache(next)
    setTimeout(storeNext).unref()
  }
  setTimeout(storeNext, STORE_AFTER_MS).unref()
  process.once('exit', (exitCode) => {
    if (exitCode === 0) uncached.forEach(writeCache)
  })
}

/** Null if there is no valid cache. */
function readCache(path: string, sourceCrc: number): Buffer | null {
  try {
    const file = readFileSync(path)
    const data = file.subarray(HEADER_BYTES)
    return file.readUInt32BE(0) === sourceCrc && file.readUInt32BE(4) === crc32(data) ? data : null
  } catch {
    return null
  }
}

/** Does nothing where the directory cannot be written. */
function writeCache({ script, cachePath, sourceCrc }: Uncached): void {
  const temporary = `${cachePath}.${process.pid}`
  try {
    mkdirSync(dirname(cachePath), { recursive: true })
    const data = script.createCachedData()
    const header = Buffer.alloc(HEADER_BYTES)
    header.writeUInt32BE(sourceCrc, 0)
    header.writeUInt32BE(crc32(data), 4)
    writeFileSync(temporary, Buffer.concat([header, data]))
    renameSync(temporary, cachePath)
  } catch {
    removeQuietly(temporary)
  }
}

function removeQuietly(path: string): void {
  try {
    rmSync(path, { force: true })
  } catch {
    // The next start runs without the cache.
  }
}
