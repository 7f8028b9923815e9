/** Standard streams, and the interactive terminal. */
export { openPrompt, type Prompt } from './prompt.ts'
export { readSecretLine } from './secret-line.ts'
export { holdProcess, outputFailure, processStdio, type Stdio } from './stdio.ts'
export { openTerminal, type Terminal, type TerminalListener, type TerminalSize } from './terminal.ts'
