/** Decompresses input that begins with gzip's magic number, which no text does. */
import { pipeline } from 'node:stream'
// biome-ignore lint/style/noRestrictedImports: The input may exceed the memory, and no simulation runs this command.
import { createGunzip } from 'node:zlib'
import { CommandError } from '../exit-codes.ts'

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
  try {
    if (MAGIC.every((byte, i) => start[i] === byte)) return yield* decompressed(start, rest)
    yield start
    yield* rest
  } finally {
    await rest.return()
  }
}

/** zlib takes a zero byte after a member for the end of the input, so what follows it is checked here. */
async function* decompressed(start: Buffer, rest: AsyncIterator<Buffer>): AsyncGenerator<Buffer> {
  let readBytes = 0
  let dataEnd = 0
  const counted = (chunk: Buffer): Buffer => {
    const last = chunk.findLastIndex((byte) => byte !== 0)
    if (last >= 0) dataEnd = readBytes + last + 1
    readBytes += chunk.length
    return chunk
  }
  async function* remaining(first: readonly Buffer[]): AsyncGenerator<Buffer> {
    yield* first.map(counted)
    for (let next = await rest.next(); next.done !== true; next = await rest.next()) yield counted(next.value)
  }
  const gunzip = createGunzip({ chunkSize: 64 * 1024 })
  try {
    // The errors of both streams arrive through the iteration.
    yield* pipeline(remaining([start]), gunzip, () => {})
  } catch (cause) {
    const { code, message } = cause as NodeJS.ErrnoException
    throw code?.startsWith('Z_') ? new CommandError(`The gzip input is damaged: ${message}`, { cause }) : cause
  }
  for await (const _ of remaining([]));
  if (dataEnd > gunzip.bytesWritten)
    throw new CommandError(`The gzip input is damaged: it has more data after the zeros at byte ${gunzip.bytesWritten}`)
}
