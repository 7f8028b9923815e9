/**
 * The V8 code cache for `ottla start` in the installed package. Node's own cache contains only a file's top-level code,
 * because Node writes the cache before the file runs. This cache is written after the broker has started, so it
 * contains all functions that startup needs. That reduces the startup time by a sixth.
 *
 * A cache file is named after its source file and the Node version. The name omits the build id, so that an upgrade
 * replaces the file. Numbers are big-endian:
 *
 * | bytes | content               |
 * | ----- | --------------------- |
 * | 4     | CRC-32 of the source  |
 * | 4     | CRC-32 of V8's data   |
 * | …     | V8's data             |
 *
 * Validity: both checksums must match. V8 checks its own version and flags, but checks only the length of the source,
 * and does not check its data.
 * Crash rule: cache files are not fsynced. A torn or missing file is recreated.
 */
// biome-ignore-all lint/style/noRestrictedGlobals: This file runs before packages/base is loaded.
// biome-ignore-all lint/style/noRestrictedImports: This file runs before packages/base is loaded.
import { mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import Module, { createRequire } from 'node:module'
import { basename, dirname, join } from 'node:path'
import { Script } from 'node:vm'
import { crc32 } from 'node:zlib'

/**
 * The delay before the cache is written. The broker has started by then, and V8 has not yet flushed the bytecode of
 * startup-only functions.
 */
const STORE_AFTER_MS = 1000
const HEADER_BYTES = 8
const BUILD_ID = /-[0-9a-f]{8}(?=\d*\.cjs$)/

/**
 * The method that Node calls to compile each CommonJS file. It is undocumented, but all tools that transform modules
 * override it.
 */
type Compile = (this: Module, source: string, path: string, ...more: unknown[]) => unknown

interface Uncached {
  readonly script: Script
  readonly cachePath: string
  readonly sourceCrc: number
}

/**
 * Uses the code cache in `cacheDirectory` for the files of `sourceDirectory` that are loaded within the next second.
 */
export function useCodeCache(sourceDirectory: string, cacheDirectory: string): void {
  const prototype = Module.prototype as Module & { _compile: Compile }
  const ofNode = prototype._compile
  const uncached: Uncached[] = []
  prototype._compile = function (source, path, ...more) {
    // Use Node's default compilation for files with a dynamic import, because a vm.Script cannot import ES modules.
    if (dirname(path) !== sourceDirectory || source.includes('import(')) return ofNode.call(this, source, path, ...more)
    const cachePath = join(cacheDirectory, `${basename(path).replace(BUILD_ID, '')}.${process.version}.${process.arch}`)
    const sourceCrc = crc32(source)
    const cachedData = readCache(cachePath, sourceCrc)
    const wrapped = `(function (exports, require, module, __filename, __dirname) {${source}\n})`
    const script = new Script(wrapped, { filename: path, ...(cachedData && { cachedData }) })
    if (cachedData === null || script.cachedDataRejected === true) uncached.push({ script, cachePath, sourceCrc })
    return script.runInThisContext().call(this.exports, this.exports, createRequire(path), this, path, sourceDirectory)
  }
  // One file is written per event loop turn, because the largest takes 10 ms.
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

/** Returns the cached data, or null if there is no valid cache. */
function readCache(path: string, sourceCrc: number): Buffer | null {
  try {
    const file = readFileSync(path)
    const data = file.subarray(HEADER_BYTES)
    return file.readUInt32BE(0) === sourceCrc && file.readUInt32BE(4) === crc32(data) ? data : null
  } catch {
    return null
  }
}

/** Writes the cache file. Does nothing if the directory is not writable. */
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
    // The error is ignored: the next start simply runs without the cache.
  }
}
