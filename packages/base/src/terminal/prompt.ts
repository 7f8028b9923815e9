/** Reads lines from the terminal with editing and a history, which is kept in memory. */
import { createInterface } from 'node:readline'

const HISTORY_LINES_MAX = 1_000

export interface Prompt extends Disposable {
  /**
   * Reads the next line, including pasted or typed-ahead input. Resolves with null at end of input (Ctrl+D) or after
   * disposal.
   */
  readLine(label: string): Promise<string | null>
}

/**
 * Opens a prompt. Standard input must be a terminal. Ctrl+C discards the current line and calls `onInterrupt` without
 * raising SIGINT.
 */
export function openPrompt(onInterrupt: () => void): Prompt {
  // The prompt goes to standard error, so that results can be redirected.
  const editor = createInterface({ input: process.stdin, output: process.stderr, historySize: HISTORY_LINES_MAX })
  const lines = editor[Symbol.asyncIterator]()
  let isClosed = false
  editor.on('close', () => {
    isClosed = true
  })
  editor.on('SIGINT', () => {
    onInterrupt()
    editor.write(null, { ctrl: true, name: 'e' })
    editor.write(null, { ctrl: true, name: 'u' })
    editor.write('\n')
  })
  return {
    async readLine(label) {
      if (!isClosed) {
        editor.setPrompt(label)
        editor.prompt(true)
      }
      return (await lines.next()).value ?? null
    },
    [Symbol.dispose]: () => editor.close(),
  }
}
