/**
 * Provides a command's standard input, output and error, and reads files sequentially. Data directories are accessed
 * through the Disk interface instead.
 *
 * If the reader of the output is slow, `write` returns a promise. If the output fails, `outputClosed` aborts and later
 * output is dropped; `write` does not throw. A reader that closes the pipe (`| head`) is normal. Any other failure,
 * such as a full disk, loses output, and `outputFailure` returns that error.
 */
import { createReadStream } from 'node:fs'
import { stat } from 'node:fs/promises'
import { checkFileSize, readWhole } from '../file-size.ts'

export interface Stdio {
  /** Yields the chunks of standard input. The caller owns each chunk. */
  input(): AsyncIterable<Buffer>
  /**
   * Yields the chunks of a file. The first read rejects with the system's error if the file cannot be read (ENOENT,
   * EACCES, EISDIR …).
   */
  file(path: string): AsyncIterable<Buffer>
  /** Whether the path is a regular file, which can be read twice, unlike a pipe. Rejects like `file`. */
  isRegularFile(path: string): Promise<boolean>
  /** The content of a file. Rejects like `file`, or with FileTooLargeError. */
  wholeFile(path: string, bytesMax: number): Promise<Buffer>
  /**
   * Writes to standard output. Returns null if the caller can continue at once. Otherwise returns a promise that
   * resolves when the reader has caught up, or when the output has closed.
   */
  write(bytes: Uint8Array | string): Promise<void> | null
  /** Resolves when all output has been flushed, or when the output has closed. */
  drained(): Promise<void>
  /** Writes a message to standard error. */
  writeError(text: string): void
  readonly inputIsTerminal: boolean
  readonly outputIsTerminal: boolean
  readonly errorIsTerminal: boolean
  /** Aborts when standard output fails. The reason is the system's error. */
  readonly outputClosed: AbortSignal
}

/** The error codes that indicate that the reader has closed the pipe or socket. */
const BROKEN_PIPE_CODES: ReadonlySet<string | undefined> = new Set(['EPIPE', 'ECONNRESET'])
/** The chunk size for reading a file. */
const FILE_CHUNK_BYTES = 1 << 20
/** The longest interval that `setInterval` accepts, in ms. The callback does nothing. */
const HOLD_INTERVAL_MS = 0x7fff_ffff

/**
 * Returns the standard streams of this process. Call this only once, because it adds error listeners to standard
 * output.
 */
export function processStdio(): Stdio {
  const closed = new AbortController()
  process.stdout.on('error', (error: NodeJS.ErrnoException) => closed.abort(error))
  process.stderr.on('error', () => {})
  return {
    input: () => process.stdin as AsyncIterable<Buffer>,
    file: fileChunks,
    isRegularFile: async (path) => (await stat(path)).isFile(),
    wholeFile,
    write: (bytes) => {
      if (closed.signal.aborted || process.stdout.write(bytes)) return null
      return waitForOutput(closed.signal, (done) => process.stdout.once('drain', done))
    },
    drained: () => waitForOutput(closed.signal, (done) => process.stdout.write('', done)),
    writeError: (text) => void process.stderr.write(text),
    inputIsTerminal: process.stdin.isTTY === true,
    outputIsTerminal: process.stdout.isTTY === true,
    errorIsTerminal: process.stderr.isTTY === true,
    outputClosed: closed.signal,
  }
}

async function wholeFile(path: string, bytesMax: number): Promise<Buffer> {
  // The read reports a file that is missing or unreadable.
  checkFileSize(path, (await stat(path).catch(() => null))?.size ?? 0, bytesMax)
  return await readWhole(fileChunks(path), path, bytesMax)
}

/** Opens the file lazily on the first read, because a stream error before there is a reader would crash the process. */
async function* fileChunks(path: string): AsyncGenerator<Buffer> {
  yield* createReadStream(path, { highWaterMark: FILE_CHUNK_BYTES })
}

/**
 * Returns the error that caused output to be lost (ENOSPC, EIO …). Null if no output was lost, or if the reader had
 * closed the pipe.
 */
export function outputFailure({ outputClosed }: Pick<Stdio, 'outputClosed'>): Error | null {
  if (!outputClosed.aborted) return null
  const error: NodeJS.ErrnoException = outputClosed.reason
  return BROKEN_PIPE_CODES.has(error.code) ? null : error
}

/**
 * Keeps the process alive until `release` is called. Timers from `Timers.after` do not keep the process alive, so a
 * command that is only waiting to reconnect would otherwise exit early.
 */
export function holdProcess(): { release(): void } {
  const timer = setInterval(() => {}, HOLD_INTERVAL_MS)
  return { release: () => clearInterval(timer) }
}

function waitForOutput(closed: AbortSignal, whenDone: (done: () => void) => void): Promise<void> {
  if (closed.aborted) return Promise.resolve()
  return new Promise((resolve) => {
    const done = (): void => {
      closed.removeEventListener('abort', done)
      resolve()
    }
    closed.addEventListener('abort', done)
    whenDone(done)
  })
}
