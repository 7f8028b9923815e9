/** Reads a line from the terminal without echoing it, for example a password. */
import { aborted } from '../deferred.ts'
import { TextDecodingError } from '../text-file-decoding.ts'

/** The characters that these keys send in raw mode. */
const ENTER = ['\r', '\n']
const BACKSPACE = ['\x7f', '\b']
const INTERRUPT = '\x03'
const END_OF_INPUT = '\x04'

/**
 * Reads a line without echo. Standard input must be a terminal. Ctrl+C works as usual. Rejects if the signal aborts.
 */
export async function readSecretLine(signal: AbortSignal): Promise<string> {
  const { stdin, stderr } = process
  const showAgain = (): void => void stdin.setRawMode(false)
  process.once('exit', showAgain)
  stdin.setRawMode(true)
  try {
    const interrupt = (): void => void process.kill(process.pid, 'SIGINT')
    const line = await Promise.race([typedLine(stdin, interrupt), aborted(signal)])
    signal.throwIfAborted()
    return line ?? ''
  } finally {
    process.off('exit', showAgain)
    showAgain()
    stderr.write('\n')
  }
}

/** Assembles a line from raw keystrokes, up to Enter or the end of the input. */
export async function typedLine(keys: AsyncIterable<Buffer | string>, interrupt: () => void): Promise<string> {
  const decoder = new TextDecoder()
  const line: string[] = []
  for await (const bytes of keys) {
    for (const key of decoder.decode(Buffer.from(bytes as Buffer), { stream: true })) {
      if (ENTER.includes(key) || key === END_OF_INPUT) return line.join('')
      if (key === '\ufffd') throw new TextDecodingError('Cannot read the input: set the terminal to UTF-8')
      if (key === INTERRUPT) interrupt()
      else if (BACKSPACE.includes(key)) line.pop()
      else if (key >= ' ') line.push(key)
    }
  }
  return line.join('')
}
