/** Decompresses input that begins with gzip's magic number, which no text does. */
import { pipeline } from 'node:stream'
// biome-ignore lint/style/noRestrictedImports: The input may exceed the memory, and no simulation runs this command.
import { createGunzip } from 'node:zlib'
import { CommandError } from './exit-codes.ts'

const MAGIC = [0x1f, 0x8b]

export async function* unzipped(chunks: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  const rest = (async function* () {
    yield* chunks
  })()
  let start: Buffer = Buffer.alloc(0)
  while (start.length === 0 || (start.length === 1 && start[0] === MAGIC[0])) {
    const { done, value } = await rest.next()
    if (done) break
    start = Buffer.concat([start, value])
  }
  async function* whole(): AsyncGenerator<Buffer> {
    try {
      yield start
      yield* rest
    } finally {
      await rest.return()
    }
  }
  if (MAGIC.some((byte, i) => start[i] !== byte)) return yield* whole()
  try {
    // The errors of both streams arrive through the iteration.
    yield* pipeline(whole(), createGunzip({ chunkSize: 64 * 1024 }), () => {})
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    throw code?.startsWith('Z_') ? new CommandError(`The gzip input is damaged: ${message}`, { cause }) : cause
  }
}
