/**
 * Controls the terminal during a full-screen command, and reports key presses and the window size. The terminal is
 * restored for the shell on exit, after a crash, and while the process is suspended (Ctrl-Z).
 */
import { emitKeypressEvents, type Interface } from 'node:readline'

export interface TerminalSize {
  readonly columns: number
  readonly rows: number
}

export interface TerminalListener {
  /**
   * Called with the name of a special key (`up`, `pagedown`, `enter`, `escape`, `ctrl-c` …), or with the character that
   * was typed.
   */
  readonly onKey: (key: string) => void
  /** Called when the screen must be redrawn: after a resize, or when the process resumes from suspension. */
  readonly onLost: () => void
}

/** A terminal in full-screen mode. Disposing it restores the previous terminal state. */
export interface Terminal extends Disposable {
  readonly size: TerminalSize
  write(text: string): void
  /** Suspends the process as Ctrl-Z does, until the user resumes it. */
  suspend(): void
}

/**
 * Switches to the alternate screen, which preserves the shell's output, hides the cursor, and disables line wrapping.
 */
const ENTER_FULL_SCREEN = '\x1b[?1049h\x1b[?25l\x1b[?7l'
const RESTORE_SCREEN = '\x1b[0m\x1b[?7h\x1b[?25h\x1b[?1049l'
/**
 * The timeout that distinguishes the Escape key from an arrow key's escape sequence, whose remaining bytes follow
 * immediately.
 */
const ESCAPE_MS = 50
const SIZE_UNKNOWN: TerminalSize = { columns: 80, rows: 24 }

interface PressedKey {
  readonly name?: string
  readonly ctrl: boolean
}

/** Switches this process's terminal to full-screen mode. Standard input and output must be terminals. */
export function openTerminal({ onKey, onLost }: TerminalListener): Terminal {
  const { stdin, stdout } = process
  let isTaken = false
  const take = (): void => {
    stdin.setRawMode(true)
    if (!isTaken) stdout.write(ENTER_FULL_SCREEN)
    isTaken = true
  }
  const restore = (): void => {
    if (isTaken) stdout.write(RESTORE_SCREEN)
    isTaken = false
    stdin.setRawMode(false)
  }
  const press = (text: string | undefined, key: PressedKey): void => {
    const name = keyName(text, key)
    if (name !== null) onKey(name)
  }
  const hangUp = (): void => onKey('ctrl-c')
  const resume = (): void => {
    // The shell has changed the terminal mode while the process was suspended.
    stdin.setRawMode(false)
    take()
    onLost()
  }
  // The cast is safe, because Node reads only this member of the Interface.
  emitKeypressEvents(stdin, { escapeCodeTimeout: ESCAPE_MS } as unknown as Interface)
  stdin.on('keypress', press).on('end', hangUp).on('error', hangUp)
  stdout.on('resize', onLost)
  process.on('SIGCONT', resume).on('exit', restore)
  take()
  stdin.resume()
  let isOpen = true
  return {
    get size() {
      const { columns, rows } = stdout
      return columns > 0 && rows > 0 ? { columns, rows } : SIZE_UNKNOWN
    },
    write: (text) => void stdout.write(text),
    suspend: () => {
      restore()
      // Suspend the whole process group, because the shell waits for all processes of the job.
      process.kill(0, 'SIGTSTP')
      // Resume explicitly, because without job control the process is not suspended and never receives SIGCONT.
      setImmediate(() => isOpen && resume())
    },
    [Symbol.dispose]: () => {
      if (!isOpen) return
      isOpen = false
      process.off('SIGCONT', resume).off('exit', restore)
      stdout.off('resize', onLost)
      stdin.off('keypress', press).pause()
      restore()
    },
  }
}

/** Returns the name or text of a pressed key, or null if it has neither. */
function keyName(text: string | undefined, { name, ctrl }: PressedKey): string | null {
  if (ctrl) return name === undefined ? null : `ctrl-${name}`
  if (name === 'return') return 'enter'
  const isTyped = text !== undefined && text >= ' ' && text !== '\x7f'
  return isTyped ? text : (name ?? null)
}
